package manage

import (
	"bytes"
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Rewind is the plan for a retry from a journal entry. Package journal carries it out, and the dry
// run describes it.
type Rewind struct {
	// Cuts starts with the one that was asked for. The others belong to callers of that function,
	// which must forget what they have done since they saw it fail.
	Cuts []Cut
	// Root is the job to retry: the function's own, or the ancestor that will resume it. It is nil
	// if the function's job has not ended.
	Root *job.Job
}

// Cut removes the entries of a function after the first Keep, and the step that has begun.
type Cut struct {
	Job  *job.Job
	Step uint32
	Keep uint64
	// Resumes is set if the rewind names entry Keep, a failed call whose job keeps what it has
	// done.
	Resumes bool
	// Accepts is set if the function is held at an earlier entry, and the rewind names the end of its
	// journal. Nothing is removed then, and replays accept the recorded inputs.
	Accepts bool
}

// cutAt returns the cut that runs a function again from entry n.
func cutAt(a Ancestry, j *job.Job, step uint32, n uint64) Cut {
	cut := Cut{Job: j, Step: step, Keep: n - 1}
	if n > job.ReadJournal(a, j.Ref(step)).Count {
		return cut
	}
	e := job.ReadEntry(a, j.Ref(step), n)
	if e.Kind == job.EntryCall && e.Err != nil && e.HandledBy != n {
		if child := a.Job(e.Child); child != nil && bytes.Equal(child.Opts.Parent, j.ID[:]) {
			cut.Keep = n
			cut.Resumes = true
		}
	}
	return cut
}

// PlanRewind decides what a retry of j from an entry does. It changes nothing. The caller checks
// that the root may be retried.
func PlanRewind(a Ancestry, j *job.Job, from *fsmpb.JournalCut) (*Rewind, *refusal.Refusal) {
	step, h, r := j.FindCut(a, j.Plan.Graph, from)
	if r != nil {
		return nil, r
	}
	if r := mayKeepReceipts(j, h); r != nil && from.Entry <= h.Count {
		return nil, r
	}
	plan := &Rewind{Cuts: []Cut{cutAt(a, j, step, from.Entry)}}
	if !j.State.Ended() && a.Since(meta.VersionRewind) {
		plan.Cuts[0].Accepts = h.HeldBefore(from.Entry) && a.Since(meta.VersionAcceptInputs)
		return plan, mayRewindUnfinished(j, step, h)
	}
	if r := j.MayRetry(); r != nil {
		return nil, r
	}
	if r := j.MayRetryFrom(a, j.Plan.Graph, step); r != nil {
		return nil, r
	}
	plan.Root = j
	if !a.Since(meta.VersionRewind) || MayRetryChild(a, j) == nil {
		return plan, nil
	}
	for p := attachedParent(a, j); p != nil; p = attachedParent(a, p) {
		if r := plan.resumeThrough(a, p); r != nil {
			return nil, r
		}
	}
	return plan, nil
}

// mayRewindUnfinished accepts only a function that is stuck, and that no worker runs: a step that
// is running could have its effect after the rewind.
func mayRewindUnfinished(j *job.Job, step uint32, h *job.Journal) *refusal.Refusal {
	switch state := j.Steps[step].State; {
	case state == record.TaskRetry:
		return nil
	case state == record.TaskPending && (h.Hold != nil || h.BegunStep() != nil):
		return nil
	case state == record.TaskStarted && h.Hold != nil: // usually for milliseconds, and clients repeat this
		return refusal.New(refusal.CodeOverloaded, "a worker is trying the held job %s: repeat the command", j.ID)
	}
	return refusal.New(refusal.CodeNotEnded,
		"job %s is running: it can be rewound while it is held, between the attempts of a step, or when it has failed",
		j.ID)
}

// resumeThrough replaces the root by its parent p, if a retry of p would resume the root in place.
func (plan *Rewind) resumeThrough(a Ancestry, p *job.Job) *refusal.Refusal {
	j := plan.Cuts[0].Job
	child := plan.Root
	conflict := func(why string) *refusal.Refusal {
		return refusal.New(refusal.CodeConflict, "job %s is part of job %s, which %s", j.ID, p.ID, why)
	}
	if !p.State.Ended() || p.State == record.JobSuccess {
		return conflict("has continued without it: submit a new job instead")
	}
	if r := cmp.Or(job.RefuseDamaged(child), job.ReadCompensation(a, child.ID).MayRetry(child.ID)); r != nil {
		return r
	}
	at, _ := child.PlaceInParent()
	ref := p.Ref(at.Step)
	h := job.ReadJournal(a, ref)
	var call *job.Entry
	if at.Shard >= 1 && at.Shard <= h.Count && bytes.HasPrefix(a.Get(record.KeyChild(at)), child.ID[:]) {
		call = job.ReadEntry(a, ref, at.Shard)
	} else if r := refuseUnneeded(a, j, child, p); r != nil {
		return r
	}
	switch action := p.Plan.Graph.Rerun(a.History(p))[at.Step]; {
	case !action.Runs(), call != nil && call.HandledBy == at.Shard:
		return conflict("no longer needs its result: submit a new job instead")
	case action == dag.RerunReset, action == dag.RerunRepeat && h.FirstUndoable(a, ref) <= at.Shard:
		return conflict("has compensated the steps before it: retry job " + retryInstead(a, p).String() + " instead")
	case call != nil && call.HandledBy != 0:
		if r := mayKeepReceipts(p, h); r != nil {
			return r
		}
		plan.Cuts = append(plan.Cuts, cutAt(a, p, at.Step, call.HandledBy))
	}
	plan.Root = p
	return nil
}

// mayKeepReceipts limits what rewinds leave behind when the function never repeats its messages.
func mayKeepReceipts(j *job.Job, h *job.Journal) *refusal.Refusal {
	if h.Messages.Receipts < job.MaxJournalEntries && h.Messages.ReceiptBytes < job.MaxJournalBytes {
		return nil
	}
	return refusal.New(refusal.CodeTooLarge,
		"job %s keeps too many messages from earlier rewinds: fork it instead", j.ID)
}
