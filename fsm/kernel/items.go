package kernel

import (
	"errors"
	"strconv"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// Items of a step that is a job for each of them. The feature of such jobs begins them, and what they return lies under the step until it is done.

// CountItems counts the list of a step.
func (t *Tx) CountItems(j *Job, i uint32) (uint64, error) {
	return t.count(j, &j.Plan.Steps[i].Step.Input)
}

// ItemAt reads an item of it, and says where the next one is.
func (t *Tx) ItemAt(j *Job, i uint32, at dag.Cursor) (item []byte, next dag.Cursor, ok bool, err error) {
	l, err := t.list(j, i)
	if err != nil {
		return nil, nil, false, err
	}
	item, next, ok, err = l.Next(at)
	t.Spend(KeyCost + len(item)/ReadPerCost)
	return item, next, ok, err
}

// HasItem reports whether an item has its result.
func (t *Tx) HasItem(ref record.TaskRef) bool { return t.Get(record.KeyResult(ref)) != nil }

// KeepItem stores it.
func (t *Tx) KeepItem(j *Job, ref record.TaskRef, doc []byte) *Refusal {
	v, r := t.made(j, ref, doc)
	if r != nil {
		return r
	}
	t.setResult(j, ref, result{Fence: record.Fence{Index: t.Index}, Value: v, By: Run{Began: t.Now, Ended: t.Now}})
	t.charge(j, v)
	return nil
}

// made is a document that the machine itself has made, as the result of a task.
func (t *Tx) made(j *Job, ref record.TaskRef, doc []byte) (Value, *Refusal) {
	v := Value{Inline: doc}
	if len(doc) > InlineMax {
		p, r := t.upload(DerivedID(t.Wall, "arrived", ref.String(), strconv.Itoa(int(j.Round))), doc)
		if r == nil {
			v, r = t.CheckValue(p, j.ID)
		}
		if r != nil {
			return v, r
		}
		t.Claim(v, j)
	}
	t.Spend(len(doc) / WritePerCost)
	return v, nil
}

// ErrItemMissing is returned by TakeItems if an item has no result and none may be left out.
var ErrItemMissing = errors.New("an item has no result")

// TakeItems joins the results of all items into one list, and removes them.
func (t *Tx) TakeItems(j *Job, i uint32, total uint64) ([]byte, error) {
	w := &limited{max: BlobMax}
	if err := writeList(w, j.source(t.M, t).results(i, 1, total)); err != nil {
		return nil, err
	}
	t.Spend(len(w.buf) / ReadPerCost)
	var keys [][]byte
	freed := uint64(0)
	for n := range total {
		key := record.KeyResult(record.TaskRef{Job: j.ID, Step: i, Shard: n + 1})
		if b := t.Get(key); b != nil {
			keys, freed = append(keys, key), freed+DecodeResult(b).Value.Size()
		} else if !j.Plan.Steps[i].Opts.Tolerant() {
			return nil, ErrItemMissing
		}
	}
	for _, key := range keys {
		t.Del(key)
	}
	t.uncharge(j, freed)
	return w.buf, nil
}

// DropItem removes the result of an item that has to run again.
func (t *Tx) DropItem(j *Job, ref record.TaskRef) {
	key := record.KeyResult(ref)
	t.uncharge(j, DecodeResult(t.MustGet(key)).Value.Size())
	t.Del(key)
}

func (t *Tx) uncharge(j *Job, bytes uint64) {
	t.TallyOut(j)
	j.Bytes, j.Dirty = j.Bytes-bytes, true
	t.TallyIn(j)
}
