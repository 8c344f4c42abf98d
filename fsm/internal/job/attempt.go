package job

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// AttemptEnd says why an attempt is over. The numbers are on disk: append only.
type AttemptEnd uint8

const (
	EndSuccess     AttemptEnd = 1
	EndError       AttemptEnd = 2 // the function returned an error, or panicked
	EndTimeout     AttemptEnd = 3 // it ran longer than its limit
	EndNoHeartbeat AttemptEnd = 4 // it gave no sign of life for its heartbeat limit, while its worker lived
	EndWorkerLost  AttemptEnd = 5 // its worker fell silent
	EndReleased    AttemptEnd = 6 // its worker handed it back unfinished: nothing was charged
	EndCanceled    AttemptEnd = 7 // its job ended meanwhile
	EndDiscarded   AttemptEnd = 8 // the function said that the task is not wanted any more
)

var endNames = map[AttemptEnd]string{
	EndSuccess: "SUCCESS", EndError: "ERROR", EndTimeout: "TIMEOUT", EndNoHeartbeat: "SILENT", EndWorkerLost: "WORKER_LOST",
	EndReleased: "RELEASED", EndCanceled: "CANCELED", EndDiscarded: "DISCARDED",
}

// String returns the name that users see; "" for an attempt that runs.
func (e AttemptEnd) String() string { return endNames[e] }

// Run is what is known of an attempt beside its fence and its outcome.
type Run struct {
	Number  uint32 // from 1 in each round; a handed back or crashed attempt's number is used again
	Round   uint32 // how often RetryJob had run before it
	Session uint64
	Worker  string
	Began   int64 // unix ms, the log's time of the lease
	Ended   int64
}

func encodeRun(e *record.Encoder, r Run) {
	e.Uint(uint64(r.Number) | uint64(r.Round)<<32) // the round came later: records without one are of round 0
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

// Attempt is the record of an attempt that did not succeed. One that did is part of its task's result,
// so that a task which works at once costs no key more.
type Attempt struct {
	Run
	Fence record.Fence
	Why   AttemptEnd
	Err   *fsmpb.Error // nil: there is nothing to say beyond why
}

func (a *Attempt) Encode() []byte {
	e := record.NewEncoder(64 + len(a.Worker) + len(a.Err.GetMessage()) + len(a.Err.GetStack()))
	e.Byte(byte(a.Why))
	e.Fence(a.Fence)
	encodeRun(&e, a.Run)
	e.Bool(a.Err != nil)
	if a.Err != nil {
		e.Str(a.Err.GetType())
		e.Str(a.Err.GetMessage())
		e.Str(a.Err.GetStack())
	}
	return e
}

func DecodeAttempt(b []byte) *Attempt {
	d := record.NewDecoder("attempt", b)
	a := &Attempt{Why: AttemptEnd(d.Byte()), Fence: d.Fence(), Run: decodeRun(d)}
	if d.Bool() {
		a.Err = &fsmpb.Error{Type: d.Str(), Message: d.Str(), Stack: d.Str()}
	}
	d.End()
	return a
}

const (
	// AttemptsKept is how many attempts of a task are kept: the first, and the last 31. A task may have
	// 10,000 attempts with 20 KiB of error each; what began the trouble and what it is now says enough.
	AttemptsKept = 32
	// StepErrorNumber is the place of an error that no attempt has: the list of a map is damaged, or the
	// job was out of time. It comes after all attempts.
	StepErrorNumber = ^uint32(0)
)

// AttemptKept reports whether attempt n of so many is kept.
func AttemptKept(n, tries uint32) bool {
	return n >= 1 && n <= tries && (n == 1 || n > tries-min(tries, AttemptsKept-1))
}

// LastError is that of the last attempt before a key, as far as it is kept; nil: there is none.
func (k Committed) LastError(ref record.TaskRef, end []byte) (last *fsmpb.Error) {
	k.Scan(record.KeyAttempts(ref), end, func(_, b []byte) bool { // at most AttemptsKept
		if a := DecodeAttempt(b); a.Err != nil {
			last = a.Err
		}
		return true
	})
	return last
}
