package kernel

import "github.com/fanfold/fanfold/fsm/record"

// PartitionsMax limits the fairness keys that have a waiting or leased task or a limiter, since all
// are in memory. At the limit, submissions that need another are rejected; existing jobs still get
// theirs.
var PartitionsMax = 1_000_000 // a variable for tests

// partition is a fairness key of a queue while it has waiting or leased tasks. Its ID comes from
// NextSeq and is never reused.
//
// Fairness is start-time fair queueing. A partition that begins to wait gets at least the queue's
// virtual time as its tag. The lowest tag is served next. A grant advances the virtual time to that
// tag, and the tag by an amount inversely proportional to the partition's weight.
type partition struct {
	id      uint64
	queue   uint32
	Name    string
	waiting uint64 // runnable keys
	leased  uint64
	tag     uint64
	dirty   bool

	lanes []*lane // those that have tasks; derived
}

// share is how far a grant moves the tag of a partition of weight 1.
const share = 1 << 20

func (p *partition) encode() []byte {
	e := record.NewEncoder(40 + len(p.Name))
	e.Uint(uint64(p.queue))
	e.Str(p.Name)
	e.Uint(p.waiting)
	e.Uint(p.leased)
	e.Uint(p.tag)
	return e
}

func DecodePartition(id uint64, b []byte) *partition {
	d := record.NewDecoder("partition", b)
	p := &partition{id: id, queue: d.U32(), Name: d.Str(), waiting: d.Uint(), leased: d.Uint(), tag: d.Uint()}
	d.End()
	return p
}

func (d *dispatcher) addPartition(p *partition) {
	q := d.names.Queues[p.queue]
	if q.parts == nil {
		q.parts = make(map[string]*partition)
	}
	q.parts[p.Name] = p
	d.parts[p.id] = p
}

// partition returns a queue's partition, which it creates if necessary. The empty key has none.
func (d *dispatcher) partition(q *Queue, name string) *partition {
	if name == "" {
		return nil
	}
	if p := q.parts[name]; p != nil {
		return p
	}
	p := &partition{id: d.state.nextSeq(), queue: q.ID, Name: name}
	d.addPartition(p)
	d.touchPartition(p)
	return p
}

// number is the ID in records, which is 0 for the empty key.
func (p *partition) number() uint64 {
	if p == nil {
		return 0
	}
	return p.id
}

// touchPartition marks a partition for the end of the entry: it is written then, or forgotten.
func (d *dispatcher) touchPartition(p *partition) {
	if !p.dirty {
		p.dirty = true
		d.dirtyParts = append(d.dirtyParts, p)
	}
}

// waits counts one more waiting task. A partition gets no credit for the time in which it was idle.
func (d *dispatcher) waits(q *Queue, p *partition) {
	if p == nil {
		if len(q.parts) > 0 && q.tag < q.vtime && !d.plainWaits(q) {
			q.tag = q.vtime
			d.names.TouchQueue(q)
		}
		return
	}
	if p.waiting == 0 {
		p.tag = max(p.tag, q.vtime)
	}
	p.waiting++
	d.touchPartition(p)
}

func (d *dispatcher) waitsNoMore(p *partition) {
	p.waiting--
	d.touchPartition(p)
}

// plainWaits reports whether a task of the partition "" waits in a queue.
func (d *dispatcher) plainWaits(q *Queue) bool {
	if x := d.indexOf(q); x != nil {
		return x.plain > 0
	}
	for _, c := range q.classes {
		if _, ok := c.plain.first(d); ok {
			return true
		}
	}
	return false
}

// served advances the tags after a grant. In a queue without fairness keys no tag moves.
func (d *dispatcher) served(q *Queue, p *partition) {
	switch {
	case p != nil:
		q.vtime = max(q.vtime, p.tag)
		p.tag += share / q.weight(p.Name)
		d.touchPartition(p)
		for _, l := range p.lanes {
			if l.ready {
				l.out()
				l.in(l.head)
			}
		}
	case len(q.parts) > 0:
		q.vtime = max(q.vtime, q.tag)
		q.tag += share / q.weight("")
	}
}

func (q *Queue) weight(partition string) uint64 {
	if w := q.Weights[partition]; w > 0 {
		return uint64(w)
	}
	return 1
}

// flushPartitions writes the changed partitions and deletes the idle ones. A queue without
// partitions restarts its virtual time at zero.
func (d *dispatcher) flushPartitions() {
	for _, p := range d.dirtyParts {
		p.dirty = false
		if p.waiting+p.leased > 0 {
			d.records.Set(record.KeyPartition(p.id), p.encode())
			continue
		}
		d.records.Del(record.KeyPartition(p.id))
		q := d.names.Queues[p.queue]
		delete(q.parts, p.Name)
		delete(d.parts, p.id)
		if len(q.parts) == 0 && q.vtime+q.tag > 0 {
			q.vtime, q.tag = 0, 0
			d.names.TouchQueue(q)
		}
	}
	d.dirtyParts = d.dirtyParts[:0]
}
