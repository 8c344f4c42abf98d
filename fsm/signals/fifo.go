package signals

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// fifo describes a queue of records whose keys are a common prefix followed by a sequence number.
//
// A scan from the start of the prefix would step over the tombstone of every record that was ever
// removed, which takes quadratic time for a busy job or subject. The fifo stores its first record
// and its length, so each tombstone is passed only once.
type fifo struct {
	first uint64 // sequence number of the oldest record; 0 when empty
	count uint64
}

func (q *fifo) encode(e *record.Encoder) {
	e.Uint(q.first)
	e.Uint(q.count)
}

func decodeFifo(d *record.Decoder) fifo { return fifo{first: d.Uint(), count: d.Uint()} }

// note counts a record that is already stored.
func (q *fifo) note(seq uint64) {
	if q.count == 0 || seq < q.first {
		q.first = seq
	}
	q.count++
}

func keyAt(prefix []byte, seq uint64) []byte {
	return record.BigEndian.AppendUint64(bytes.Clone(prefix), seq)
}

// push stores a record. Its sequence number determines its position in the queue.
func (t Tx) push(q *fifo, prefix []byte, seq uint64, value []byte) {
	t.Set(keyAt(prefix, seq), value)
	t.Spend(kernel.KeyCost + len(value)/kernel.WritePerCost)
	q.note(seq)
}

// remove deletes a record. Precondition: it exists.
func (t Tx) remove(q *fifo, prefix []byte, seq uint64) {
	t.Del(keyAt(prefix, seq))
	t.Spend(kernel.KeyCost)
	switch q.count--; {
	case q.count == 0:
		q.first = 0
	case seq == q.first:
		t.Ascend(keyAt(prefix, seq+1), record.PrefixEnd(prefix), 1, func(k, _ []byte) { q.first = seqOf(k) })
	}
}

// pop removes and returns the oldest record. Precondition: there is one.
func (t Tx) pop(q *fifo, prefix []byte) (seq uint64, value []byte) {
	seq, value = q.first, t.MustGet(keyAt(prefix, q.first))
	t.Spend(len(value) / kernel.ReadPerCost)
	t.remove(q, prefix, seq)
	return seq, value
}
