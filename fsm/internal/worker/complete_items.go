package worker

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// CompleteItems stores the results of consecutive map items that were granted to one session as a
// lease range. It is atomic: it has the effect of one CompleteTask for each item, or none.
//
// Refusals: CONFLICT (one of the leases is no longer valid, or a result is empty or too large; the
// worker must then report each item separately), INVALID.
func CompleteItems(t *txn.Tx, c *fsmpb.CompleteItems) txn.Answer {
	ref, ok := record.TaskRefOf(c.Task)
	if !ok || len(c.Results) == 0 {
		return txn.Reject(refusal.CodeInvalid, "a report must identify the job (16 bytes), the step and the shard, and have one result for each item")
	}
	size := 0
	for _, doc := range c.Results {
		size += len(doc)
		if len(doc) == 0 || size > job.MaxInline || len(c.Results) > txn.MaxRangeItems {
			return RejectRange(ref)
		}
	}
	fence := record.FenceOf(c.Fence)
	x := t.Env.RangeOf(ref)
	startsRange := x != nil && x.Ref == ref && x.Fence == fence
	if startsRange && x.Session.ID == c.Session && x.Len() == len(c.Results) {
		return completeRange(t, x, c.Results)
	}
	claimed := txn.LeaseRange{Ref: ref, Fence: fence}
	for i := range c.Results {
		if _, l := leaseOf(t, c.Session, claimed.FenceOf(i), claimed.RefOf(i)); l == nil || l.Revoked {
			return RejectRange(ref)
		}
	}
	var last txn.Answer
	for _, one := range expandItems(c) {
		last = CompleteTask(t, one.GetCompleteTask())
	}
	return last
}

// RejectRange refuses a CompleteItems, and tells the worker to report the items one by one.
func RejectRange(ref record.TaskRef) txn.Answer {
	return txn.Reject(refusal.CodeConflict, "the items from %s on cannot be completed together: report them one by one", ref)
}

// expandItems returns the CompleteTask commands that are equivalent to c.
func expandItems(c *fsmpb.CompleteItems) []*fsmpb.Command {
	all := make([]*fsmpb.Command, len(c.Results))
	for i, doc := range c.Results {
		all[i] = &fsmpb.Command{Kind: &fsmpb.Command_CompleteTask{CompleteTask: &fsmpb.CompleteTask{
			Session: c.Session,
			Fence:   &fsmpb.Fence{Index: c.Fence.GetIndex(), Pos: c.Fence.GetPos() + uint32(i)},
			Task:    &fsmpb.TaskRef{Job: c.Task.GetJob(), Step: c.Task.GetStep(), Shard: c.Task.GetShard() + uint64(i)},
			Result:  &fsmpb.Value{Inline: doc},
		}}}
	}
	return all
}

// ExpandReports replaces each CompleteItems in cmds by one CompleteTask for each item. It does not
// modify cmds.
func ExpandReports(cmds []*fsmpb.Command) []*fsmpb.Command {
	var all []*fsmpb.Command
	for i, c := range cmds {
		items := c.GetCompleteItems()
		if items != nil && all == nil {
			all = slices.Clone(cmds[:i])
		}
		if items != nil {
			all = append(all, expandItems(items)...)
		} else if all != nil {
			all = append(all, c)
		}
	}
	if all == nil {
		return cmds
	}
	return all
}

// completeRange completes all items of a lease range that has not been split. It is the fast path
// of CompleteItems, and must have the same effect as completing them one by one.
func completeRange(t *txn.Tx, x *txn.LeaseRange, results [][]byte) txn.Answer {
	j, n := t.Job(x.Ref.Job), uint32(x.Len())
	t.Env.RemoveRange(x)
	s := x.Session
	t.Env.RemoveRangeLeases(s, x.Queue, x.Kind, n)
	if x.Stored {
		for i := range x.Cursors {
			t.Del(record.KeyTask(x.RefOf(i)))
		}
		for i := range x.Cursors {
			t.Del(record.KeyLease(s.ID, x.FenceOf(i)))
		}
	}
	by := job.Run{Number: 1, Round: j.Round, Session: s.ID, Worker: s.Worker, Began: x.GrantedMS, Ended: t.Now}
	size := 0
	for i, doc := range results {
		t.Set(record.KeyResult(x.RefOf(i)), job.EncodeResult(job.TaskResult{Fence: x.FenceOf(i), Value: job.Value{Inline: doc}, By: by}))
		size += len(doc)
	}
	t.Charge(j, uint64(size))
	t.Env.State.Completions += uint64(n)
	t.Env.NoteSuccess(s, x.Queue, x.Kind)
	t.MeterEnd(j, x.Ref, job.EndSuccess, x.GrantedMS, n)
	t.MarkChanged(j)

	g := t.Group(j, x.Ref.Step)
	g.Held -= n
	g.Ok += uint64(n)
	g.Live -= n
	g.Dirty = true
	lease.EnqueueGroup(t, j, x.Ref.Step, g)
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(x.Ref.Step)) {
		if j.Steps[d].State != record.TaskBlocked && workflow.IsStreamingFold(t, j, uint32(d)) {
			leavesDone(t, j, uint32(d), x.Ref.Shard, uint64(n))
		}
	}
	workflow.FinishGroupIfDone(t, j, x.Ref.Step, g)
	return txn.Answer{Job: j.ID, State: j.State}
}

// leavesDone tells a fold that n consecutive leaves have finished, with one call for each parent
// node.
func leavesDone(t *txn.Tx, j *job.Job, step uint32, first, n uint64) {
	fanIn := uint64(j.Plan.Steps[step].Opts.FanIn)
	for end := first + n; first < end; {
		next := min(end, (first/fanIn+1)*fanIn)
		workflow.FoldInputsDone(t, j, step, dag.Node{Index: first}, uint32(next-first))
		first = next
	}
}
