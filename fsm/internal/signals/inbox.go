package signals

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// inbox lists the signals that were sent to a job and that no step has received. It is kept until
// the job is purged, so that a retry finds them.
//
// The signals are stored outside the job's key range, in one queue per signal name. So an entity's
// next job can inherit a queue by its ID, without copying the signals.
type inbox struct {
	queues []queue // never contains an empty queue
	// inherited is the number of signals that the job started with. It becomes 0 when another one
	// arrives.
	inherited uint64
	// origin is the first job in the chain of jobs whose signals this one has inherited, and
	// originMS is its creation time. Both are zero if this job inherited nothing.
	origin   record.JobID
	originMS int64
	next     record.JobID // the job that inherited this job's signals; zero if none

	directNames []string // see hadDirect
	// hasLinkHistory spares the signals of other jobs the search for a linkHistory.
	hasLinkHistory bool
}

// queue holds the buffered signals of one name.
type queue struct {
	name string
	id   uint64
	fifo
	// plainFrom is the arrival number from which no signal has come with a submission, or 0. It is set
	// for jobs with a function and a unique key, from VersionHolds.
	plainFrom uint64
}

func (q *queue) prefix() []byte { return prefixBuffered(q.id) }

func (in *inbox) encode() []byte {
	e := record.NewEncoder(96)
	e.Uint(in.inherited)
	e.Raw(in.origin[:])
	e.Int(in.originMS)
	e.Raw(in.next[:])
	e.Uint(uint64(len(in.queues)))
	for i := range in.queues {
		q := &in.queues[i]
		e.Str(q.name)
		e.Uint(q.id)
		q.fifo.encode(&e)
	}
	hasTail := len(in.directNames) > 0 || in.hasLinkHistory
	if hasTail || slices.ContainsFunc(in.queues, func(q queue) bool { return q.plainFrom != 0 }) {
		for _, q := range in.queues {
			e.Uint(q.plainFrom)
		}
	}
	if hasTail {
		e.Strs(in.directNames)
	}
	if in.hasLinkHistory {
		e.Bool(true)
	}
	return e
}

func decodeInbox(b []byte) *inbox {
	d := record.NewDecoder("signal inbox", b)
	in := &inbox{inherited: d.Uint()}
	copy(in.origin[:], d.Raw(16))
	in.originMS = d.Int()
	copy(in.next[:], d.Raw(16))
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		in.queues = append(in.queues, queue{name: d.Str(), id: d.Uint(), fifo: decodeFifo(d)})
	}
	for i := 0; i < len(in.queues) && len(d.Rest) > 0; i++ {
		in.queues[i].plainFrom = d.Uint()
	}
	if len(d.Rest) > 0 {
		in.directNames = d.Strs()
	}
	in.hasLinkHistory = len(d.Rest) > 0 && d.Bool()
	d.End()
	return in
}

// find returns the queue of a name, or nil.
func (in *inbox) find(name string) *queue {
	if i := slices.IndexFunc(in.queues, func(q queue) bool { return q.name == name }); i >= 0 {
		return &in.queues[i]
	}
	return nil
}

func (in *inbox) count() (n uint64) {
	for i := range in.queues {
		n += in.queues[i].count
	}
	return n
}

// loadInbox reads a job's inbox. On first use it migrates the signals that were buffered before
// VersionSignalBuffers. The result is a copy: a caller that changes it must call saveInbox before
// anything else can change the job.
func loadInbox(t *txn.Tx, j *job.Job) *inbox {
	t.Spend(txn.KeyCost)
	if b := t.Get(keyInbox(j.ID)); b != nil {
		return decodeInbox(b)
	}
	in := new(inbox)
	t.Scan(record.KeyData(j.ID, record.PartSignal), func(k, v []byte) bool {
		buffer(t, in, decodeSignal(v).name, seqOf(k), v)
		t.Del(k)
		return true
	})
	if len(in.queues) > 0 {
		saveInbox(t, j, in)
	}
	return in
}

func saveInbox(t *txn.Tx, j *job.Job, in *inbox) {
	in.queues = slices.DeleteFunc(in.queues, func(q queue) bool { return q.count == 0 })
	t.Set(keyInbox(j.ID), in.encode())
	t.MarkChanged(j)
}

// buffer adds an encoded signal to an inbox, ordered by its arrival number seq.
func buffer(t *txn.Tx, in *inbox, name string, seq uint64, signal []byte) {
	if in.find(name) == nil {
		in.queues = append(in.queues, queue{name: name, id: t.NextSeq()})
	}
	q := in.find(name)
	push(t, &q.fifo, q.prefix(), seq, signal)
	if id := decodeSignal(signal).request; id != (record.KeyHash{}) {
		t.Set(keyQueuedRequest(q.id, seq), id[:])
		t.Spend(txn.KeyCost)
	}
}

// unbuffer removes and returns the oldest signal of a queue, which must not be empty.
func unbuffer(t *txn.Tx, q *queue) (seq uint64, l *bufferedSignal) {
	seq, b := pop(t, &q.fifo, q.prefix())
	if l = decodeSignal(b); l.request != (record.KeyHash{}) {
		t.Del(keyQueuedRequest(q.id, seq))
		t.Spend(txn.KeyCost)
	}
	return seq, l
}

// take consumes the oldest signal in a queue of a job's inbox, and saves the inbox.
func take(t *txn.Tx, j *job.Job, in *inbox, q *queue) *bufferedSignal {
	seq, l := unbuffer(t, q)
	noteIfStale(t, j, in, l.name, seq)
	saveInbox(t, j, in)
	noteConsumed(t, j, l)
	return l
}

// maxPointDeletes is the longest queue whose signals are deleted one by one when its job is purged.
// A longer queue is deleted by prefix.
const maxPointDeletes = 16

// JobPurged deletes a job's buffered signals, link history, stored submission and receipts.
func JobPurged(t *txn.Tx, j *job.Job) {
	if !j.Plan.Graph.Listens() || !t.Since(meta.VersionSignalBuffers) {
		return
	}
	if b := t.Get(keyInbox(j.ID)); b != nil {
		in := decodeInbox(bytes.Clone(b))
		if in.hasLinkHistory {
			t.Del(keyLinkHistory(j.ID))
		}
		for _, q := range in.queues {
			if q.count > maxPointDeletes {
				t.DropPrefix(q.prefix())
				continue
			}
			for q.count > 0 {
				remove(t, &q.fifo, q.prefix(), q.first)
			}
		}
		t.Del(keyInbox(j.ID))
	}
	if j.Opts.Unique != nil {
		t.Del(keySubmission(j.ID))
	}
	dropReceipts(t, j)
	dropSetAside(t, j)
}
