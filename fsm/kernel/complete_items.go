package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// CompleteItems stores the results of consecutive items of a map that one session was granted together. It does what a CompleteTask for each
// would, or nothing.
//
// Refusals: CONFLICT (not all of the leases go on, or a result cannot be stored: report each item by itself), INVALID.
func CompleteItems(t *Tx, c *fsmpb.CompleteItems) Answer {
	ref, ok := record.TaskRefOf(c.Task)
	if !ok || len(c.Results) == 0 {
		return No(CodeInvalid, "a report must identify the job (16 bytes), the step and the shard, and have one result for each item")
	}
	size := 0
	for _, doc := range c.Results {
		if size += len(doc); len(doc) == 0 || size > InlineMax || len(c.Results) > stretchMost {
			return apart(ref)
		}
	}
	fence := record.FenceOf(c.Fence)
	if x := t.M.stretchOf(ref); x != nil && x.ref == ref && x.fence == fence && x.s.ID == c.Session && x.len() == len(c.Results) {
		return t.completeStretch(x, c.Results)
	}
	for i := range c.Results {
		if _, l := t.leaseOf(c.Session, nth(fence, i), nthItem(ref, i)); l == nil || l.Revoked {
			return apart(ref)
		}
	}
	var last Answer
	for _, one := range eachItem(c) {
		last = CompleteTask(t, one.GetCompleteTask())
	}
	return last
}

func apart(ref record.TaskRef) Answer {
	return No(CodeConflict, "the items from %s on cannot be completed together: report them one by one", ref)
}

func nth(f record.Fence, i int) record.Fence {
	f.Pos += uint32(i)
	return f
}

func nthItem(ref record.TaskRef, i int) record.TaskRef {
	ref.Shard += uint64(i)
	return ref
}

// eachItem is the commands that a CompleteItems stands for.
func eachItem(c *fsmpb.CompleteItems) []*fsmpb.Command {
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

// EachReport has one command for each task in place of those that report several.
func EachReport(cmds []*fsmpb.Command) []*fsmpb.Command {
	var all []*fsmpb.Command
	for i, c := range cmds {
		items := c.GetCompleteItems()
		if items != nil && all == nil {
			all = slices.Clone(cmds[:i])
		}
		if items != nil {
			all = append(all, eachItem(items)...)
		} else if all != nil {
			all = append(all, c)
		}
	}
	if all == nil {
		return cmds
	}
	return all
}

// completeStretch ends all items of a stretch with success.
func (t *Tx) completeStretch(x *stretch, results [][]byte) Answer {
	j, n := t.Job(x.ref.Job), uint32(x.len())
	t.M.forgetStretch(x)
	t.M.leases -= int(n)
	s, q := x.s, t.M.Names.Queues[x.queue]
	s.Group(x.queue).used -= n
	q.Started -= uint64(n)
	t.M.Names.TouchQueue(q)
	t.M.Look(q)
	if x.stored {
		for i := range x.cursors {
			t.Del(record.KeyTask(x.refOf(i)))
		}
		for i := range x.cursors {
			t.Del(record.KeyLease(s.ID, x.fenceOf(i)))
		}
	}
	by := Run{Number: 1, Round: j.Round, Session: s.ID, Worker: s.Worker, Began: x.granted, Ended: t.Now}
	size := 0
	for i, doc := range results {
		t.Set(record.KeyResult(x.refOf(i)), encodeResult(result{Fence: x.fenceOf(i), Value: Value{Inline: doc}, By: by}))
		size += len(doc)
	}
	t.chargeBytes(j, uint64(size))
	t.M.State.Completions += uint64(n)
	t.meterEnd(j, x.ref, EndSuccess, x.granted, n)
	t.Saw(j)

	g := t.Group(j, x.ref.Step)
	g.Held -= n
	g.Ok += uint64(n)
	g.Live -= n
	g.dirty = true
	t.queueGroup(j, x.ref.Step, g)
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(x.ref.Step)) {
		if j.Steps[d].State != record.TaskBlocked && t.streams(j, uint32(d)) {
			t.leavesDone(j, uint32(d), x.ref.Shard, uint64(n))
		}
	}
	t.groupDone(j, x.ref.Step, g)
	return Answer{Job: j.ID, State: j.State}
}

// leavesDone counts consecutive leaves of a fold, those of one parent at a time.
func (t *Tx) leavesDone(j *Job, step uint32, first, n uint64) {
	fanIn := uint64(j.Plan.Steps[step].Opts.FanIn)
	for end := first + n; first < end; {
		next := min(end, (first/fanIn+1)*fanIn)
		t.childrenDone(j, step, dag.Node{Index: first}, uint32(next-first))
		first = next
	}
}
