package job

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Task is the state of one task. The task of a plain step is stored with its Step, in a block of the
// job (job_record.go). A map item or fold node has its own record only while it is live, dead or
// canceled. Before that it is represented by its group's cursor, and after it succeeds by its result.
//
// A field comment that starts with states says in which states the field is meaningful.
type Task struct {
	State     record.TaskState
	Placement Placement // RETRY, PENDING
	// Unreachable is how long its workers have waited for an unreachable service since its last
	// counted attempt, in units of worker.unreachableUnitMS. RETRY, PENDING, STARTED.
	Unreachable uint8
	// RaisedLimit is the limit on attempts that its latest failure has asked for, or 0.
	RaisedLimit  uint16
	Dirty        bool
	Trial        TrialGroup   // RETRY, PENDING: how many suspects may share its trial; 0 before meta.VersionGroupTrials
	Attempts     uint32       // attempts that count toward the retry limit: successes and failures
	Crashes      uint32       // attempts that lost their worker
	Tries        uint32       // attempts of any outcome that lease.RecordAttempt has counted
	Saves        uint32       // checkpoint slots in use; only slot 0 may be empty
	Suspicion    Suspicion    // RETRY, PENDING: how it runs after a lost worker
	SavedBytes   uint64       // size of the checkpoints, including their names
	Session      uint64       // STARTED: the session that holds the lease
	Fence        record.Fence // of the latest attempt; kept afterwards to recognize late reports
	Seq          uint64       // PENDING: its sequence number in the lane; WAITING: that of the wait's start
	Part         uint64       // PENDING, STARTED: its partition ID; 0: no fairness key
	Due          int64        // SCHEDULED, RETRY, WAITING, PENDING: when its timer fires, unix ms
	ListCursor   []uint64     // the position of a shard's input in its step's list
	FirstLeaseMS int64        // time of the first lease, unix ms; set only with a retry deadline
	Speculative  AttemptOwner // STARTED map item: a second attempt, whose fence stays until the next lease
}

// Placement is the state of a retry's search for a worker (dispatch.Dispatcher.PlaceRetry), from
// meta.VersionTurns on. It lasts until the task's state changes, and is unrelated to Place.
type Placement uint8

const (
	AwaitsWorker Placement = 1 // RETRY: its backoff is over, but the free workers keep failing it
	Expedited    Placement = 2 // PENDING: it takes any free worker, after retry-now or a long wait
)

// SetState changes the task's state. It panics, naming both states, if record.LegalMove does not
// allow the transition.
func (t *Task) SetState(ref record.TaskRef, to record.TaskState) {
	if !record.LegalMove(t.State, to) {
		panic(fmt.Sprintf("fsm: task %s cannot go from %s to %s", ref, t.State, to))
	}
	if to != record.TaskPending && to != record.TaskStarted {
		t.Part = 0
	}
	if to != record.TaskPending {
		t.Suspicion, t.Trial = 0, 0
	}
	if to.Ended() {
		t.Unreachable = 0
	}
	t.Placement = 0
	t.State = to
	t.Dirty = true
}

// AvoidsWorkers reports whether the task's next attempt prefers workers that are not failing it.
func (t *Task) AvoidsWorkers() bool { return t.Attempts > 0 || t.Unreachable > 0 }

// Runs reports whether f is the fencing token of the task's latest attempt or of its speculative
// attempt.
func (t *Task) Runs(f record.Fence) bool { return f == t.Fence || f == t.Speculative.Fence }

// Abandon ends a task as if its job had failed, without checking that the transition is legal.
func (tk *Task) Abandon() {
	if !tk.State.Ended() {
		tk.State = StateAfterJobEnd(tk.State, CauseFailed)
	}
	tk.Suspicion, tk.Trial = 0, 0
	tk.Placement = 0
	tk.Unreachable = 0
	tk.Session, tk.Speculative.Session, tk.Part, tk.Due, tk.Dirty = 0, 0, 0, 0, true
}

// taskBytes is the typical size of an encoded task, for sizing buffers.
const taskBytes = 26

func EncodeTask(t *Task) []byte {
	e := record.NewEncoder(1 + taskBytes)
	t.encode(&e)
	if t.Speculative.Fence != (record.Fence{}) { // optional: only map items, from cluster version 3 on
		e.Uint(t.Speculative.Session)
		e.Fence(t.Speculative.Fence)
	}
	return e
}

func DecodeTask(b []byte) *Task {
	d := record.NewDecoder("task", b)
	t := new(Task)
	t.decode(d)
	if len(d.Rest) > 0 && !d.Bad {
		t.Speculative = AttemptOwner{d.Uint(), d.Fence()}
	}
	d.End()
	return t
}

// TaskStateOf decodes only the state from a task's record.
func TaskStateOf(b []byte) record.TaskState {
	d := record.NewDecoder("task", b)
	s := record.TaskState(d.Byte())
	d.End()
	return s
}

func (t *Task) encode(e *record.Encoder) {
	e.Byte(byte(t.State))
	e.Uint(uint64(t.Attempts) | uint64(t.RaisedLimit)<<32 | uint64(t.Placement)<<48 | uint64(t.Unreachable)<<56)
	e.Uint(uint64(t.Crashes) | uint64(t.Trial)<<16 | uint64(t.Suspicion)<<32) // crashes are at most dag.MaxAttempts
	e.Uint(t.Session)
	e.Fence(t.Fence)
	e.Uint(t.Seq)
	e.Int(t.Due)
	e.Uints(t.ListCursor)
	e.Uint(t.Part)
	e.Uint(uint64(t.Tries))
	e.Int(t.FirstLeaseMS)
	e.Uint(uint64(t.Saves))
	if t.Saves > 0 {
		e.Uint(t.SavedBytes)
	}
}

func (t *Task) decode(d *record.Decoder) {
	t.State = record.TaskState(d.Byte())
	attempts := d.Uint()
	t.Attempts, t.RaisedLimit = uint32(attempts), uint16(attempts>>32)
	t.Placement = Placement(attempts >> 48)
	t.Unreachable = uint8(attempts >> 56)
	crashes := d.Uint()
	t.Crashes, t.Trial, t.Suspicion = uint32(uint16(crashes)), TrialGroup(crashes>>16), Suspicion(crashes>>32)
	t.Session = d.Uint()
	t.Fence = d.Fence()
	t.Seq = d.Uint()
	t.Due = d.Int()
	t.ListCursor = d.Uints()
	t.Part = d.Uint()
	t.Tries = d.U32()
	t.FirstLeaseMS = d.Int()
	t.Saves = d.U32()
	if t.Saves > 0 {
		t.SavedBytes = d.Uint()
	}
}

// With speculative execution (dag.Options.CopySlow), each of the last items of a map may get a
// second, concurrent attempt if it takes much longer than the others did. The first result wins,
// and the other attempt is revoked. If one attempt ends without a result, the item continues with
// the other. The item remains one task in state STARTED throughout.
//
// Speculative attempts use only slots that no other task can use, and count toward all limits.

// AttemptOwner identifies an attempt by its session and its fencing token.
type AttemptOwner struct {
	Session uint64 // 0: the attempt has ended
	Fence   record.Fence
}

// Checkpoint is data that a task saves for its later attempts: its progress, or the result of a
// named sub-step.
type Checkpoint struct {
	Fence record.Fence // of the attempt that saved it
	Seq   uint64       // orders the checkpoints of one attempt
	Name  string       // the sub-step; "" for the checkpoint in slot 0
	Data  []byte
	Owner uint64 // the step of a strict function that has saved it, or 0
}

// Size returns what the checkpoint adds to Task.SavedBytes.
func (s Checkpoint) Size() uint64 { return uint64(len(s.Name) + len(s.Data)) }

func (s Checkpoint) Encode() []byte {
	e := record.NewEncoder(len(s.Name) + len(s.Data) + 24)
	e.Fence(s.Fence)
	e.Uint(s.Seq)
	e.Str(s.Name)
	e.Bytes(s.Data)
	if s.Owner != 0 {
		e.Uint(s.Owner)
	}
	return e
}

func DecodeCheckpoint(b []byte) Checkpoint {
	d := record.NewDecoder("checkpoint", b)
	s := Checkpoint{Fence: d.Fence(), Seq: d.Uint(), Name: d.Str(), Data: d.Bytes()}
	if len(d.Rest) > 0 && !d.Bad {
		s.Owner = d.Uint()
	}
	d.End()
	return s
}

// Suspicion says how a task in RETRY or PENDING runs after its worker was lost, since the task may
// have caused the crash. A trial is a run apart from ordinary tasks (package isolation).
// The low two bits are the level, and the others are the length of the trial in milliseconds.
type Suspicion uint32

const (
	Suspected     Suspicion = 1 // it runs as usual, and keeps its position in the queue
	AwaitsTrial   Suspicion = 2 // it waits for a trial, up to lease.TrialWaitMS; only before meta.VersionGroupTrials
	RequiresTrial Suspicion = 3 // it runs only in a trial
)

// Level returns Suspected, AwaitsTrial, RequiresTrial or 0.
func (s Suspicion) Level() Suspicion { return s & 3 }

func (s Suspicion) TrialMS() int64 { return int64(s >> 2) }

// WithTrial adds a trial length to a Suspicion that has none.
func (s Suspicion) WithTrial(ms int64) Suspicion { return s | Suspicion(min(ms, 1<<30-1))<<2 }

// LaneBit returns the bit that puts a task into a trial lane, or 0 if it needs no trial.
func (s Suspicion) LaneBit() uint32 { return uint32(s&2) << 30 }

// TrialGroup is the most suspects that may be in a task's trial, or TrialRepeat.
type TrialGroup uint16

// TrialRepeat marks a task whose worker crashed while it was alone on trial. It runs alone again.
const TrialRepeat TrialGroup = 1<<16 - 1

// Size returns the most suspects that may be in the trial.
func (g TrialGroup) Size() uint32 {
	if g == 0 || g == TrialRepeat {
		return 1
	}
	return uint32(g)
}

// Suspect reports whether the task is waiting to run again after its worker was lost.
func (t *Task) Suspect() bool { return t.Suspicion != 0 }

// AwaitsTrial reports whether the task's next run is to be isolated from other tasks.
func (t *Task) AwaitsTrial() bool { return t.Suspicion.LaneBit() != 0 }

// ItemSeq returns the sequence number under which a PENDING task of a map or fold is in its lane:
// that of its group, unless it is a suspect that was sent to the back.
func (t *Task) ItemSeq(group uint64) uint64 {
	if t.Trial > 0 && t.Seq != 0 {
		return t.Seq
	}
	return group
}

// CrashLimit returns the number of lost workers at which a task is given up.
func (j *Job) CrashLimit(ref record.TaskRef) uint32 { return j.Plan.Steps[ref.Step].Retry.CrashLimit }

// AtMostOnce reports whether a task must not start again after an interruption.
func (j *Job) AtMostOnce(ref record.TaskRef) bool { return j.Plan.Steps[ref.Step].Opts.AtMostOnce }

// RenamedField is the type of the error of a task that waits for a worker whose input type fits.
const RenamedField = "fanfold.RenamedField"
