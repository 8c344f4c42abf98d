package signals

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// inbox lists the signals that were sent to a job and that no step has taken. It stays with the job
// until that is purged, so that a retry finds them.
//
// The signals lie outside the job's own keys, in one queue per name. An entity's next job inherits
// a queue by its id, without copying the signals.
type inbox struct {
	queues []queue // none is empty
	// inherited is how many signals the job started with, until another one arrives; then 0.
	inherited uint64
	// origin is the first job of the chain that handed its signals on to this one, and originMS
	// its creation time. Zero: this job inherited nothing.
	origin   record.JobID
	originMS int64
	next     record.JobID // the job that inherited this one's signals; zero: none
}

// queue holds the buffered signals of one name.
type queue struct {
	name string
	id   uint64
	fifo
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
	return e
}

func decodeInbox(b []byte) *inbox {
	d := record.NewDecoder("signal inbox", b)
	in := &inbox{inherited: d.Uint()}
	copy(in.origin[:], d.Raw(16))
	in.originMS = d.Int()
	copy(in.next[:], d.Raw(16))
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		in.queues = append(in.queues, queue{d.Str(), d.Uint(), decodeFifo(d)})
	}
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

// inbox reads a job's inbox. On first use it moves in the signals that were buffered before
// VersionSignalBuffers. The result is a copy: save it before anything else can change the job.
func (t Tx) inbox(j *kernel.Job) *inbox {
	t.Spend(kernel.KeyCost)
	if b := t.Get(keyInbox(j.ID)); b != nil {
		return decodeInbox(b)
	}
	in := new(inbox)
	t.Scan(record.KeyData(j.ID, record.PartSignal), func(k, v []byte) bool {
		t.buffer(in, decodeLetter(v).name, seqOf(k), v)
		t.Del(k)
		return true
	})
	if len(in.queues) > 0 {
		t.saveInbox(j, in)
	}
	return in
}

func (t Tx) saveInbox(j *kernel.Job, in *inbox) {
	in.queues = slices.DeleteFunc(in.queues, func(q queue) bool { return q.count == 0 })
	t.Set(keyInbox(j.ID), in.encode())
	t.Saw(j)
}

// buffer adds an encoded signal to an inbox, at the place of its arrival.
func (t Tx) buffer(in *inbox, name string, seq uint64, signal []byte) {
	if in.find(name) == nil {
		in.queues = append(in.queues, queue{name: name, id: t.NextSeq()})
	}
	q := in.find(name)
	t.push(&q.fifo, q.prefix(), seq, signal)
}

// maxPointDeletes is up to how many signals of a purged job's queue are deleted one by one.
const maxPointDeletes = 16

// JobPurged deletes what is kept about a job's signals.
func (t Tx) JobPurged(j *kernel.Job) {
	if !j.Plan.Graph.Listens() || !t.Since(kernel.VersionSignalBuffers) {
		return
	}
	if b := t.Get(keyInbox(j.ID)); b != nil {
		for _, q := range decodeInbox(bytes.Clone(b)).queues {
			if q.count > maxPointDeletes {
				t.DropPrefix(q.prefix())
				continue
			}
			for q.count > 0 {
				t.remove(&q.fifo, q.prefix(), q.first)
			}
		}
		t.Del(keyInbox(j.ID))
	}
	if j.Opts.Unique != nil {
		t.Del(keySubmission(j.ID))
	}
	t.dropReceipts(j)
}
