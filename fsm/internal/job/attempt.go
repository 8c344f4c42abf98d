package job

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// AttemptEnd is the reason why an attempt ended. The numbers are on disk: append only.
type AttemptEnd uint8

const (
	EndSuccess     AttemptEnd = 1
	EndError       AttemptEnd = 2 // the handler returned an error or panicked
	EndTimeout     AttemptEnd = 3 // it exceeded its timeout
	EndNoHeartbeat AttemptEnd = 4 // it missed its heartbeat timeout while its worker was alive
	EndWorkerLost  AttemptEnd = 5 // its worker was lost
	EndReleased    AttemptEnd = 6 // its worker released it unfinished; it does not count as an attempt
	EndCanceled    AttemptEnd = 7 // its task was canceled, or another attempt of the task replaced it
	EndDiscarded   AttemptEnd = 8 // the handler discarded the task
	EndCompensated AttemptEnd = 9 // it succeeded and was compensated; users see it as EndSuccess
)

var endNames = map[AttemptEnd]string{
	EndSuccess: "SUCCESS", EndError: "ERROR", EndTimeout: "TIMEOUT", EndNoHeartbeat: "SILENT", EndWorkerLost: "WORKER_LOST",
	EndReleased: "RELEASED", EndCanceled: "CANCELED", EndDiscarded: "DISCARDED",
}

// String returns the name that users see, or "" for an attempt that is still running.
func (e AttemptEnd) String() string { return endNames[e] }

// Interrupted reports whether the attempt was ended before its handler could tell the outcome.
func (e AttemptEnd) Interrupted() bool {
	return e == EndTimeout || e == EndNoHeartbeat || e == EndWorkerLost || e == EndReleased || e == EndCanceled
}

// Run records which worker ran an attempt, and when. It is unrelated to a run of a job (RunInfo).
type Run struct {
	Number  uint32 // from 1 in each round; reused after a release or a crash
	Round   uint32 // Job.Round at the time of the attempt
	Session uint64
	Worker  string
	Began   int64 // when the lease was granted, in elapsed time
	Ended   int64
}

func encodeRun(e *record.Encoder, r Run) {
	e.Uint(uint64(r.Number) | uint64(r.Round)<<32) // older records have no round, and decode as round 0
	e.Uint(r.Session)
	e.Str(r.Worker)
	e.Int(r.Began)
	e.Uint(uint64(r.Ended - r.Began))
}

func decodeRun(d *record.Decoder) Run {
	n := d.Uint()
	r := Run{Number: uint32(n), Round: uint32(n >> 32), Session: d.Uint(), Worker: d.Str(), Began: d.Int()}
	r.Ended = r.Began + int64(d.Uint())
	return r
}

// Attempt is the record of an unsuccessful attempt. A successful one is stored in its TaskResult,
// so a task that succeeds on its first attempt needs no extra key. It becomes an Attempt only if a
// retry discards that result.
type Attempt struct {
	Run
	Fence record.Fence
	Why   AttemptEnd
	Err   *fsmpb.Error // nil if Why says everything
	// EndsStreak is set if the task has since been delayed by something other than an error: a
	// snooze, a rate limit, a hold or a pause. See lease.EndStreak.
	EndsStreak bool
}

// endsStreakBit stores Attempt.EndsStreak in the byte of Why.
const endsStreakBit = 0x80

// InterruptedIn reports whether the attempt belongs to a round of its job, and was interrupted.
func (a *Attempt) InterruptedIn(round uint32) bool { return a.Round == round && a.Why.Interrupted() }

func (a *Attempt) Encode() []byte {
	e := record.NewEncoder(64 + len(a.Worker) + len(a.Err.GetMessage()) + len(a.Err.GetStack()))
	why := byte(a.Why)
	if a.EndsStreak {
		why |= endsStreakBit
	}
	e.Byte(why)
	e.Fence(a.Fence)
	encodeRun(&e, a.Run)
	e.Bool(a.Err != nil)
	if a.Err != nil {
		e.Str(a.Err.GetType())
		e.Str(a.Err.GetMessage())
		e.Str(a.Err.GetStack())
	}
	chain := a.Err.GetChain()
	if a.Err.GetDetails() != "" || a.Err.GetCause() != "" || len(chain) > 0 { // from VersionErrorDetails
		e.Str(a.Err.GetDetails())
		e.Str(a.Err.GetCause())
	}
	if len(chain) > 0 {
		e.Bytes(chain)
	}
	return e
}

func DecodeAttempt(b []byte) *Attempt {
	d := record.NewDecoder("attempt", b)
	why := d.Byte()
	a := &Attempt{Why: AttemptEnd(why &^ endsStreakBit), Fence: d.Fence(), Run: decodeRun(d)}
	a.EndsStreak = why&endsStreakBit != 0
	if d.Bool() {
		a.Err = &fsmpb.Error{Type: d.Str(), Message: d.Str(), Stack: d.Str()}
		if len(d.Rest) > 0 {
			a.Err.Details, a.Err.Cause = d.Str(), d.Str()
		}
		if len(d.Rest) > 0 {
			a.Err.Chain = []byte(d.Str())
		}
	}
	d.End()
	return a
}

const (
	// AttemptsKept is how many attempt records a task keeps: the first one and the latest 31. A
	// task may have 10,000 attempts with 20 KiB of error each, and the original and the recent
	// errors are enough for a diagnosis.
	AttemptsKept = 32
	// MaxErrorChain limits fsmpb.Error.Chain, in bytes.
	MaxErrorChain = 128
	// StepErrorNumber is the attempt number under which an error is stored that belongs to no
	// attempt, such as an invalid input list of a map or a job timeout. It sorts after all
	// attempts.
	StepErrorNumber = ^uint32(0)
)

// AttemptKept reports whether the record of attempt n is kept when a task has had tries attempts.
func AttemptKept(n, tries uint32) bool {
	return n >= 1 && n <= tries && (n == 1 || n > tries-min(tries, AttemptsKept-1))
}

// LastError returns the most recent error among a task's attempt records with keys below end, or
// nil if there is none.
func (k Committed) LastError(ref record.TaskRef, end []byte) (last *fsmpb.Error) {
	k.Scan(record.KeyAttempts(ref), end, func(_, b []byte) bool { // at most AttemptsKept records
		if a := DecodeAttempt(b); a.Err != nil {
			last = a.Err
		}
		return true
	})
	return last
}

// ReadAttempt returns the nth recorded attempt of a task, and whether it is still kept.
func ReadAttempt(r Reader, ref record.TaskRef, n uint32) (a Attempt, ok bool) {
	if b := r.Get(record.KeyAttempt(ref, n)); b != nil {
		return *DecodeAttempt(b), true
	}
	return a, false
}

// WaitingSince returns when a queued task began to wait, given Task.Tries and the time of its
// position in the queue. A released task keeps its position, but did not wait while it ran.
func WaitingSince(r Reader, ref record.TaskRef, tries uint32, positionMS int64) int64 {
	if tries == 0 {
		return positionMS
	}
	last, _ := ReadAttempt(r, ref, tries)
	return max(positionMS, last.Ended)
}
