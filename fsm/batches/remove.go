package batches

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// RemoveSome scans at most the given number of batches after an ID, and cancels and deletes those
// of a namespace. It returns the ID at which to continue, or zero at the end, and the number of the
// namespace's batches that it found. A batch with unfinished jobs or many members needs several
// calls.
func (t Tx) RemoveSome(namespace string, after record.BatchID, most int) (next record.BatchID, found int) {
	low := keyBatch(after)
	if !after.IsZero() {
		low = append(low, 0)
	}
	looked := 0
	var all []record.BatchID
	t.Ascend(low, []byte{record.TagBatch + 1}, most, func(k, b []byte) {
		next = record.BatchID(k[1:])
		looked++
		if one := decodeBatch(next, b); one.namespace == namespace && !one.deleting {
			all = append(all, next)
		}
	})
	for _, id := range all {
		t.Spend(4 * kernel.KeyCost)
		t.CancelBatch(&fsmpb.CancelBatch{Batch: id[:], Reason: "its namespace is deleted"})
		t.PurgeBatch(&fsmpb.PurgeBatch{Batch: id[:]}) // rejected while the batch has an unfinished job
	}
	if looked < most {
		next = record.BatchID{}
	}
	return next, len(all)
}
