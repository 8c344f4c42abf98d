package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// A fork does the work of its original under other idempotency keys, so a later retry of the
// original does it twice. The original therefore records its forks, and a retry warns of them. A
// fork may also replace the original, which can then be retried only if the fork fails. All of
// this is stored in the original's options, so it outlives a fork that retention deletes first.

// maxForksKept limits the forks that a job records.
const maxForksKept = 20

// MayReplace rejects a fork that cannot replace its original. Checking that with the submission
// keeps two operators from repairing the same job, by two forks or by a fork and a retry.
func MayReplace(t *txn.Tx, namespace string, o *fsmpb.JobOptions) *refusal.Refusal {
	if !o.ForkReplaces || !t.Since(meta.VersionForks) {
		return nil
	}
	switch original := t.Lookup(o.ForkOf); {
	case original == nil || original.Namespace != namespace:
		return txn.UnknownJob(o.ForkOf).Refusal
	case !original.State.Ended() || original.State == record.JobSuccess:
		return refusal.New(refusal.CodeConflict,
			"job %s is %s, and only a failed or canceled job can be replaced", original.ID, original.State)
	case len(original.Opts.UndoOf) > 0:
		return refusal.New(refusal.CodeConflict,
			"job %s compensates another job, and cannot be replaced: retry it instead", original.ID)
	default:
		return mayTakeOver(t, original)
	}
}

// mayTakeOver rejects new work for a job whose replacement is running or may have succeeded.
func mayTakeOver(a Ancestry, j *job.Job) *refusal.Refusal {
	replaced := ReplacedAbove(a, j)
	if replaced == nil || replaced.ID == j.ID && failedReplacement(a, j) != nil {
		return nil
	}
	r := refuseReplaced(j, replaced)
	if lookup(a, replaced.Opts.ReplacedBy) == nil {
		r.Message += ", which has been deleted. If that job did not do the work, " +
			"run `fanfold job fork " + j.ID.String() + "` without --replace"
	}
	return r
}

// MayRetryReplaced rejects a retry that would do the work of a replacement that is running or may
// have succeeded. The replacement may be that of j, of an ancestor, or of a descendant.
func MayRetryReplaced(a Ancestry, j *job.Job) *refusal.Refusal {
	if !a.Since(meta.VersionForks) {
		return nil
	}
	if r := mayTakeOver(a, j); r != nil {
		return r
	}
	below := lookup(a, j.Opts.ReplacedDescendant)
	if below == nil || len(below.Opts.ReplacedBy) == 0 || failedReplacement(a, below) != nil {
		return nil
	}
	fork, _ := record.JobIDOf(below.Opts.ReplacedBy)
	return refusal.New(refusal.CodeConflict,
		"job %s would resume job %s, which was replaced by job %s. "+
			"To continue with that job's result, run `fanfold job fork %s --replace --from NEXT --result STEP=VALUE`",
		j.ID, below.ID, fork, j.ID)
}

// failedReplacement returns the job that now stands for j, if that has failed or was canceled too.
func failedReplacement(a Ancestry, j *job.Job) *job.Job {
	last := j
	for range maxForksKept { // reused IDs could form a cycle
		if last = lookup(a, last.Opts.ReplacedBy); last == nil || last.Namespace != j.Namespace {
			return nil
		}
		if len(last.Opts.ReplacedBy) == 0 {
			break
		}
	}
	if len(last.Opts.ReplacedBy) > 0 || !last.State.Ended() || last.State == record.JobSuccess {
		return nil
	}
	return last
}

// RecordFork notes a new job in the job that it was forked from, if any. It calls replaced for each
// job that the fork replaces.
func RecordFork(t *txn.Tx, fork *job.Job, replaced func(*job.Job)) {
	if len(fork.Opts.ForkOf) == 0 || !t.Since(meta.VersionForks) {
		return
	}
	original := t.Lookup(fork.Opts.ForkOf)
	if original == nil || original == fork || original.Namespace != fork.Namespace {
		return
	}
	t.SpendJob(original)
	var forks []string
	for _, id := range original.Opts.Forks[max(0, len(original.Opts.Forks)+1-maxForksKept):] {
		forks = append(forks, string(id))
	}
	original.SetOption(job.OptionForks, append(forks, string(fork.ID[:]))...)
	t.MarkChanged(original)
	if !fork.Opts.ForkReplaces {
		return
	}
	for _, j := range []*job.Job{failedReplacement(t, original), original} {
		if j != nil {
			markReplaced(t, j, fork)
			replaced(j)
		}
	}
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

// TakeBackWork removes the marks of a job that runs again. If its replacement has failed, j replaces
// that one in turn, and replaced is called for it.
func TakeBackWork(t *txn.Tx, j *job.Job, replaced func(*job.Job)) {
	if len(j.Opts.ReplacedBy) == 0 && len(j.Opts.ReplacedDescendant) == 0 || !t.Since(meta.VersionForks) {
		return
	}
	if fork := failedReplacement(t, j); fork != nil {
		markReplaced(t, fork, j)
		replaced(fork)
	}
	j.SetOption(job.OptionReplacedBy)
	j.SetOption(job.OptionReplacedDescendant)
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
	if below, ok := record.JobIDOf(j.Opts.ReplacedDescendant); ok && j.State.Ended() {
		return refusal.New(refusal.CodeConflict,
			"job %s would resume job %s, which was replaced by a fork: check that, and retry it by its ID", j.ID, below)
	}
	return nil
}
