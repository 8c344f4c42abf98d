package deadletter

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A bulk operation is a redrive whose jobs the leader selects. The state machine cannot evaluate
// the filters of a job list: they depend on Unicode tables and on the wording of errors, which
// differ between binaries, and a scan of all jobs would delay every other command. So the leader
// scans a snapshot and proposes what it finds. The cursor moves in the same entry as the jobs
// change, which lets the next leader continue without repeating or missing a job.

const (
	// maxBulkRate limits the jobs per period.
	maxBulkRate = 100_000
	// maxBulkBatch limits the jobs of one AdvanceBulk, so that other commands get their turn.
	maxBulkBatch = 250
	// maxBulkRequest limits the stored request, in bytes. It is written again with each batch.
	maxBulkRequest = 32 << 10
)

func checkBulk(t *txn.Tx, c *fsmpb.StartRedrive) *refusal.Refusal {
	last := fsmpb.Bulk_DELETE
	if t.Since(meta.VersionOperations) {
		last = fsmpb.Bulk_START
	}
	switch b := c.Bulk; {
	case b.Action < fsmpb.Bulk_CANCEL || b.Action > last:
		return refusal.New(refusal.CodeInvalid, "a bulk operation needs an action")
	case c.Filter != nil || c.Discard || c.TopLevel:
		return refusal.New(refusal.CodeInvalid, "a bulk operation has its own filter and action")
	case b.Descendants && !(t.Since(meta.VersionOperations) && descends(b.Action)):
		return refusal.New(refusal.CodeInvalid, "this bulk operation cannot include descendants")
	case len(b.Request) > maxBulkRequest:
		return refusal.New(refusal.CodeTooLarge, "a filter has at most %d bytes", maxBulkRequest)
	}
	return txn.RequireVersion(t, meta.VersionBulk, "a bulk operation needs")
}

func startBulk(t *txn.Tx, d *redrive) {
	// The jobs that the operation itself creates or ends must fall after its cutoff.
	d.dueMS = t.Now + 1
	t.Set(keyRedrive(d.id), d.encode())
	t.Result.Bulk = true
}

// cutoffMS returns the elapsed time after which no job counts for a bulk operation. IDs cannot
// decide that, because clients choose them.
func (r *redrive) cutoffMS() int64 {
	if given := r.start.Bulk.CutoffMs; given != 0 {
		return min(given, r.startedMS)
	}
	return r.startedMS
}

// batch returns how many jobs one AdvanceBulk may have.
func (r *redrive) batch() int {
	jobs, _ := r.pace()
	return min(jobs, maxBulkBatch)
}

// bulkStep is the state of one AdvanceBulk.
type bulkStep struct {
	*redrive
	t       *txn.Tx
	maxDone uint64 // the count of done jobs at which the batch is full
	waits   func(*txn.Tx, *job.Job) string
	retry   func(*txn.Tx, *fsmpb.RetryJob) txn.Answer
}

// AdvanceBulk applies a bulk operation to some jobs, and moves its cursor past them. It stops early
// if the entry's budget is spent or a job has to wait. waits is as for FireRedrive, and retry is the
// handler of RetryJob.
//
// Refusals: STALE (the operation has ended or advanced since, or is not due), INVALID.
func AdvanceBulk(
	t *txn.Tx, c *fsmpb.AdvanceBulk,
	waits func(*txn.Tx, *job.Job) string,
	retry func(*txn.Tx, *fsmpb.RetryJob) txn.Answer,
) txn.Answer {
	d := runningBulk(t, c.Id)
	if d == nil || d.advances != c.Advances || t.Now < d.dueMS {
		return txn.Reject(refusal.CodeStale, "the bulk operation has ended or advanced, or is not due")
	}
	if len(c.Jobs) > d.batch() {
		return txn.Reject(refusal.CodeInvalid, "a batch of this bulk operation has at most %d jobs", d.batch())
	}
	d.advances++
	d.waiting = ""
	doneBefore := d.done
	step := bulkStep{redrive: d, t: t, maxDone: d.done + uint64(d.batch()), waits: waits, retry: retry}
	complete := step.descend() && step.processAll(c.Jobs)
	switch scanned, more := record.JobIDOf(c.Scanned); {
	case !complete:
	case more:
		d.cursorJob = scanned
	case d.pass == passUnscheduled:
		d.pass = passScheduled
		d.cursorJob = d.secondJob
	default:
		endRedrive(t, d, RedriveDone)
		return txn.Answer{}
	}
	d.dueMS = d.nextDueMS(t.Now, int64(d.done-doneBefore))
	t.Set(keyRedrive(d.id), d.encode())
	return txn.Answer{}
}

// Canceling reports whether a bulk operation runs, and whether it may yet cancel j: by itself, or
// through an ancestor.
func Canceling(t *txn.Tx, id record.JobID, j *job.Job) (runs, mayCancel bool) {
	d := runningBulk(t, id[:])
	if d == nil {
		return false, false
	}
	for ; j != nil; j = manage.Above(t, j) {
		t.Spend(txn.KeyCost)
		ahead := j.CreatedMS <= d.cutoffMS() && bytes.Compare(j.ID[:], d.cursorJob[:]) > 0
		if ahead || j.State.Ended() { // a parent cancels many children over several entries
			return true, true
		}
	}
	return true, false
}

func runningBulk(t *txn.Tx, id []byte) *redrive {
	parsed, _ := record.JobIDOf(id)
	b := t.Get(keyRedrive(RedriveID(parsed)))
	if b == nil {
		return nil
	}
	d := decodeRedrive(RedriveID(parsed), b)
	if d.start.Bulk == nil || d.state != RedriveRunning {
		return nil
	}
	return d
}

// nextDueMS returns when the batch after one of n jobs is due. It counts from when that batch was
// due, so that selecting and committing do not lower the rate. Time that was lost beyond one
// interval, as in a failover, is not made up with a burst.
func (r *redrive) nextDueMS(now, n int64) int64 {
	rate := int64(r.start.Jobs)
	due := max(r.dueMS, now-redriveIntervalMS) + (n*r.start.PeriodMs+rate-1)/rate
	if r.waiting != "" {
		return max(due, now+redriveRecheckMS)
	}
	return due
}

// processAll reports whether it has reached the last job.
func (s bulkStep) processAll(jobs []*fsmpb.BulkJob) bool {
	for n, selected := range jobs {
		if s.full(n) {
			return false
		}
		if j := s.t.Lookup(selected.Job); j != nil && s.unchanged(j, selected) {
			s.t.SpendJob(j)
			if why := s.process(j, selected); why != "" {
				s.waiting = "job " + j.ID.String() + ": " + why
				return false
			}
		}
		copy(s.cursorJob[:], selected.Job)
		if !s.descend() {
			return false
		}
	}
	return true
}

// full reports whether the batch must end after n jobs.
func (s bulkStep) full(n int) bool {
	overBudget := n > 0 && s.t.Spent()
	return overBudget || s.done >= s.maxDone
}

// unchanged reports whether a job is still what the leader has selected.
func (s bulkStep) unchanged(j *job.Job, selected *fsmpb.BulkJob) bool {
	switch {
	case j.Namespace != s.start.Namespace, uint32(j.State) != selected.State:
		return false
	case max(j.CreatedMS, j.FinishedMS) > s.cutoffMS():
		return false
	case selected.StepState == 0:
		return true
	}
	return int(selected.Step) < len(j.Steps) && uint32(j.Steps[selected.Step].State) == selected.StepState
}

// process applies the action to a job and counts the outcome, or returns what the job waits for.
func (s bulkStep) process(j *job.Job, selected *fsmpb.BulkJob) (waitsFor string) {
	scheduled := len(j.FamilySchedule()) > 0
	if s.inOtherPass(scheduled) {
		return ""
	}
	if selected.Rejection != "" {
		s.reject(selected.Rejection)
		return ""
	}
	if s.start.Bulk.Descendants {
		s.enterFamily(j)
		return ""
	}
	if j.State.Ended() && s.start.Bulk.Action != fsmpb.Bulk_DELETE {
		waitsFor = s.waits(s.t, j)
	}
	if waitsFor != "" && scheduled && s.pass == passAll {
		s.pass = passUnscheduled
		s.secondJob = s.cursorJob
		return ""
	}
	if waitsFor != "" {
		return waitsFor
	}
	a := s.apply(j, selected)
	switch r := a.Refusal; {
	case r == nil && a.Count == 0 && s.start.Bulk.Action == fsmpb.Bulk_RETRY_NOW: // it had no effect
	case r == nil:
		s.done++
	case r.Code == refusal.CodeOverloaded:
		return "it is busy"
	default:
		s.reject(r.Message)
	}
	return ""
}

// apply runs the command that does the same for a single job.
func (s bulkStep) apply(j *job.Job, selected *fsmpb.BulkJob) txn.Answer {
	t := s.t
	id := selected.Job
	switch s.start.Bulk.Action {
	case fsmpb.Bulk_CANCEL:
		manage.MarkCancellation(t, j, record.JobID(s.id))
		return manage.CancelJob(t, &fsmpb.CancelJob{Job: id, Reason: s.start.Reason})
	case fsmpb.Bulk_RETRY_NOW:
		return manage.StartJob(t, &fsmpb.StartJob{Job: id, Retries: true})
	case fsmpb.Bulk_START:
		return manage.StartJob(t, &fsmpb.StartJob{Job: id})
	case fsmpb.Bulk_PAUSE:
		return manage.PauseJob(t, &fsmpb.PauseJob{Job: id, Reason: s.start.Reason})
	case fsmpb.Bulk_RESUME:
		if t.Since(meta.VersionBreakpoints) && !s.start.Bulk.Force {
			if r := manage.RefuseBreakpoint(t, j); r != nil {
				return txn.Answer{Refusal: r}
			}
		}
		return manage.PauseJob(t, &fsmpb.PauseJob{Job: id, Resume: true})
	case fsmpb.Bulk_DELETE:
		return manage.PurgeJob(t, &fsmpb.PurgeJob{Job: id})
	}
	if r := manage.MayRetryByFilter(t, j); r != nil { // it may have been replaced since it was selected
		return txn.Answer{Refusal: r}
	}
	bulk := s.start.Bulk
	return s.retry(s.t, &fsmpb.RetryJob{Job: id, From: selected.From, Resend: bulk.Resend, Answers: bulk.Answers})
}

// BulkView is a bulk operation, with what the leader needs to advance it.
type BulkView struct {
	RedriveView
	Running  bool
	Waiting  string       // why it cannot continue for now
	Cursor   record.JobID // the next job has a higher ID
	Advances uint64       // for AdvanceBulk
	Batch    int          // the most jobs in one AdvanceBulk
	CutoffMS int64        // elapsed time; jobs that were created or have ended later do not count
	DueMS    int64        // elapsed time before which AdvanceBulk is rejected
	// Descending says that it is among the descendants of the job at Cursor, and needs no jobs yet.
	Descending bool
}

// Bulks lists the bulk operations of all namespaces, oldest first.
func (v View) Bulks() (all []BulkView, err error) {
	err = v.eachRedrive(func(d *redrive) {
		if d.start.Bulk == nil {
			return
		}
		all = append(all, BulkView{
			RedriveView: v.redrive(d), Running: d.state == RedriveRunning, Waiting: d.waiting,
			Cursor: d.cursorJob, Advances: d.advances, Batch: d.batch(), CutoffMS: d.cutoffMS(), DueMS: d.dueMS,
			Descending: len(d.below) > 0,
		})
	})
	return all, err
}
