package signals

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// bufferedSignal is a signal that no step has received yet.
type bufferedSignal struct {
	name  string
	value []byte
	by    string
	key   string
	link  string // if it was sent through an approval link: the link's creator
	at    int64  // when it was sent, in wall time
	until int64  // if it is for a subject: when it expires, in elapsed time
	// rendered marks a signal that a step had received and that was put back. In that case value is
	// the step's whole result.
	rendered bool
	request  record.KeyHash // if its sender waits for a reply: the request's ID
	direct   bool           // see direct.go

	through *Link // the link that is sending it now; not stored
}

func (l *bufferedSignal) encode() []byte {
	e := record.NewEncoder(len(l.name) + len(l.value) + len(l.by) + len(l.key) + 32)
	e.Str(l.name)
	e.Bytes(l.value)
	e.Str(l.by)
	e.Str(l.key)
	e.Str(l.link)
	e.Int(l.at)
	e.Int(l.until)
	if l.request != (record.KeyHash{}) || l.direct {
		e.Bool(l.rendered)
		e.Raw(l.request[:])
	} else if l.rendered {
		e.Bool(true)
	}
	if l.direct {
		e.Bool(true)
	}
	return e
}

func decodeSignal(b []byte) *bufferedSignal {
	d := record.NewDecoder("signal", b)
	l := &bufferedSignal{name: d.Str(), value: d.Bytes(), by: d.Str(), key: d.Str(), link: d.Str(), at: d.Int(), until: d.Int()}
	l.rendered = len(d.Rest) > 0 && d.Bool()
	if len(d.Rest) > 0 {
		copy(l.request[:], d.Raw(len(l.request)))
	}
	l.direct = len(d.Rest) > 0 && d.Bool()
	d.End()
	return l
}

// received is the JSON result of a step that waited for a signal. Its encoding is the same on every
// replica, because encoding/json writes fields in declaration order.
type received struct {
	Value    json.RawMessage `json:"value,omitempty"`
	By       string          `json:"by,omitempty"`
	Key      string          `json:"key,omitempty"`
	Link     string          `json:"link,omitempty"`
	Request  string          `json:"request,omitempty"`
	At       string          `json:"at"`
	TimedOut bool            `json:"timed_out,omitempty"`
}

func (r *received) doc(atMS int64) []byte {
	r.At = time.UnixMilli(atMS).UTC().Format("2006-01-02T15:04:05.000Z07:00")
	doc, err := portable.MarshalVerbatim(r)
	record.Must(err)
	return doc
}

func (l *bufferedSignal) doc() []byte {
	if l.rendered {
		return l.value
	}
	r := received{Value: l.value, By: l.by, Key: l.key, Link: l.link}
	if l.request != (record.KeyHash{}) {
		r.Request = hex.EncodeToString(l.request[:])
	}
	return r.doc(l.at)
}

// subjectOf returns the hash that identifies a subject for one signal name in a namespace.
func subjectOf(namespace, name, subject string) record.KeyHash {
	return record.KeyHashOf(namespace, name, subject)
}

// dedupHash returns the hash that identifies a sender's deduplication key. The third argument
// identifies the job or subject to which the signal is sent.
func dedupHash(namespace, name, to, key string) record.KeyHash {
	return record.KeyHashOf(namespace, name, to, "key", key)
}

func hashKey(tag byte, h record.KeyHash) []byte { return append(record.NewKey(tag), h[:]...) }

func prefixWaits(h record.KeyHash) []byte { return hashKey(record.TagWaits, h) }

func prefixSubjectSignals(h record.KeyHash) []byte { return hashKey(record.TagBufferedSignal, h) }

func keyWaits(h record.KeyHash, seq uint64) []byte { return keyAt(prefixWaits(h), seq) }

func keySubjectSignal(h record.KeyHash, seq uint64) []byte {
	return keyAt(prefixSubjectSignals(h), seq)
}

func keySubject(h record.KeyHash) []byte { return hashKey(record.TagSubject, h) }

func keyDedup(h record.KeyHash) []byte { return hashKey(record.TagSignalKey, h) }

func keyUsage() []byte { return record.NewKey(record.TagSignalBuffer) }

func keyIndexedFrom() []byte { return append(record.NewKey(record.TagSignalBuffer), 'i') }

func prefixBuffered(queue uint64) []byte {
	return record.BigEndian.AppendUint64(record.NewKey(record.TagBuffered), queue)
}

func keyInbox(id record.JobID) []byte { return append(record.KeyData(id, record.PartInbox), 'h') }

func keySubmission(id record.JobID) []byte { return append(record.KeyData(id, record.PartInbox), 's') }

func keyReceipt(ref record.TaskRef) []byte {
	return record.BigEndian.AppendUint32(append(record.KeyData(ref.Job, record.PartInbox), 'r'), ref.Step)
}

// keyInboxV4 returns the key of a signal that was buffered for a job before VersionSignalBuffers.
func keyInboxV4(id record.JobID, seq uint64) []byte {
	return record.BigEndian.AppendUint64(record.KeyData(id, record.PartSignal), seq)
}

func seqOf(k []byte) uint64 { return record.BigEndian.Uint64(k[len(k)-8:]) }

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
func push(t *txn.Tx, q *fifo, prefix []byte, seq uint64, value []byte) {
	t.Set(keyAt(prefix, seq), value)
	t.Spend(txn.KeyCost + len(value)/txn.WriteBytesPerCost)
	q.note(seq)
}

// remove deletes a record. Precondition: it exists.
func remove(t *txn.Tx, q *fifo, prefix []byte, seq uint64) {
	t.Del(keyAt(prefix, seq))
	t.Spend(txn.KeyCost)
	q.count--
	switch {
	case q.count == 0:
		q.first = 0
	case seq == q.first:
		t.Ascend(keyAt(prefix, seq+1), record.PrefixEnd(prefix), 1, func(k, _ []byte) { q.first = seqOf(k) })
	}
}

// pop removes and returns the oldest record. Precondition: there is one.
func pop(t *txn.Tx, q *fifo, prefix []byte) (seq uint64, value []byte) {
	seq, value = q.first, t.MustGet(keyAt(prefix, q.first))
	t.Spend(len(value) / txn.ReadBytesPerCost)
	remove(t, q, prefix, seq)
	return seq, value
}
