package worker

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	// MaxCheckpointBytes is the largest checkpoint or sub-step, in bytes.
	MaxCheckpointBytes = 256 << 10
	// MaxSavedBytes limits the total size of a task's checkpoint and sub-steps, including their
	// names.
	MaxSavedBytes = 1 << 20
	// MaxSubSteps limits the number of sub-steps that one task records.
	MaxSubSteps = 1000
)

// SaveTask stores a checkpoint or a sub-step of a running task, so that its next attempt can
// continue from there on any worker. It implements sdk.Save and sdk.Once. Slot 0 holds the latest
// checkpoint, and each later slot holds one named sub-step, which is written once. The data is
// deleted when the task succeeds, and kept for RetryJob when it dies or is canceled.
//
// Slots are numbered so that they can be deleted by count. Keys by name would need a scan of the
// store for each finished task, and one entry can finish a thousand tasks.
//
// Refusals: STALE, CANCELED and INVALID as for CompleteTask (but a revoked lease keeps its slot),
// TOO_LARGE, CONFLICT (the slot holds another sub-step or is not the next one; the worker should
// read what is recorded and continue from there).
//
// If repeated: an identical sub-step, or a checkpoint that is not newer than the one that the same
// attempt has stored, is acknowledged as Duplicate.
func SaveTask(t *txn.Tx, c *fsmpb.SaveTask) txn.Answer {
	ref, fence, _, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	isLateSubStep := c.Slot > 0 && t.Since(meta.VersionLateSubSteps) // like a late result, it reports finished work
	switch {
	case refused != nil:
		return txn.Answer{Refusal: refused}
	case l == nil:
		t.Env.State.Stale++
		return txn.Reject(refusal.CodeStale, "the lease %s of task %s is no longer valid: stop this attempt", fence, ref)
	case l.Revoked && l.Cause == job.CauseTimeout && !isLateSubStep:
		t.Env.State.Stale++
		return txn.Reject(refusal.CodeStale, "the attempt of task %s timed out and its lease %s has expired: it can no longer save checkpoints", ref, fence)
	case l.Revoked && l.Cause != job.CauseTimeout:
		return rejectAfterEnd(t, ref.Job, "save checkpoints")
	case len(c.Data) == 0:
		return txn.Reject(refusal.CodeInvalid, "the checkpoint is empty: send a JSON document, or null")
	case len(c.Data) > MaxCheckpointBytes:
		return txn.Reject(refusal.CodeTooLarge,
			"the checkpoint has %d bytes, the limit is %d: store the data elsewhere and save a reference", len(c.Data), MaxCheckpointBytes)
	case c.Slot == 0 != (c.Name == "") || (c.Name != "" && !refusal.ValidName(c.Name)):
		return txn.Reject(refusal.CodeInvalid,
			"a sub-step needs a slot of at least 1 and a name of 1 to 255 bytes without control characters; a checkpoint has neither")
	}
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	s := job.Checkpoint{Fence: fence, Seq: c.Seq, Name: c.Name, Data: c.Data}
	if c.Owner != 0 && t.Since(meta.VersionHolds) {
		s.Owner = c.Owner
		if !takeSlots(t, j, ref, tk, s) {
			return txn.Answer{Job: j.ID, Duplicate: true}
		}
	}
	next := max(tk.Saves, 1) // the first sub-step comes after slot 0, even when that is empty
	switch {
	case c.Slot > next:
		return txn.Reject(refusal.CodeConflict, "sub-step %q is given slot %d and the next one is %d: read what is recorded first", c.Name, c.Slot, next)
	case c.Slot > MaxSubSteps:
		return txn.Reject(refusal.CodeTooLarge, "a task can record at most %d sub-steps: use Each for more", MaxSubSteps)
	}
	old, has := payload.ReadCheckpoint(t, ref, tk, c.Slot)
	holdsSubStep := has && c.Slot > 0
	switch {
	case holdsSubStep && old.Name == s.Name && bytes.Equal(old.Data, s.Data):
		return txn.Answer{Job: j.ID, Duplicate: true}
	case holdsSubStep:
		return txn.Reject(refusal.CodeConflict, "slot %d of task %s holds sub-step %q: read what is recorded first", c.Slot, ref, old.Name)
	case has && old.Fence == fence && old.Seq >= s.Seq:
		return txn.Answer{Job: j.ID, Duplicate: true}
	}
	size := tk.SavedBytes - old.Size() + s.Size()
	if size > MaxSavedBytes {
		return txn.Reject(refusal.CodeTooLarge,
			"task %s would have saved %d bytes, the limit is %d: store the data elsewhere and save a reference", ref, size, MaxSavedBytes)
	}
	// Two speculative attempts must not mix their saved data, so the first one to save wins.
	lease.CancelOtherAttempt(t, ref, tk, fence)
	tk.Saves, tk.SavedBytes = max(tk.Saves, c.Slot+1), size
	t.Set(record.KeySaved(ref, c.Slot), s.Encode())
	t.Env.State.Saves++
	t.MarkTask(j, ref, tk)
	return txn.Answer{Job: j.ID, State: j.State}
}

// takeSlots deletes what another step of a function has saved. It reports false if s is instead a
// delayed save of an earlier step.
func takeSlots(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s job.Checkpoint) bool {
	if tk.Saves == 0 {
		return true
	}
	switch last, _ := payload.ReadCheckpoint(t, ref, tk, tk.Saves-1); {
	case last.Owner == s.Owner:
	case last.Fence == s.Fence && last.Seq >= s.Seq:
		return false
	default:
		t.Spend(txn.KeyCost * int(tk.Saves))
		payload.DropCheckpoints(t, ref, tk)
		t.MarkTask(j, ref, tk)
	}
	return true
}
