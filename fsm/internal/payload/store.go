package payload

import (
	"encoding/json"
	"strconv"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// SetInput stores the input of a job that has none.
func SetInput(t *txn.Tx, j *job.Job, v job.Value) {
	b := job.EncodeValue(v) // a copy: v is a part of the log's entry
	t.Spend(len(b) / txn.WriteBytesPerCost)
	if !j.CanInline(v, job.MaxInlineInput) {
		t.Set(record.KeyInput(j.ID), b)
		return
	}
	j.Input, j.Dirty = b, true
}

// SetResult stores the result of a task.
func SetResult(t *txn.Tx, j *job.Job, ref record.TaskRef, r job.TaskResult) {
	b := job.EncodeResult(r)
	if !j.CanInline(r.Value, job.MaxInlineResult) {
		t.Set(record.KeyResult(ref), b)
		return
	}
	j.Result, j.Dirty = b, true
}

// StoreDocument is a document that the machine itself has made, as the result of a task.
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

// DropInput removes the input of a job that is to have another, or none.
func DropInput(t *txn.Tx, j *job.Job) {
	if j.Input == nil {
		t.Del(record.KeyInput(j.ID))
	}
	j.Input = nil
}

func DropResult(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	if j.Result == nil {
		t.Del(record.KeyResult(ref))
	}
	j.Result = nil
}

// ReplaceInput gives a job another input.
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

// StoreError stores the error of a settled step or item as its result. fence is that of the failed
// attempt, or has only the entry's index if a child job has failed.
func StoreError(t *txn.Tx, j *job.Job, ref record.TaskRef, fence record.Fence, e *fsmpb.Error) {
	v := settledError(e)
	SetResult(t, j, ref, job.TaskResult{Fence: fence, Dead: true, Value: v})
	t.Charge(j, v.Size())
}

// settledError is a dead item of a settled map as a value. encoding/json writes a struct's fields in
// their order, so every replica writes the same bytes.
func settledError(e *fsmpb.Error) job.Value {
	type errorDoc struct {
		Type    string `json:"type"`
		Message string `json:"message"`
	}
	b, err := json.Marshal(struct {
		Error errorDoc `json:"error"`
	}{errorDoc{e.Type, e.Message}})
	record.Must(err)
	return job.Value{Inline: b}
}

// ReadCheckpoint reads a slot of a task.
func ReadCheckpoint(t *txn.Tx, ref record.TaskRef, tk *job.Task, slot uint32) (s job.Checkpoint, ok bool) {
	if slot >= tk.Saves {
		return s, false
	}
	b := t.Get(record.KeySaved(ref, slot))
	if b == nil {
		return s, false // only slot 0 may be empty
	}
	return job.DecodeCheckpoint(b), true
}

// DropCheckpoints forgets what a task has saved: it is done.
func DropCheckpoints(t *txn.Tx, ref record.TaskRef, tk *job.Task) {
	for n := range tk.Saves {
		t.Del(record.KeySaved(ref, n))
	}
	tk.Saves, tk.SavedBytes = 0, 0
}
