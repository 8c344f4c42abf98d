package manage

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A fork does the work of its original under other idempotency keys, so a later retry of the
// original does it twice. The original therefore records its forks, and a retry asks about them. A
// fork of a failed job replaces it, which then never runs again: even a fork that fails may have
// done a part of the work. All of this is stored in the original's options, so it outlives a fork
// that retention deletes first.

// maxForksKept limits the forks that a job records.
const maxForksKept = 20

// MayReplace rejects a fork that cannot replace its original. Checking that with the submission
// keeps two operators from repairing the same job, by two forks or by a fork and a retry.
func MayReplace(t *txn.Tx, namespace string, o *fsmpb.JobOptions) *refusal.Refusal {
	if !o.ForkReplaces || !t.Since(meta.VersionForks) {
		return nil
	}
	original := t.Lookup(o.ForkOf)
	if original == nil || original.Namespace != namespace {
		return txn.UnknownJob(o.ForkOf).Refusal
	}
	return MayReplaceJob(t, original)
}

// MayReplaceJob is MayReplace for an original that exists.
func MayReplaceJob(a Ancestry, original *job.Job) *refusal.Refusal {
	switch {
	case !original.State.Ended() || original.State == record.JobSuccess:
		return refusal.New(refusal.CodeConflict,
			"job %s is %s, and only a failed or canceled job can be replaced", original.ID, original.State)
	case len(original.Opts.UndoOf) > 0:
		return refusal.New(refusal.CodeConflict,
			"job %s compensates another job, and cannot be replaced: retry it instead", original.ID)
	default:
		return mayTakeWork(a, original)
	}
}

// mayTakeWork rejects new work for a job if it or an ancestor was replaced, and says how to go on.
func mayTakeWork(a Ancestry, j *job.Job) *refusal.Refusal {
	replaced := ReplacedAbove(a, j)
	if replaced == nil {
		return nil
	}
	r := refuseReplaced(j, replaced)
	if lookup(a, replaced.Opts.ReplacedBy) == nil {
		r.Message += ", which has been deleted. If neither that job nor a fork of it did the work, " +
			"run `" + JobCommand(j, "fork") + " --force`"
	} else {
		r.Message += ". If that job has failed too, retry it or fork it instead"
	}
	return r
}

// MayRetryReplaced rejects a retry that would do the work of a replacement. The replacement may be
// that of j, of an ancestor, or of a descendant.
func MayRetryReplaced(a Ancestry, j *job.Job) *refusal.Refusal {
	if !a.Since(meta.VersionForks) {
		return nil
	}
	return cmp.Or(mayTakeWork(a, j), RefuseReplacedDescendant(a, j))
}

// RefuseReplacedDescendant rejects running the children of j again, if one of them was replaced. A
// redrive stores the text, so it must not change.
func RefuseReplacedDescendant(a Ancestry, j *job.Job) *refusal.Refusal {
	below, ok := record.JobIDOf(j.Opts.ReplacedDescendant)
	if !ok {
		return nil
	}
	fork := "fanfold job fork " + j.ID.String() + " --replace"
	if a.Since(meta.VersionSuggestions) {
		fork = JobCommand(j, "fork")
	}
	return refusal.New(refusal.CodeConflict,
		"job %s would repeat the work of job %s, which was replaced by a fork. To continue with that fork's result, "+
			"run `%s --from NEXT --result STEP=VALUE`. If no step is left to run, delete job %[1]s", j.ID, below, fork)
}

// RecordFork notes a new job in the job that it was forked from, if any. It returns that job if
// the fork replaces it.
func RecordFork(t *txn.Tx, fork *job.Job) (replaced *job.Job) {
	if len(fork.Opts.ForkOf) == 0 || !t.Since(meta.VersionForks) {
		return nil
	}
	original := t.Lookup(fork.Opts.ForkOf)
	if original == nil || original == fork || original.Namespace != fork.Namespace {
		return nil
	}
	t.SpendJob(original)
	var forks []string
	for _, id := range original.Opts.Forks[max(0, len(original.Opts.Forks)+1-maxForksKept):] {
		forks = append(forks, string(id))
	}
	original.SetOption(job.OptionForks, append(forks, string(fork.ID[:]))...)
	t.MarkChanged(original)
	if !fork.Opts.ForkReplaces {
		return nil
	}
	markReplaced(t, original, fork)
	return original
}

func markReplaced(t *txn.Tx, j, by *job.Job) {
	t.SpendJob(j)
	j.SetOption(job.OptionReplacedBy, string(by.ID[:]))
	t.MarkChanged(j)
	// A retry of an ancestor would resume j, and cannot search all descendants for marks.
	for child, p := j, attachedParent(t, j); p != nil; child, p = p, attachedParent(t, p) {
		if p.State == record.JobSuccess || refuseUnneeded(t, j, child, p) != nil {
			break
		}
		t.SpendJob(p)
		p.SetOption(job.OptionReplacedDescendant, string(j.ID[:]))
	}
}

// Lineage returns j and its attached ancestors, from j upwards.
func Lineage(a Ancestry, j *job.Job) (jobs []*job.Job) {
	for ; j != nil; j = attachedParent(a, j) {
		jobs = append(jobs, j)
	}
	return jobs
}

// ReplacedAbove returns j or an attached ancestor if it was replaced, and otherwise nil.
func ReplacedAbove(a Ancestry, j *job.Job) *job.Job {
	for _, member := range Lineage(a, j) {
		if len(member.Opts.ReplacedBy) > 0 {
			return member
		}
	}
	return nil
}

// refuseReplaced returns nil if replaced is nil. A redrive stores the texts, so they must not change.
func refuseReplaced(j, replaced *job.Job) *refusal.Refusal {
	if replaced == nil {
		return nil
	}
	fork, _ := record.JobIDOf(replaced.Opts.ReplacedBy)
	if replaced.ID == j.ID {
		return refusal.New(refusal.CodeConflict, "job %s was replaced by job %s", j.ID, fork)
	}
	return refusal.New(refusal.CodeConflict,
		"job %s is part of job %s, which was replaced by job %s", j.ID, replaced.ID, fork)
}

// MayRetryByFilter rejects a retry that nobody has asked for by ID, if it would do the work of a
// replaced job. A redrive stores the text, so it must not change.
func MayRetryByFilter(a Ancestry, j *job.Job) *refusal.Refusal {
	if !a.Since(meta.VersionForks) {
		return nil
	}
	if r := refuseReplaced(j, ReplacedAbove(a, j)); r != nil {
		return r
	}
	if j.State.Ended() {
		return RefuseReplacedDescendant(a, j)
	}
	return nil
}
