package payload

import (
	"errors"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A step of kind dag.StepJobs runs one child job for each item of its input list. Package children
// starts those jobs. Their results are stored under the step, with shard numbers from 1, until
// TakeItems joins them into the step's result.

// CountItems returns the length of the input list of step i.
func CountItems(t *txn.Tx, j *job.Job, i uint32) (uint64, error) {
	return CountList(t, j, &j.Plan.Steps[i].Step.Input)
}

// ItemAt returns the item at a cursor in the input list of step i, and the cursor of the next item.
// ok is false at the end of the list.
func ItemAt(t *txn.Tx, j *job.Job, i uint32, at dag.Cursor) (item []byte, next dag.Cursor, ok bool, err error) {
	l, err := OpenList(t, j, i)
	if err != nil {
		return nil, nil, false, err
	}
	item, next, ok, err = l.Next(at)
	t.Spend(txn.KeyCost + len(item)/txn.ReadBytesPerCost)
	return item, next, ok, err
}

// HasItem reports whether the result of an item is stored.
func HasItem(t *txn.Tx, ref record.TaskRef) bool { return t.Get(record.KeyResult(ref)) != nil }

// StoreItem stores doc as the result of an item.
func StoreItem(t *txn.Tx, j *job.Job, ref record.TaskRef, doc []byte) *refusal.Refusal {
	v, r := StoreDocument(t, j, ref, doc)
	if r != nil {
		return r
	}
	SetResult(t, j, ref, job.TaskResult{Fence: record.Fence{Index: t.Index}, Value: v, By: job.Run{Began: t.Now, Ended: t.Now}})
	t.Charge(j, v.Size())
	return nil
}

// ErrItemMissing is returned by TakeItems if an item has no result and the step tolerates no failed
// items.
var ErrItemMissing = errors.New("an item has no result")

// TakeItems joins the results of the items of step i into one JSON array, and deletes the
// individual results.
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
			keys, freed = append(keys, key), freed+job.ResultValue(b).Size()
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
	t.Resize(j, -int64(job.ResultValue(t.MustGet(key)).Size()))
	t.Del(key)
}
