package kernel

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/record"
)

// Task is the state of one task. A plain step's task lives in its job's record; a shard's or fold
// node's has a record of its own only while it is live, dead or canceled: a shard that has not been
// leased yet is part of its group's cursor, and one that succeeded is its result.
type Task struct {
	State      record.TaskState
	dirty      bool
	Attempts   uint32       // attempts charged: they ended in success or failure
	Crashes    uint32       // attempts that lost their worker
	Tries      uint32       // attempts recorded (keepAttempt)
	Saves      uint32       // slots that it has saved in; only the first may be empty
	suspicion  suspicion    // RETRY, PENDING: how it runs after a lost worker
	SavedBytes uint64       // in them, names included
	Session    uint64       // STARTED: the holder
	Fence      record.Fence // of the last attempt; kept after it, to recognise its late reports
	Seq        uint64       // PENDING: its place in the lane
	Part       uint64       // PENDING, STARTED: its partition; 0 = ""
	Due        int64        // SCHEDULED, RETRY: unix ms
	cursor     []uint64
	since      int64  // first lease, unix ms: only when the retries have a deadline
	copy       holder // of an item, STARTED: who runs it, too; its fence stays until the next lease
}

// set moves the task. Precondition: the move is legal (Moves); otherwise it is a bug, and both
// states are in the panic.
func (t *Task) set(ref record.TaskRef, to record.TaskState) {
	if !record.LegalMove(t.State, to) {
		panic(fmt.Sprintf("fsm: task %s cannot go from %s to %s", ref, t.State, to))
	}
	if to != record.TaskPending && to != record.TaskStarted {
		t.Part = 0
	}
	if to != record.TaskPending {
		t.suspicion = 0
	}
	t.State = to
	t.dirty = true
}

func (t *Task) encode(e *record.Encoder) {
	e.Byte(byte(t.State))
	e.Uint(uint64(t.Attempts))
	e.Uint(uint64(t.Crashes) | uint64(t.suspicion)<<32)
	e.Uint(t.Session)
	e.Fence(t.Fence)
	e.Uint(t.Seq)
	e.Int(t.Due)
	e.Uints(t.cursor)
	e.Uint(t.Part)
	e.Uint(uint64(t.Tries))
	e.Int(t.since)
	e.Uint(uint64(t.Saves))
	if t.Saves > 0 {
		e.Uint(t.SavedBytes)
	}
}

func (t *Task) decode(d *record.Decoder) {
	t.State = record.TaskState(d.Byte())
	t.Attempts = d.U32()
	crashes := d.Uint()
	t.Crashes, t.suspicion = uint32(crashes), suspicion(crashes>>32)
	t.Session = d.Uint()
	t.Fence = d.Fence()
	t.Seq = d.Uint()
	t.Due = d.Int()
	t.cursor = d.Uints()
	t.Part = d.Uint()
	t.Tries = d.U32()
	t.since = d.Int()
	if t.Saves = d.U32(); t.Saves > 0 {
		t.SavedBytes = d.Uint()
	}
}

// taskBytes is a good guess of an encoded task's size.
const taskBytes = 26

func encodeTask(t *Task) []byte {
	e := record.NewEncoder(1 + taskBytes)
	t.encode(&e)
	if t.copy.Fence != (record.Fence{}) { // only items have it, and only from version 3 of the cluster on
		e.Uint(t.copy.Session)
		e.Fence(t.copy.Fence)
	}
	return e
}

// stateOf reads no more of a task's record than its state.
func stateOf(b []byte) record.TaskState {
	d := record.NewDecoder("task", b)
	s := record.TaskState(d.Byte())
	d.End()
	return s
}

func DecodeTask(b []byte) *Task {
	d := record.NewDecoder("task", b)
	t := new(Task)
	t.decode(d)
	if len(d.B) > 0 && !d.Bad {
		t.copy = holder{d.Uint(), d.Fence()}
	}
	d.End()
	return t
}

// Runs reports whether an attempt is the task's last one, or a copy of it.
func (t *Task) Runs(f record.Fence) bool { return f == t.Fence || f == t.copy.Fence }
