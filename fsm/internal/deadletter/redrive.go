package deadletter

import (
	"bytes"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A redrive scans the dead jobs of a namespace and retries or discards those that match a filter.
// It is rate-limited, so that a thousand jobs that failed in one outage do not all return at once
// and cause the next. Its state is a record with a cursor, and a timer processes a few jobs at a
// time. So it survives a change of leader and can be stopped.

// RedriveID identifies a redrive. It is a ULID chosen by the caller.
type RedriveID [16]byte

// RedriveState is the state of a redrive. The numbers are stored: never change or reuse one.
type RedriveState uint8

// The states of a redrive.
const (
	RedriveRunning RedriveState = 1
	RedriveDone    RedriveState = 2
	RedriveStopped RedriveState = 3
)

var redriveStateNames = map[RedriveState]string{RedriveRunning: "RUNNING", RedriveDone: "DONE", RedriveStopped: "STOPPED"}

// String returns the name that users see.
func (s RedriveState) String() string { return redriveStateNames[s] }

// redrive is the record of a redrive.
type redrive struct {
	id        RedriveID
	raw       []byte              // the encoding of start
	start     *fsmpb.StartRedrive // the command, with defaults filled in
	state     RedriveState
	startedMS int64
	endedMS   int64
	dueMS     int64 // while RUNNING: when the timer fires, or a bulk operation may advance
	// The cursor is the last entry of the dead-letter queue that was scanned.
	cursorMS  int64
	cursorJob record.JobID
	done      uint64 // jobs that were retried or discarded
	refused   uint64
	refusal   string // the latest rejection, or the reason for waiting

	// The jobs of a schedule run one at a time, which can take days. Once one of them has to wait,
	// it and all later jobs of schedules are left to a second pass, so that they delay no others.
	pass      pass
	secondMS  int64 // the cursor at which the second pass starts
	secondJob record.JobID

	// Only a bulk operation has these.
	advances uint64 // AdvanceBulk commands that were applied
	waiting  string // why it has stopped before a job
	// below is the path from the job at the cursor down to its current descendant. Each element is
	// the next link to a child that its job may have.
	below []record.TaskRef
}

// pass says which jobs a redrive processes. The numbers are stored: never change or reuse one.
type pass uint8

const (
	passAll         pass = 0
	passUnscheduled pass = 1
	passScheduled   pass = 2
)

const (
	// redrivesRunning limits how many redrives run at a time in the cluster.
	redrivesRunning = 20
	// spareRedrives more may start, each in a namespace that has none running, so that one namespace
	// cannot lock out the others.
	spareRedrives = 20
	// redrivesKept limits how many finished redrives are kept for display. The oldest are deleted
	// first.
	redrivesKept = 100
	// redriveScan limits how many entries of the dead-letter queue one firing of the timer scans.
	redriveScan = 1000
	// redriveSteps limits the total steps of the jobs that one firing processes. The job that
	// crosses the limit is the last.
	redriveSteps = 20_000
	// redriveIntervalMS is the interval at which a fast redrive fires, and the shortest period of a
	// rate.
	redriveIntervalMS = 100
	// redriveRecheckMS is the minimum delay before a blocked redrive tries again.
	redriveRecheckMS = 250
	// redriveJobsMax limits the jobs per period, and therefore per firing.
	redriveJobsMax = 1000
)

func (r *redrive) encode() []byte {
	e := record.NewEncoder(128 + len(r.raw) + len(r.refusal))
	e.Bytes(r.raw)
	e.Byte(byte(r.state))
	e.Int(r.startedMS)
	e.Int(r.endedMS)
	e.Int(r.dueMS)
	e.Int(r.cursorMS)
	e.Raw(r.cursorJob[:])
	e.Uint(r.done)
	e.Uint(r.refused)
	e.Str(r.refusal)
	if r.start.GetBulk() != nil {
		e.Uint(r.advances)
		e.Str(r.waiting)
	}
	if r.start.GetBulk().GetDescendants() {
		e.List(encodePath(r.below))
	}
	if r.pass != passAll {
		e.Byte(byte(r.pass))
		e.Int(r.secondMS)
		e.Raw(r.secondJob[:])
	}
	return e
}

func decodeRedrive(id RedriveID, b []byte) *redrive {
	d := record.NewDecoder("redrive", b)
	r := &redrive{id: id, raw: d.Bytes(), start: new(fsmpb.StartRedrive)}
	d.Bad = d.Bad || proto.Unmarshal(r.raw, r.start) != nil
	r.state = RedriveState(d.Byte())
	r.startedMS = d.Int()
	r.endedMS = d.Int()
	r.dueMS = d.Int()
	r.cursorMS = d.Int()
	copy(r.cursorJob[:], d.Raw(16))
	r.done = d.Uint()
	r.refused = d.Uint()
	r.refusal = d.Str()
	if r.start.Bulk != nil {
		r.advances = d.Uint()
		r.waiting = d.Str()
	}
	if r.start.Bulk.GetDescendants() {
		var ok bool
		r.below, ok = decodePath(d.List())
		d.Bad = d.Bad || !ok
	}
	if len(d.Rest) > 0 {
		r.pass, r.secondMS = pass(d.Byte()), d.Int()
		copy(r.secondJob[:], d.Raw(16))
	}
	d.End()
	return r
}

func (r *redrive) hasTimer() bool { return r.state == RedriveRunning && r.start.Bulk == nil }

// inOtherPass reports whether the current pass leaves a job out.
func (r *redrive) inOtherPass(scheduled bool) bool {
	return (r.pass == passUnscheduled && scheduled) || (r.pass == passScheduled && !scheduled)
}

func (r *redrive) reject(why string) {
	r.refused++
	r.refusal = refusal.Truncate(why, 255)
}

// pace returns how many jobs one firing processes, and the delay until the next firing.
func (r *redrive) pace() (jobs int, waitMS int64) {
	n := int64(r.start.Jobs)
	k := max(1, n*redriveIntervalMS/r.start.PeriodMs)
	return int(k), (k*r.start.PeriodMs + n - 1) / n
}

// StartRedrive starts a bulk operation or a redrive. Only the logs of release 0.9 and earlier have the
// latter. Repeating the command returns Existing and changes nothing.
//
// Refusals: INVALID, CONFLICT (the ID belongs to a redrive with other settings), TOO_LARGE (too many
// are already running).
func StartRedrive(t *txn.Tx, c *fsmpb.StartRedrive) txn.Answer {
	id, r := checkRedrive(c)
	if r == nil && c.Bulk != nil {
		r = checkBulk(t, c)
	}
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	c = proto.CloneOf(c)
	if c.Jobs == 0 {
		c.Jobs, c.PeriodMs = 100, 1000
	}
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(c)
	record.Must(err)
	if b := t.Get(keyRedrive(id)); b != nil {
		if old := decodeRedrive(id, b); !bytes.Equal(old.raw, raw) {
			return txn.Reject(refusal.CodeConflict, "redrive %s already exists with different settings: choose a new id", record.JobID(id))
		}
		return txn.Answer{Job: record.JobID(id), Existing: true}
	}
	if r := roomForRedrive(t, c.Namespace); r != nil {
		return txn.Answer{Refusal: r}
	}
	d := &redrive{id: id, raw: raw, start: c, state: RedriveRunning, startedMS: t.Now}
	if c.Bulk != nil {
		startBulk(t, d)
		return txn.Answer{Job: record.JobID(id)}
	}
	due := t.Now
	if c.TopLevel {
		due++ // so that a job which it has retried cannot have ended at startedMS; see topLevel
	}
	scheduleRedrive(t, d, due)
	return txn.Answer{Job: record.JobID(id)}
}

func checkRedrive(c *fsmpb.StartRedrive) (RedriveID, *refusal.Refusal) {
	id, ok := record.JobIDOf(c.Id)
	maxJobs := uint32(redriveJobsMax)
	if c.Bulk != nil {
		maxJobs = maxBulkRate
	}
	switch {
	case !ok:
		return RedriveID{}, refusal.New(refusal.CodeInvalid, "a redrive's id has 16 bytes that are not all zero (a ULID)")
	case !refusal.ValidName(c.Namespace):
		return RedriveID{}, refusal.New(refusal.CodeInvalid, "the namespace is 1 to 255 bytes without control characters")
	case (c.Jobs == 0) != (c.PeriodMs == 0) || c.Jobs > maxJobs || c.PeriodMs < 0 || c.PeriodMs > dag.MaxDurationMS ||
		(c.PeriodMs > 0 && c.PeriodMs < redriveIntervalMS):
		return RedriveID{}, refusal.New(refusal.CodeInvalid,
			"the rate must be 1 to %d jobs per period of at least %d ms, for example 100 per 1000",
			maxJobs, redriveIntervalMS)
	case (c.Discard && c.Reason == "") || len(c.Reason) > reasonMax:
		return RedriveID{}, refusal.New(refusal.CodeInvalid, "a discard needs a reason of at most %d bytes", reasonMax)
	case c.Discard && c.TopLevel:
		return RedriveID{}, refusal.New(refusal.CodeInvalid, "a redrive can retry top-level jobs, but cannot discard them: leave out one of the two options")
	}
	for _, s := range []string{c.GetFilter().GetWorkflow(), c.GetFilter().GetQueue(), c.GetFilter().GetErrorType()} {
		if len(s) > 255 {
			return RedriveID{}, refusal.New(refusal.CodeInvalid, "a name in the filter has more than 255 bytes")
		}
	}
	return RedriveID(id), nil
}

// roomForRedrive rejects a new redrive if too many are running. Otherwise it deletes the oldest
// finished ones that exceed redrivesKept.
func roomForRedrive(t *txn.Tx, namespace string) *refusal.Refusal {
	running := 0
	limit := redrivesRunning
	if t.Since(meta.VersionSpareRedrives) {
		limit += spareRedrives
	}
	var ended [][]byte
	t.Scan([]byte{record.TagRedrive}, func(k, b []byte) bool { // at most redrivesKept + limit records
		if d := decodeRedrive(RedriveID(k[1:]), b); d.state == RedriveRunning {
			running++
			if d.start.Namespace == namespace {
				limit = redrivesRunning
			}
		} else {
			ended = append(ended, k)
		}
		return true
	})
	if running >= limit {
		return refusal.New(refusal.CodeTooLarge, "%d redrives are already running: stop one, or wait for one to finish", running)
	}
	for len(ended) >= redrivesKept {
		t.Del(ended[0])
		ended = ended[1:]
	}
	return nil
}

// StopRedrive stops a running bulk operation or redrive. If that has already ended, it
// returns Existing and changes nothing.
//
// Refusals: NOT_FOUND.
func StopRedrive(t *txn.Tx, c *fsmpb.StopRedrive) txn.Answer {
	id, ok := record.JobIDOf(c.Id)
	if !ok {
		return txn.Reject(refusal.CodeInvalid, "a redrive's id has 16 bytes that are not all zero (a ULID)")
	}
	b := t.Get(keyRedrive(RedriveID(id)))
	if b == nil {
		r := refusal.New(refusal.CodeNotFound,
			"there is no redrive %s: it was never started, or was forgotten after %d others", id, redrivesKept)
		return txn.Answer{Refusal: r.WithSubcode(subcode.UnknownRedrive)}
	}
	d := decodeRedrive(RedriveID(id), b)
	if d.start.Namespace != c.Namespace {
		r := refusal.New(refusal.CodeNotFound, "there is no redrive %s in namespace %s", id, c.Namespace)
		return txn.Answer{Refusal: r.WithSubcode(subcode.UnknownRedrive)}
	}
	if d.state != RedriveRunning {
		return txn.Answer{Job: id, Existing: true}
	}
	if d.hasTimer() {
		t.ClearTimer(d.dueMS, record.TimerRedrive, record.TaskRef{Job: id})
	}
	endRedrive(t, d, RedriveStopped)
	return txn.Answer{Job: id}
}

func endRedrive(t *txn.Tx, d *redrive, s RedriveState) {
	d.state = s
	d.endedMS = t.Now
	d.dueMS = 0
	d.waiting = ""
	t.Set(keyRedrive(d.id), d.encode())
}

func scheduleRedrive(t *txn.Tx, d *redrive, due int64) {
	d.dueMS = due
	t.SetTimer(due, record.TimerRedrive, record.TaskRef{Job: record.JobID(d.id)})
	t.Set(keyRedrive(d.id), d.encode())
}

// FireRedrive processes the next jobs of a redrive. It scans a limited part of the dead-letter
// queue, and continues in the next log entry if too few jobs matched. If waits returns a reason for
// a job, the redrive stops before that job and tries again later.
func FireRedrive(t *txn.Tx, id RedriveID, waits func(*txn.Tx, *job.Job) string) {
	d := decodeRedrive(id, t.MustGet(keyRedrive(id)))
	jobs, wait := d.pace()
	fromMS, fromJob := d.cursorMS, d.cursorJob
	dead, scanned := nextDead(t, d, jobs)
	steps, interrupted := 0, false
	for n, e := range dead {
		interrupted = steps >= redriveSteps || (n > 0 && t.Spent())
		if interrupted {
			d.cursorMS, d.cursorJob = dead[n-1].finishedMS, dead[n-1].id
			break
		}
		j := t.Job(e.id)
		if j == nil {
			continue // purged together with an earlier job of this firing
		}
		if !d.start.Discard && t.Since(meta.VersionQueueRules) {
			if !j.State.Ended() {
				continue // retried by its parent during this firing
			}
			scheduled := len(j.FamilySchedule()) > 0 && t.Since(meta.VersionFamilyRetry)
			if d.start.TopLevel {
				j = topLevel(t, d, j)
			}
			if j == nil || d.inOtherPass(scheduled) {
				continue
			}
			if r := manage.MayRetryByFilter(t, j); r != nil {
				d.reject(r.Message)
				continue
			}
			if why := waits(t, j); why != "" {
				if n > 0 {
					fromMS, fromJob = dead[n-1].finishedMS, dead[n-1].id
				}
				if scheduled && d.pass == passAll {
					d.pass, d.secondMS, d.secondJob = passUnscheduled, fromMS, fromJob
					continue
				}
				d.cursorMS, d.cursorJob = fromMS, fromJob
				d.refusal = "waiting to retry job " + j.ID.String() + ": " + why
				scheduleRedrive(t, d, t.Now+max(wait, redriveRecheckMS))
				return
			}
			if strings.HasPrefix(d.refusal, "waiting ") {
				d.refusal = ""
			}
		}
		steps += len(j.Steps)
		var a txn.Answer
		if d.start.Discard {
			discard(t, j)
		} else {
			a = manage.RetryJob(t, &fsmpb.RetryJob{Job: j.ID[:]})
		}
		if a.Refusal != nil {
			d.reject(a.Refusal.Message)
			continue
		}
		d.done++
	}
	switch {
	case len(dead) == jobs || interrupted:
		scheduleRedrive(t, d, t.Now+wait)
	case scanned == redriveScan:
		scheduleRedrive(t, d, t.Now+1)
	case d.pass == passUnscheduled:
		d.pass, d.cursorMS, d.cursorJob = passScheduled, d.secondMS, d.secondJob
		scheduleRedrive(t, d, t.Now+wait)
	default:
		endRedrive(t, d, RedriveDone)
	}
}

// topLevel returns the job that a redrive with the option top_level retries in place of j. It
// returns nil if that job is running, or has run since the redrive started. So the job is retried
// once, however many of its descendants are dead.
func topLevel(t *txn.Tx, d *redrive, j *job.Job) *job.Job {
	t.SpendJob(j)
	root, running := manage.RetryRoot(t, j)
	if running || root.FinishedMS > d.startedMS {
		return nil
	}
	return root
}

// nextDead advances the cursor and returns up to n matching jobs, and the number of entries that it
// scanned. It ignores jobs that failed after the redrive started, or a job that fails again at once
// would be retried forever.
func nextDead(t *txn.Tx, d *redrive, n int) (dead []*deadJob, scanned int) {
	filter := t.Clock().Filter(d.start.Filter)
	low := append(record.KeyDead(d.start.Namespace, max(d.cursorMS, filter.GetSinceMs()), d.cursorJob), 0)
	high := record.KeyDead(d.start.Namespace, d.startedMS+1, record.JobID{})
	t.Ascend(low, high, redriveScan, func(k, v []byte) {
		if len(dead) == n {
			return
		}
		scanned++
		e := decodeDead(k, v)
		d.cursorMS, d.cursorJob = e.finishedMS, e.id
		if e.matches(filter, t.Clock().Version) {
			dead = append(dead, e)
		}
	})
	return dead, scanned
}

// RemoveRedrives stops and deletes the redrives of a namespace. It needs no paging, because the
// whole cluster has few.
func RemoveRedrives(t *txn.Tx, namespace string) {
	t.Scan([]byte{record.TagRedrive}, func(k, b []byte) bool {
		if d := decodeRedrive(RedriveID(k[1:]), b); d.start.Namespace == namespace {
			StopRedrive(t, &fsmpb.StopRedrive{Id: k[1:], Namespace: namespace})
			t.Del(k)
		}
		return true
	})
}
