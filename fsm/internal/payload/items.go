package payload

import (
	"errors"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// Items of a step that is a job for each of them. The feature of such jobs begins them, and what they return lies under the step until it is done.

// CountItems counts the list of a step.
func CountItems(t *txn.Tx, j *job.Job, i uint32) (uint64, error) {
	return Count(t, j, &j.Plan.Steps[i].Step.Input)
}

// ItemAt reads an item of it, and says where the next one is.
func ItemAt(t *txn.Tx, j *job.Job, i uint32, at dag.Cursor) (item []byte, next dag.Cursor, ok bool, err error) {
	l, err := OpenList(t, j, i)
	if err != nil {
		return nil, nil, false, err
	}
	item, next, ok, err = l.Next(at)
	t.Spend(txn.KeyCost + len(item)/txn.ReadBytesPerCost)
	return item, next, ok, err
}

// HasItem reports whether an item has its result.
func HasItem(t *txn.Tx, ref record.TaskRef) bool { return t.Get(record.KeyResult(ref)) != nil }

// StoreItem stores it.
func StoreItem(t *txn.Tx, j *job.Job, ref record.TaskRef, doc []byte) *refusal.Refusal {
	v, r := StoreDocument(t, j, ref, doc)
	if r != nil {
		return r
	}
	SetResult(t, j, ref, job.TaskResult{Fence: record.Fence{Index: t.Index}, Value: v, By: job.Run{Began: t.Now, Ended: t.Now}})
	t.Charge(j, v.Size())
	return nil
}

// ErrItemMissing is returned by TakeItems if an item has no result and none may be left out.
var ErrItemMissing = errors.New("an item has no result")

// TakeItems joins the results of all items into one list, and removes them.
func TakeItems(t *txn.Tx, j *job.Job, i uint32, total uint64) ([]byte, error) {
	w := &job.CappedBuffer{Max: job.MaxBlob}
	if err := job.WriteList(w, t.SourceFor(j, t).Results(i, 1, total)); err != nil {
		return nil, err
	}
	t.Spend(len(w.Buf) / txn.ReadBytesPerCost)
	var keys [][]byte
	freed := uint64(0)
	for n := range total {
		key := record.KeyResult(record.TaskRef{Job: j.ID, Step: i, Shard: n + 1})
		if b := t.Get(key); b != nil {
			keys, freed = append(keys, key), freed+job.DecodeResult(b).Value.Size()
		} else if !j.Plan.Steps[i].Opts.Tolerant() {
			return nil, ErrItemMissing
		}
	}
	for _, key := range keys {
		t.Del(key)
	}
	t.Resize(j, -int64(freed))
	return w.Buf, nil
}

// DropItem removes the result of an item that has to run again.
func DropItem(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	key := record.KeyResult(ref)
	t.Resize(j, -int64(job.DecodeResult(t.MustGet(key)).Value.Size()))
	t.Del(key)
}
