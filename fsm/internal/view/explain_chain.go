package view

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// MaxChain limits the length of a chain. Child jobs nest 32 deep, and each level can add a
// compensation job and the holder of a key.
const MaxChain = 128

// blocker is a job, or one of its steps, that has to finish before a task can continue.
type blocker struct {
	job  record.JobID // zero: there is none
	step string       // "": the job's most relevant step
}

// Chain is Explain, followed by the explanations of what the task waits for: a child job, a
// compensation job, the holder of its key or an earlier step, and so on. The last one has the
// cause. Each link costs as much as Explain, whatever the number of its siblings.
func (v View) Chain(id record.JobID, step string, shard *uint64) ([]Explanation, error) {
	e, err := v.Explain(id, step, shard)
	if err != nil {
		return nil, err
	}
	chain, seen := []Explanation{e}, map[blocker]bool{{id, e.Step}: shard == nil} // an item may wait for the rest of its step
	for !e.next.job.IsZero() {
		last := &chain[len(chain)-1]
		if e, err = v.Explain(e.next.job, e.next.step, nil); err == job.ErrNotFound {
			break // it was purged, and the last link says what that means
		} else if err != nil {
			return nil, err
		}
		switch at := (blocker{e.Job, e.Step}); {
		case seen[at]:
			last.Reasons = append([]Reason{Deadlock(e.Job.String())}, last.Reasons...)
			return chain, nil
		case len(chain) == MaxChain:
			last.Reasons = append([]Reason{ChainCut(e.Job.String())}, last.Reasons...)
			return chain, nil
		default:
			chain, seen[at] = append(chain, e), true
		}
	}
	return chain, nil
}

// Deadlock is the last reason of a chain that leads back to one of its jobs.
func Deadlock(job string) Reason {
	return Reason{Why: WhyDeadlock, Text: "deadlock: it waits for job " + job + ", which waits for it in turn; cancel one of the jobs"}
}

// ChainCut is the last reason of a chain that is too long to follow further than a job.
func ChainCut(job string) Reason {
	return Reason{Why: WhyUnknown, Text: "the chain is too long to follow; continue with `fanfold explain " + job + "`"}
}

// follow makes b the next link of the chain, unless there is one already. A paused job has none,
// because it would not continue if b finished.
func (x *explainer) follow(b blocker) {
	if x.e.next.job.IsZero() && x.j.State != record.JobPaused {
		x.e.next = b
	}
}

// waitFor adds a reason, and follows the job that it names.
func (x *explainer) waitFor(r Reason) {
	x.add(r)
	x.follow(blocker{job: r.Job})
}
