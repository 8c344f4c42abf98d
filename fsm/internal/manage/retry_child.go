package manage

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// MayRetryChild rejects the direct retry of a child job whose effects would no longer be part of
// its parent: they would build on compensated steps, restore a part of a saga that was rolled back,
// or never be compensated.
func MayRetryChild(a Ancestry, j *job.Job) *refusal.Refusal {
	var rolledBack *job.Job
	highest := j
	for child, p := j, attachedParent(a, j); p != nil; child, p = p, attachedParent(a, p) {
		highest = p
		if r := refuseUnneeded(a, j, child, p); r != nil {
			return r
		}
		if !p.State.Ended() || (!p.Plan.Graph.Compensable() && !p.Plan.Graph.Races()) {
			continue
		}
		if job.AwaitsCompensation(a, p.ID) {
			return refusal.New(refusal.CodeConflict,
				"job %s is part of job %s, whose compensation has not finished: retry job %s when it has", j.ID, p.ID, retryInstead(a, p))
		}
		i, history := child.Opts.ParentStep, a.History(p)
		isSagaCall := func() bool { return p.Plan.Steps[i].Step.Function() && isSaga(j) }
		switch actions := p.Plan.Graph.Rerun(history); {
		case actions[i] == dag.RerunReset:
			return refusal.New(refusal.CodeConflict,
				"job %s is part of job %s, which has compensated the steps before it: retry job %s instead", j.ID, p.ID, retryInstead(a, p))
		case actions[i] == dag.RerunOmit:
			return refusal.New(refusal.CodeConflict,
				"job %s is part of step %s of job %s, which went on without it: its result is no longer needed", j.ID, p.Plan.Steps[i].Step.Name, p.ID)
		case a.Since(meta.VersionFamilyRetry) && (isSagaCall() || compensatedBeside(a, p, child, history, actions)):
			rolledBack = p // compensatedBeside does not see the other calls of a function
		}
	}
	if rolledBack != nil {
		return refusal.New(refusal.CodeConflict,
			"job %s is part of a saga that was rolled back: retry job %s instead, or redrive with --top-level", j.ID, retryInstead(a, rolledBack))
	}
	return refuseAbandoned(a, j, highest)
}

// refuseUnneeded rejects the retry of j if p has no use for the result of child, which is j or an
// ancestor of j.
func refuseUnneeded(a Ancestry, j, child, p *job.Job) *refusal.Refusal {
	at, _ := child.PlaceInParent()
	name, link := p.Plan.Steps[at.Step].Step.Name, a.Get(record.KeyChild(at))
	isCall := p.Plan.Steps[at.Step].Step.Function()
	parentWentOn := !p.State.Ended() || p.State == record.JobSuccess
	switch linked := bytes.HasPrefix(link, child.ID[:]); {
	case linked && len(link) > len(child.ID):
		return refusal.New(refusal.CodeConflict,
			"job %s is part of step %s of job %s, which has tolerated its failure: submit a new job instead", j.ID, name, p.ID)
	case linked && isCall && child.State.Ended() && !p.State.Ended(): // the function has got the failure
		return refusal.New(refusal.CodeConflict,
			"job %s is a call of the function in job %s, which is given its failure and has not ended: submit a new job instead", j.ID, p.ID)
	case !linked && (p.Plan.Graph.Again != nil || isCall):
		return refusal.New(refusal.CodeConflict,
			"job %s is no longer part of job %s, which has continued as new or restarted step %s with a new child job", j.ID, p.ID, name)
	case !linked:
		return refusal.New(refusal.CodeConflict,
			"job %s is no longer part of job %s: a retry has restarted step %s with a new child job", j.ID, p.ID, name)
	case (p.LostRace(at.Step) || p.FailureTolerated(at.Step)) && parentWentOn:
		return refusal.New(refusal.CodeConflict,
			"job %s is part of step %s of job %s, which lost a race: its result is no longer needed", j.ID, name, p.ID)
	}
	return nil
}

// isSaga reports whether a job has steps that may need compensation. Finally steps do not count.
func isSaga(j *job.Job) bool {
	return slices.ContainsFunc(j.Plan.Steps, func(sp job.StepPlan) bool { return sp.Step.Compensable() })
}

// compensatedBeside reports whether the end of p has compensated a step or a sibling of child, so
// that a retry of p would run it again. The losers of a decided race do not count.
func compensatedBeside(a Ancestry, p, child *job.Job, history []dag.StepHistory, actions []dag.RerunAction) bool {
	for i, h := range history {
		s := p.Plan.Steps[i].Step
		if !s.Compensable() || !h.Began || !actions[i].Runs() {
			continue
		}
		if h.Compensated {
			return true
		}
		// A sibling that failed or was canceled compensates itself, which leaves no mark on the step.
		// The children of a step share their graph, so the first two stand for all.
		for shard := uint64(0); shard <= 2 && s.Child(); shard++ {
			link := a.Get(record.KeyChild(record.TaskRef{Job: p.ID, Step: uint32(i), Shard: shard}))
			id := link[:min(len(link), len(record.JobID{}))] // a tolerated failure follows the ID
			if sibling := lookup(a, id); sibling != nil && sibling.ID != child.ID && isSaga(sibling) {
				return true
			}
		}
	}
	return false
}

// RetryRoot returns the job whose retry resumes j together with its ancestors: the highest one up
// to which all have ended and still need j. That may be j. running reports that the parent of root
// needs it too, and has not ended.
func RetryRoot(a Ancestry, j *job.Job) (root *job.Job, running bool) {
	for p := attachedParent(a, j); p != nil && refuseUnneeded(a, j, j, p) == nil; p = attachedParent(a, j) {
		if !p.State.Ended() {
			return j, true
		}
		j = p
	}
	return j, false
}

// retryInstead returns the job that a refusal recommends for the descendants of p. A redrive stores
// the refusal, so old entries must keep naming p.
func retryInstead(a Ancestry, p *job.Job) record.JobID {
	if a.Since(meta.VersionFamilyRetry) {
		p, _ = RetryRoot(a, p)
	}
	return p.ID
}
