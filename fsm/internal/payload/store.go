package payload

import (
	"encoding/json"
	"strconv"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SetInput stores a job's input, in the job's own record if job.Job.CanInline allows it.
// Precondition: the job has no input.
func SetInput(t *txn.Tx, j *job.Job, v job.Value) {
	b := job.EncodeValue(v) // a copy, because v points into the log entry
	t.Spend(len(b) / txn.WriteBytesPerCost)
	if !j.CanInline(v, job.MaxInlineInput) {
		t.Set(record.KeyInput(j.ID), b)
		return
	}
	j.Input, j.Dirty = b, true
}

// SetResult stores a task's result, in the job's own record if job.Job.CanInline allows it.
func SetResult(t *txn.Tx, j *job.Job, ref record.TaskRef, r job.TaskResult) {
	b := job.EncodeResult(r)
	if !j.CanInline(r.Value, job.MaxInlineResult) {
		t.Set(record.KeyResult(ref), b)
		return
	}
	j.Result, j.Dirty = b, true
}

// StoreDocument turns a document that the state machine has built into a value that j owns. The
// caller then stores the value as the result of task ref.
func StoreDocument(t *txn.Tx, j *job.Job, ref record.TaskRef, doc []byte) (job.Value, *refusal.Refusal) {
	v, r := NewValue(t, j, doc, func() record.JobID {
		return job.DerivedID(t.Wall, "arrived", ref.String(), strconv.Itoa(int(j.Round)))
	})
	if r != nil {
		return v, r
	}
	Claim(t, v, j)
	t.Spend(len(doc) / txn.WriteBytesPerCost)
	return v, nil
}

// DropInput deletes a job's input, but not the blob that it may refer to.
func DropInput(t *txn.Tx, j *job.Job) {
	if j.Input == nil {
		t.Del(record.KeyInput(j.ID))
	}
	j.Input = nil
}

// DropResult deletes a task's result, but not the blob that it may refer to.
func DropResult(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	if j.Result == nil {
		t.Del(record.KeyResult(ref))
	}
	j.Result = nil
}

// ReplaceInput replaces a job's input, deletes the blob of the old one, and updates the job's size.
func ReplaceInput(t *txn.Tx, j *job.Job, input job.Value) {
	old := j.InputOf(t, j.ID)
	if old.Blob != nil && (input.Blob == nil || input.Blob.ID != old.Blob.ID) {
		DropBlob(t, old.Blob.ID)
		t.Del(record.KeyOwned(j.ID, old.Blob.ID))
		j.Blobs--
	}
	t.Resize(j, int64(input.Size())-int64(old.Size()))
	DropInput(t, j)
	SetInput(t, j, input)
	Claim(t, input, j)
}

// StoreError stores an error as the result of a step or item with the option Settled, which turns
// failures into values. fence is the failed attempt's fencing token; if a child job has failed, it
// has only the entry's index.
func StoreError(t *txn.Tx, j *job.Job, ref record.TaskRef, fence record.Fence, e *fsmpb.Error) {
	v := settledError(e)
	SetResult(t, j, ref, job.TaskResult{Fence: fence, Dead: true, Value: v})
	t.Charge(j, v.Size())
}

// settledError encodes an error as the JSON value {"error": {"type": ..., "message": ...}}, with
// "details" if it has any.
func settledError(e *fsmpb.Error) job.Value {
	type errorDoc struct {
		Type    string          `json:"type"`
		Message string          `json:"message"`
		Details json.RawMessage `json:"details,omitempty"`
	}
	b, err := portable.Marshal(struct {
		Error errorDoc `json:"error"`
	}{errorDoc{e.Type, e.Message, json.RawMessage(e.Details)}})
	record.Must(err)
	return job.Value{Inline: b}
}

// ReadCheckpoint returns what a task has saved in a slot: its checkpoint in slot 0, or a sub-step
// in a later one. ok is false if the slot is empty.
func ReadCheckpoint(t *txn.Tx, ref record.TaskRef, tk *job.Task, slot uint32) (s job.Checkpoint, ok bool) {
	if slot >= tk.Saves {
		return s, false
	}
	b := t.Get(record.KeySaved(ref, slot))
	if b == nil {
		return s, false // of the slots below tk.Saves, only slot 0 can be empty
	}
	return job.DecodeCheckpoint(b), true
}

// DropCheckpoints deletes a task's checkpoint and sub-steps.
func DropCheckpoints(t *txn.Tx, ref record.TaskRef, tk *job.Task) {
	for n := range tk.Saves {
		t.Del(record.KeySaved(ref, n))
	}
	tk.Saves, tk.SavedBytes = 0, 0
}
