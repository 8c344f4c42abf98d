package signals

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// maxBatchBytes limits the signals that go with one grant, and that one write of a function consumes.
const maxBatchBytes = 64 << 10

// nextBatch yields the oldest buffered signals of a job with their arrival numbers, in that order, up to the
// limits of one batch.
func nextBatch(t *txn.Tx, j *job.Job) iter.Seq2[uint64, *bufferedSignal] {
	return func(yield func(uint64, *bufferedSignal) bool) {
		queues, size := loadInbox(t, j).queues, 0 // a copy, whose queues serve as cursors
		for n := 0; n < job.MaxWriteRecords && len(queues) > 0; n++ {
			slices.SortFunc(queues, func(a, b queue) int { return cmp.Compare(a.first, b.first) })
			q := &queues[0]
			prefix := q.prefix()
			stored := t.MustGet(keyAt(prefix, q.first))
			t.Spend(txn.KeyCost + len(stored)/txn.ReadBytesPerCost)
			size += len(stored)
			if size > maxBatchBytes || !yield(q.first, decodeSignal(stored)) {
				return
			}
			q.count--
			if q.count == 0 {
				queues = queues[1:]
				continue
			}
			t.Ascend(keyAt(prefix, q.first+1), record.PrefixEnd(prefix), 1, func(k, _ []byte) { q.first = seqOf(k) })
		}
	}
}

// Peek returns up to limit of a job's oldest buffered signals, and leaves them in its inbox.
func Peek(t *txn.Tx, j *job.Job, limit int) (all []job.BufferedSignal) {
	for seq, l := range nextBatch(t, j) {
		// A grant outlives the log entry, and must not keep a record of the write buffer alive.
		all = append(all, job.BufferedSignal{Name: l.name, Seq: seq, Doc: bytes.Clone(l.doc())})
		if len(all) == limit {
			break
		}
	}
	return all
}

// PeekNames is like Peek for the signals up to an arrival number, without their documents.
func PeekNames(t *txn.Tx, j *job.Job, last uint64) (all []job.BufferedSignal) {
	for seq, l := range nextBatch(t, j) {
		all = append(all, job.BufferedSignal{Name: l.name, Seq: seq})
		if seq >= last {
			break
		}
	}
	return all
}
