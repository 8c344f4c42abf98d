package journal

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// RetryJob is manage.RetryJob, and can also remove a journal's entries from a given one on. The
// steps keep their idempotency keys, because a failed one may have had its effect.
func RetryJob(t *txn.Tx, c *fsmpb.RetryJob) txn.Answer {
	if c.From == nil || !t.Since(meta.VersionRerunFromEntry) {
		return manage.RetryJob(t, c)
	}
	j := t.Lookup(c.Job)
	if j != nil && t.Since(meta.VersionRewind) {
		return rewind(t, j, c)
	}
	return retryFromV7(t, j, c)
}

// retryFromV7 is RetryJob before meta.VersionRewind. j may be nil.
func retryFromV7(t *txn.Tx, j *job.Job, c *fsmpb.RetryJob) txn.Answer {
	if j == nil || j.MayRetry() != nil {
		return manage.RetryJob(t, c)
	}
	i, h, r := j.FindCut(t, j.Plan.Graph, c.From)
	if r == nil {
		r = j.MayRetryFrom(t, j.Plan.Graph, i)
	}
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	f, keep := function{t, j, j.Ref(i)}, c.From.Entry-1
	if keep < h.Count && f.resumable(keep+1) {
		keep++
	}
	a := manage.RetryJob(t, c)
	if a.Refusal == nil && keep < h.Count {
		h = f.header()
		t.RemoveUsage(j)
		f.truncate(h, keep, true)
		f.reopen(h)
		t.AddUsage(j)
		payload.DropCheckpoints(t, f.ref, f.task())
	}
	return a
}

// resumable reports whether entry n is a failed call whose child job can keep what it has done.
func (f function) resumable(n uint64) bool {
	e := f.entry(n)
	failedCall := e.Kind == job.EntryCall && e.Err != nil
	return failedCall && e.HandledBy != n && workflow.Child(f.t, f.link(n)) != nil
}

// MayFork rejects a fork from an entry if the journal is no longer the one that View.Fork has checked.
func MayFork(t *txn.Tx, namespace string, o *fsmpb.JobOptions) *refusal.Refusal {
	if o.ForkFrom == nil || !t.Since(meta.VersionRerunFromEntry) {
		return nil
	}
	old := t.Lookup(o.ForkOf)
	if old == nil || old.Namespace != namespace {
		return txn.UnknownJob(o.ForkOf).Refusal
	}
	_, h, r := old.FindCut(t, old.Plan.Graph, o.ForkFrom)
	if r == nil && len(h.Running) > 0 && h.Running[0] < o.ForkFrom.Entry {
		return refusal.New(refusal.CodeConflict, "call %d of job %s has not finished", h.Running[0], old.ID)
	}
	return r
}

// JobCreated gives a fork the entries that it takes over. Precondition: MayFork has accepted it.
func JobCreated(t *txn.Tx, j *job.Job) {
	cut := j.Opts.ForkFrom
	if cut == nil || !t.Since(meta.VersionRerunFromEntry) {
		return
	}
	i, ok := j.Plan.Graph.Lookup(cut.Step)
	if !ok || !j.Plan.Graph.Step(i).Function() {
		return
	}
	old := t.Lookup(j.Opts.ForkOf)
	step, source, _ := old.FindCut(t, old.Plan.Graph, cut)
	from, to := function{t, old, old.Ref(step)}, function{t, j, j.Ref(uint32(i))}
	h := &job.Journal{ID: t.Index, Run: source.Run}
	for n := uint64(1); n < cut.Entry; n++ {
		e := from.entry(n)
		e.Copied, e.Undoable = true, false
		to.withdraw(e, cut.Entry-1)
		if e.Value.Blob != nil { // a blob has one owner
			doc, err := job.ReadAll(t.SourceFor(old, t).Value(e.Value))
			record.Must(err)
			var r *refusal.Refusal
			e.Value, r = payload.NewValue(t, j, doc, func() record.JobID { return job.DerivedID(t.Wall, "fork", to.link(n).String()) })
			if r != nil {
				record.Must(r)
			}
		}
		to.append(h, e)
	}
	to.save(h)
}
