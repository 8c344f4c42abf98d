// Package deadletter implements the dead-letter queue: an index of the jobs in
// FAILURE, ordered by namespace and end time. A job is in the index exactly while it is in that
// state, no fork has replaced it, and no parent has handled its failure (children.Dismiss).
//
// View.Dead lists the jobs, and View.DeadGroups groups them by error. DiscardJob deletes one
// job. StartRedrive starts a redrive, which retries or discards all matching jobs at a limited
// rate. A bulk operation is a redrive with any filter and action; see bulk.go.
package deadletter

import (
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of the dead-letter queue to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// deadJob is an entry of the dead-letter queue. It copies the fields that users filter by, so that
// listing and filtering need not read the jobs.
type deadJob struct {
	namespace   string
	finishedMS  int64
	id          record.JobID
	workflow    string
	step        string
	queue       string
	errorType   string
	message     string // at most deadMessageMax bytes
	fingerprint uint64
	// group is the job.ErrorGroup if that is not the fingerprint, and otherwise 0. Entries from before
	// VersionErrorGroups have none.
	group uint64
}

// deadMessageMax is the length, in bytes, to which an entry truncates the error message.
const deadMessageMax = 200

func (e *deadJob) encode() []byte {
	b := record.NewEncoder(64 + len(e.workflow) + len(e.step) + len(e.queue) + len(e.errorType) + len(e.message))
	b.Uint(e.fingerprint)
	b.Str(e.workflow)
	b.Str(e.step)
	b.Str(e.queue)
	b.Str(e.errorType)
	b.Str(e.message)
	if e.group != 0 {
		b.Uint(e.group)
	}
	return b
}

func decodeDead(k, v []byte) *deadJob {
	e := parseDead(k)
	d := record.NewDecoder("dead job", v)
	e.fingerprint = d.Uint()
	e.workflow = d.Str()
	e.step = d.Str()
	e.queue = d.Str()
	e.errorType, e.message = d.Str(), d.Str()
	if len(d.Rest) > 0 {
		e.group = d.Uint()
	}
	d.End()
	return e
}

// groupIn returns the entry's error group under a cluster version. For an older entry, that is known
// only if the entry has all of the error: a message that was cut could hide another cause.
func (e *deadJob) groupIn(version uint32) uint64 {
	if e.group != 0 {
		return e.group
	}
	if !strings.Contains(e.message, "@") {
		return e.fingerprint
	}
	known := &fsmpb.Error{Type: e.errorType, Message: e.message}
	if job.Fingerprint(known) != e.fingerprint {
		return e.fingerprint
	}
	return job.ErrorGroup(known, version)
}

// matches reports whether a filter selects the entry under a cluster version.
func (e *deadJob) matches(f *fsmpb.DeadFilter, version uint32) bool {
	return (f.GetWorkflow() == "" || f.Workflow == e.workflow) &&
		(f.GetQueue() == "" || f.Queue == e.queue) &&
		(f.GetErrorType() == "" || f.ErrorType == e.errorType) &&
		(f.GetFingerprint() == 0 || f.Fingerprint == e.fingerprint || f.Fingerprint == e.groupIn(version)) &&
		e.finishedMS >= f.GetSinceMs() &&
		(f.GetUntilMs() == 0 || e.finishedMS < f.UntilMs)
}

// JobEnded adds a failed job to the dead-letter queue.
func JobEnded(t *txn.Tx, j *job.Job) {
	if j.State == record.JobFailure {
		failure := failureOf(t, j)
		e := newDeadJob(j, failure, func(id uint32) string { return t.Env.QueueByID(id).Name })
		if group := job.ErrorGroup(failure, t.Clock().Version); group != e.fingerprint {
			e.group = group
		}
		t.Set(e.key(), e.encode())
	}
}

// EndUndone removes a job that is being purged, retried or replaced from the dead-letter queue.
// Precondition: j.FinishedMS is still set.
func EndUndone(t *txn.Tx, j *job.Job) {
	if j.State == record.JobFailure {
		t.Del(record.KeyDead(j.Namespace, j.FinishedMS, j.ID))
	}
}

func (e *deadJob) key() []byte { return record.KeyDead(e.namespace, e.finishedMS, e.id) }

// newDeadJob builds the entry for a job that failed with error e.
func newDeadJob(j *job.Job, e *fsmpb.Error, queueName func(uint32) string) *deadJob {
	sp := &j.Plan.Steps[j.FailedAt.Step]
	return &deadJob{
		namespace: j.Namespace, finishedMS: j.FinishedMS, id: j.ID,
		workflow: j.Plan.Graph.Name, step: sp.Step.Name, queue: queueName(sp.Queue),
		errorType: e.GetType(), message: refusal.Truncate(e.GetMessage(), deadMessageMax), fingerprint: job.Fingerprint(e),
	}
}

// failureOf returns the error that failed a job: the error of the step itself, or else that of the
// failed task's last attempt.
func failureOf(t *txn.Tx, j *job.Job) *fsmpb.Error {
	if b := t.Get(record.KeyAttempt(j.FailedAt, job.StepErrorNumber)); b != nil {
		return job.DecodeAttempt(b).Err
	}
	if tk := t.Task(j, j.FailedAt); tk != nil && tk.Tries > 0 {
		return job.DecodeAttempt(t.MustGet(record.KeyAttempt(j.FailedAt, tk.Tries))).Err
	}
	return nil
}

// DiscardJob permanently deletes a job from the dead-letter queue, for Client.DiscardJob. The
// caller must give a reason.
//
// Refusals: NOT_FOUND, CONFLICT (the job has not failed), INVALID (the reason is missing or too
// long).
func DiscardJob(t *txn.Tx, c *fsmpb.DiscardJob) txn.Answer {
	j := t.Lookup(c.Job)
	switch {
	case j == nil:
		return txn.UnknownJob(c.Job)
	case j.State != record.JobFailure:
		return txn.Reject(refusal.CodeConflict, "job %s is %s: only a dead job (FAILURE) is discarded", j.ID, j.State)
	case c.Reason == "" || len(c.Reason) > reasonMax:
		return txn.Reject(refusal.CodeInvalid, "a discard needs a reason of 1 to %d bytes: it removes a job that was never done", reasonMax)
	}
	discard(t, j)
	return txn.Answer{Job: j.ID, State: record.JobFailure}
}

// reasonMax limits the reason for a discard, in bytes.
const reasonMax = 1024

func discard(t *txn.Tx, j *job.Job) {
	t.ClearTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: j.ID})
	manage.Purge(t, j)
	t.Counters().JobsDiscarded++
}

func parseDead(k []byte) *deadJob {
	n := len(k) - 24
	return &deadJob{namespace: string(k[1 : n-1]), finishedMS: int64(record.BigEndian.Uint64(k[n:])), id: record.JobID(k[n+8:])}
}

func keyRedrive(id RedriveID) []byte { return append(record.NewKey(record.TagRedrive), id[:]...) }
