package job

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/record"
)

// Task is the state of one task. A plain step's task lives in its job's record; a shard's or fold
// node's has a record of its own only while it is live, dead or canceled: a shard that has not been
// leased yet is part of its group's cursor, and one that succeeded is its result.
type Task struct {
	State        record.TaskState
	Dirty        bool
	Attempts     uint32       // attempts charged: they ended in success or failure
	Crashes      uint32       // attempts that lost their worker
	Tries        uint32       // attempts recorded (lease.RecordAttempt)
	Saves        uint32       // slots that it has saved in; only the first may be empty
	Suspicion    Suspicion    // RETRY, PENDING: how it runs after a lost worker
	SavedBytes   uint64       // in them, names included
	Session      uint64       // STARTED: the holder
	Fence        record.Fence // of the last attempt; kept after it, to recognise its late reports
	Seq          uint64       // PENDING: its place in the lane
	Part         uint64       // PENDING, STARTED: its partition; 0 = ""
	Due          int64        // SCHEDULED, RETRY: unix ms
	ListCursor   []uint64
	FirstLeaseMS int64  // first lease, unix ms: only when the retries have a deadline
	Speculative  Holder // of an item, STARTED: who runs it, too; its fence stays until the next lease
}

// SetState moves the task. Precondition: the move is legal (Moves); otherwise it is a bug, and both
// states are in the panic.
func (t *Task) SetState(ref record.TaskRef, to record.TaskState) {
	if !record.LegalMove(t.State, to) {
		panic(fmt.Sprintf("fsm: task %s cannot go from %s to %s", ref, t.State, to))
	}
	if to != record.TaskPending && to != record.TaskStarted {
		t.Part = 0
	}
	if to != record.TaskPending {
		t.Suspicion = 0
	}
	t.State = to
	t.Dirty = true
}

// Runs reports whether an attempt is the task's last one, or a copy of it.
func (t *Task) Runs(f record.Fence) bool { return f == t.Fence || f == t.Speculative.Fence }

// Abandon ends a task from any state.
func (tk *Task) Abandon() {
	if !tk.State.Ended() {
		tk.State = StateAfterJobEnd(tk.State, CauseFailed)
	}
	tk.Suspicion = 0
	tk.Session, tk.Speculative.Session, tk.Part, tk.Due, tk.Dirty = 0, 0, 0, 0, true
}

// taskBytes is a good guess of an encoded task's size.
const taskBytes = 26

func EncodeTask(t *Task) []byte {
	e := record.NewEncoder(1 + taskBytes)
	t.encode(&e)
	if t.Speculative.Fence != (record.Fence{}) { // only items have it, and only from version 3 of the cluster on
		e.Uint(t.Speculative.Session)
		e.Fence(t.Speculative.Fence)
	}
	return e
}

func DecodeTask(b []byte) *Task {
	d := record.NewDecoder("task", b)
	t := new(Task)
	t.decode(d)
	if len(d.B) > 0 && !d.Bad {
		t.Speculative = Holder{d.Uint(), d.Fence()}
	}
	d.End()
	return t
}

// StateOf reads no more of a task's record than its state.
func StateOf(b []byte) record.TaskState {
	d := record.NewDecoder("task", b)
	s := record.TaskState(d.Byte())
	d.End()
	return s
}

func (t *Task) encode(e *record.Encoder) {
	e.Byte(byte(t.State))
	e.Uint(uint64(t.Attempts))
	e.Uint(uint64(t.Crashes) | uint64(t.Suspicion)<<32)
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
	t.Attempts = d.U32()
	crashes := d.Uint()
	t.Crashes, t.Suspicion = uint32(crashes), Suspicion(crashes>>32)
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

// The last items of a map that take much longer than the others may have a second copy each (dag.Options.CopySlow): another attempt beside
// the one that runs. The first result of the two is the item's, and the other attempt is withdrawn. If one of them ends without a result, the
// item goes on with the other. So an item is one task, STARTED once, whoever works on it.
//
// Copies take only slots that nothing else can use, and count in all limits.

// Holder is who has an attempt.
type Holder struct {
	Session uint64 // 0: it is over
	Fence   record.Fence
}

// Checkpoint is what a task keeps for its next attempt.
type Checkpoint struct {
	Fence record.Fence // of the attempt that saved it
	Seq   uint64
	Name  string
	Data  []byte
}

func (s Checkpoint) Size() uint64 { return uint64(len(s.Name) + len(s.Data)) }

func (s Checkpoint) Encode() []byte {
	e := record.NewEncoder(len(s.Name) + len(s.Data) + 24)
	e.Fence(s.Fence)
	e.Uint(s.Seq)
	e.Str(s.Name)
	e.Bytes(s.Data)
	return e
}

func DecodeCheckpoint(b []byte) Checkpoint {
	d := record.NewDecoder("checkpoint", b)
	s := Checkpoint{Fence: d.Fence(), Seq: d.Uint(), Name: d.Str(), Data: d.Bytes()}
	d.End()
	return s
}

// Suspicion says how a task in RETRY or PENDING is to run after a lost worker. The low two bits are
// its level, and the others the length of its trial in milliseconds.
type Suspicion uint32

const (
	Suspected     Suspicion = 1 // it runs as usual, and keeps its place in the queue
	AwaitsTrial   Suspicion = 2 // it waits for a trial, up to lease.TrialWaitMS
	RequiresTrial Suspicion = 3 // it runs only in a trial
)

func (s Suspicion) Level() Suspicion { return s & 3 }

func (s Suspicion) TrialMS() int64 { return int64(s >> 2) }

func (s Suspicion) WithTrial(ms int64) Suspicion { return s | Suspicion(min(ms, 1<<30-1))<<2 }

// LaneBit is the part of a lane's number that the suspicion adds.
func (s Suspicion) LaneBit() uint32 { return uint32(s&2) << 30 }

// Suspect reports whether the task is waiting to run again after its worker was lost.
func (t *Task) Suspect() bool { return t.Suspicion != 0 }

// AwaitsTrial reports whether the task's next run is to be isolated from other tasks.
func (t *Task) AwaitsTrial() bool { return t.Suspicion.LaneBit() != 0 }

func (j *Job) CrashLimit(ref record.TaskRef) uint32 { return j.Plan.Steps[ref.Step].Retry.CrashLimit }
