package unique

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A child job may have a key of its own, which locks a part of its parent's work. That key covers
// the child's descendants, as a top-level job's key covers the whole family.
//
// A job may be compensated while it does not hold its key: by its parent, long after it has
// succeeded, or because it was canceled in the queue. So its compensation jobs have the key too.
// They queue for it, unless the job holds it.

// checkChild validates the key of a child job. It rejects a key that an ancestor has, because the
// two would wait for each other.
func checkChild(t *txn.Tx, c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *refusal.Refusal {
	u := o.Unique
	if !queues(u) {
		return refusal.New(refusal.CodeInvalid, "the unique key of a child job needs the conflict policy wait")
	}
	g, err := t.Graph(t.Env.GraphHash(c.Graph), c.Graph)
	record.Must(err) // it was decoded before
	h := UniqueHash(c.Namespace, g.Name, u)
	for p := t.Lookup(o.Parent); p != nil; p = workflow.ParentOf(t, p) {
		t.Spend(txn.KeyCost)
		if p.Opts.Unique != nil && hashOf(p) == h {
			return refusal.New(refusal.CodeConflict,
				"the child job would wait forever for the unique key %q, which its ancestor %s holds: remove the key from one of them", u.Key, p.ID)
		}
	}
	return nil
}

// MayRunBelow rejects running j again if it would run without a key that covers it: that of a job
// above it which is queued, or of a child job above it which has released its key. j itself queues
// for its own key, and MayRunAgain decides about an idle top-level job.
func MayRunBelow(a manage.Ancestry, j, top *job.Job) *refusal.Refusal {
	if !a.Since(meta.VersionKeyOrder) {
		return nil
	}
	var covered []record.KeyHash
	for x := j; x != nil; x = manage.Above(a, x) {
		if !queues(x.Opts.Unique) {
			continue
		}
		h := UniqueHash(x.Namespace, x.Plan.Graph.Name, x.Opts.Unique)
		_, queued := placeOf(a, x)
		switch {
		case x.ID == j.ID || slices.Contains(covered, h):
		case queued:
			return refusal.New(refusal.CodeExists,
				"job %s is part of job %s, which is waiting for the unique key %q and resumes it then", j.ID, x.ID, x.Opts.Unique.Key)
		case (x.ID != top.ID || top.Active(a)) && !holdsForFamily(a, h, x):
			return refusal.New(refusal.CodeConflict,
				"job %s is part of job %s, which runs under the unique key %q: retry that job or its compensation instead", j.ID, x.ID, x.Opts.Unique.Key)
		}
		covered = append(covered, h)
	}
	return nil
}

// holdsForFamily reports whether a job is at work under its key, or its compensation job is.
func holdsForFamily(a manage.Ancestry, h record.KeyHash, j *job.Job) bool {
	if !j.State.Ended() {
		return true
	}
	k := readKey(a, h)
	if k == nil || k.draining {
		return false
	}
	holder := a.Job(k.Holder)
	return holder != nil && (holder.ID == j.ID || string(holder.Opts.UndoOf) == string(j.ID[:]))
}

// locks reports whether a key excludes overlap strictly. Even after a success, it is then held
// until every worker has stopped running its holder, such as an attempt that has timed out.
func locks(u *fsmpb.Unique, k *uniqueKey) bool {
	return queues(u) || u.SharedScope != "" || k.queue.count > 0
}

// stoppingBelow lists the jobs that run under the key of the ended job j, and of which a worker
// still runs an attempt.
func stoppingBelow(t *txn.Tx, j *job.Job) []record.JobID {
	if g := j.Plan.Graph; !g.Parental() && !g.Compensable() && !j.Derived() {
		if t.Env.HasRevokedLease(j.ID) {
			return []record.JobID{j.ID}
		}
		return nil
	}
	root := j.ID
	if of, ok := record.JobIDOf(j.Opts.UndoOf); ok {
		root = of
	}
	return slices.DeleteFunc(manage.JobsWithRevokedLeases(t), func(id record.JobID) bool { return id != j.ID && !below(t, id, root) })
}

// below reports whether the job with the given ID is root, or runs under root's key.
func below(t *txn.Tx, id, root record.JobID) bool {
	for j := t.Job(id); j != nil && id != root; j = t.Job(id) {
		if j = manage.Above(t, j); j == nil {
			return false
		}
		id = j.ID
	}
	return id == root
}

// busyBelow reports whether a draining key's family is at work in a way that stillDraining does not
// see. due is the time for which the key's timer was set.
func busyBelow(t *txn.Tx, h record.KeyHash, k *uniqueKey, due int64) bool {
	if !t.Since(meta.VersionKeyOrder) {
		return false
	}
	holder := t.Job(k.Holder)
	isStopping := func() bool { return holder != nil && len(stoppingBelow(t, holder)) > 0 }
	return compensations(t, h) > 0 || isStopping() || cancelingItems(t, k.Holder, due)
}

// maxTimersExamined limits the timers that cancelingItems reads.
const maxTimersExamined = 1000

// cancelingItems reports whether child jobs below root are still to be canceled. A step with many
// children cancels them over several entries, with a timer that is due at from or later.
func cancelingItems(t *txn.Tx, root record.JobID, from int64) bool {
	var jobs []record.JobID
	n := 0
	low, high := record.KeyTimer(from, record.TimerChildJobs, record.TaskRef{}), record.KeyTimer(t.Now+1, record.TimerChildJobs+1, record.TaskRef{})
	t.Ascend(low, high, maxTimersExamined, func(k, _ []byte) {
		n++
		if _, kind, ref := record.ParseTimer(k); kind == record.TimerChildJobs {
			jobs = append(jobs, ref.Job)
		}
	})
	t.Spend(len(jobs) * txn.KeyCost)
	return n == maxTimersExamined || slices.ContainsFunc(jobs, func(id record.JobID) bool { return below(t, id, root) })
}
