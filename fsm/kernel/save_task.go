package kernel

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// SaveMax is the largest checkpoint or sub-step, in bytes.
	SaveMax = 256 << 10
	// SavedMax bounds all that one task has saved, names included, in bytes.
	SavedMax = 1 << 20
	// SavedSlots bounds the sub-steps that one task records.
	SavedSlots = 1000
)

// SaveTask keeps a checkpoint of a running task, so that its next attempt can go on from it, on whatever
// worker. Slot 0 holds the last checkpoint; the slots after it hold sub-steps by name, each written once.
// What is saved is dropped when the task succeeds, and kept when it is dead or canceled, for RetryJob.
// Proposed for sdk.Save and sdk.Once.
//
// The naive way, a key for each name, needs a scan of the store to remove them with the task, and tasks
// end a thousand to an entry. Numbered slots are removed by their count.
//
// Refusals: STALE, CANCELED, INVALID, as for CompleteTask; TOO_LARGE; CONFLICT (the slot holds another
// sub-step, or is not the next one: read what is recorded and go on from there).
// Again: the same sub-step, and a checkpoint that is not newer than the one stored under the same fence,
// are acknowledged as Duplicate.
func SaveTask(t *Tx, c *fsmpb.SaveTask) Answer {
	ref, fence, _, l, refusal := t.Reported(c.Session, c.Fence, c.Task)
	switch {
	case refusal != nil:
		return Answer{Refusal: refusal}
	case l == nil:
		t.M.State.Stale++
		return No(CodeStale, "the lease %s of task %s is no longer valid: stop this attempt", fence, ref)
	case l.Revoked && l.Cause == CauseTimeout:
		t.M.State.Stale++
		return No(CodeStale, "the attempt of task %s timed out and its lease %s has expired: it can no longer save checkpoints", ref, fence)
	case l.Revoked:
		return No(CodeCanceled, "job %s has ended%s: it can no longer save checkpoints", ref.Job, Because(t.endReason(ref.Job)))
	case len(c.Data) == 0:
		return No(CodeInvalid, "the checkpoint is empty: send a JSON document, or null")
	case len(c.Data) > SaveMax:
		return No(CodeTooLarge, "the checkpoint has %d bytes, the limit is %d: store the data elsewhere and save a reference", len(c.Data), SaveMax)
	case c.Slot == 0 != (c.Name == "") || c.Name != "" && !ValidName(c.Name):
		return No(CodeInvalid, "a sub-step needs a slot of at least 1 and a name of 1 to 255 bytes without control characters; a checkpoint has neither")
	}
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	next := max(tk.Saves, 1) // the first sub-step comes after slot 0, even when that is empty
	switch {
	case c.Slot > next:
		return No(CodeConflict, "sub-step %q is given slot %d and the next one is %d: read what is recorded first", c.Name, c.Slot, next)
	case c.Slot > SavedSlots:
		return No(CodeTooLarge, "a task can record at most %d sub-steps: use Each for more", SavedSlots)
	}
	s := saved{fence: fence, seq: c.Seq, Name: c.Name, Data: c.Data}
	old, has := t.saved(ref, tk, c.Slot)
	switch {
	case has && c.Slot > 0 && old.Name == s.Name && bytes.Equal(old.Data, s.Data):
		return Answer{Job: j.ID, Duplicate: true}
	case has && c.Slot > 0:
		return No(CodeConflict, "slot %d of task %s holds sub-step %q: read what is recorded first", c.Slot, ref, old.Name)
	case has && old.fence == fence && old.seq >= s.seq:
		return Answer{Job: j.ID, Duplicate: true}
	}
	size := tk.SavedBytes - old.size() + s.size()
	if size > SavedMax {
		return No(CodeTooLarge, "task %s would have saved %d bytes, the limit is %d: store the data elsewhere and save a reference", ref, size, SavedMax)
	}
	t.only(ref, tk, fence) // the next attempt goes on from here: two of them cannot save in turn
	tk.Saves, tk.SavedBytes = max(tk.Saves, c.Slot+1), size
	t.Set(record.KeySaved(ref, c.Slot), s.encode())
	t.M.State.Saves++
	t.mark(j, ref, tk)
	return Answer{Job: j.ID, State: j.State}
}

// saved is what a task keeps for its next attempt.
type saved struct {
	fence record.Fence // of the attempt that saved it
	seq   uint64
	Name  string
	Data  []byte
}

func (s saved) size() uint64 { return uint64(len(s.Name) + len(s.Data)) }

func (s saved) encode() []byte {
	e := record.NewEncoder(len(s.Name) + len(s.Data) + 24)
	e.Fence(s.fence)
	e.Uint(s.seq)
	e.Str(s.Name)
	e.Bytes(s.Data)
	return e
}

func DecodeSaved(b []byte) saved {
	d := record.NewDecoder("checkpoint", b)
	s := saved{fence: d.Fence(), seq: d.Uint(), Name: d.Str(), Data: d.Bytes()}
	d.End()
	return s
}

// saved reads a slot of a task.
func (t *Tx) saved(ref record.TaskRef, tk *Task, slot uint32) (s saved, ok bool) {
	if slot >= tk.Saves {
		return s, false
	}
	b := t.Get(record.KeySaved(ref, slot))
	if b == nil {
		return s, false // only slot 0 may be empty
	}
	return DecodeSaved(b), true
}

// dropSaved forgets what a task has saved: it is done.
func (t *Tx) dropSaved(ref record.TaskRef, tk *Task) {
	for n := range tk.Saves {
		t.Del(record.KeySaved(ref, n))
	}
	tk.Saves, tk.SavedBytes = 0, 0
}
