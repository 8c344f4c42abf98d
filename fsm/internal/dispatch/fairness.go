package dispatch

import "github.com/fanfold/fanfold/fsm/internal/record"

// MaxPartitions limits the fairness keys that have a waiting or leased task or a limiter, since all
// are in memory. At the limit, submissions that need another are rejected; existing jobs still get
// theirs.
var MaxPartitions = 1_000_000 // a variable for tests

// Partition is the state of one fairness key of a queue. It exists while the key has waiting or
// leased tasks. Its ID is a sequence number, and is never reused.
//
// The algorithm is start-time fair queueing. A partition that begins to wait gets at least the
// queue's virtual time as its tag. The lowest tag is served next. A grant advances the virtual time
// to that tag, and the tag by an amount inversely proportional to the partition's weight.
type Partition struct {
	ID      uint64
	Queue   uint32
	Name    string
	Waiting uint64 // its entries in lanes; a group counts as one
	Leased  uint64
	Tag     uint64
	dirty   bool

	lanes []*Lane // its non-empty lanes; not stored
}

// strideUnit is how far a grant moves the tag of a partition of weight 1.
const strideUnit = 1 << 20

func (p *Partition) Encode() []byte {
	e := record.NewEncoder(40 + len(p.Name))
	e.Uint(uint64(p.Queue))
	e.Str(p.Name)
	e.Uint(p.Waiting)
	e.Uint(p.Leased)
	e.Uint(p.Tag)
	return e
}

func DecodePartition(id uint64, b []byte) *Partition {
	d := record.NewDecoder("partition", b)
	p := &Partition{ID: id, Queue: d.U32(), Name: d.Str(), Waiting: d.Uint(), Leased: d.Uint(), Tag: d.Uint()}
	d.End()
	return p
}

// StoredID returns the ID that records use for the partition. It is 0 for nil, which stands for the
// empty fairness key.
func (p *Partition) StoredID() uint64 {
	if p == nil {
		return 0
	}
	return p.ID
}

// PartitionByID returns a partition that has tasks, or nil. It returns nil for ID 0, the empty key.
func (d *Dispatcher) PartitionByID(id uint64) *Partition { return d.partitions[id] }

func (d *Dispatcher) partitionName(id uint64) string {
	if p := d.partitions[id]; p != nil {
		return p.Name
	}
	return ""
}

// TrackedPartitions returns what counts toward MaxPartitions: the partitions that have tasks, and
// the limiters and pauses that have yet to expire.
func (d *Dispatcher) TrackedPartitions() int { return len(d.partitions) + d.Expiries.Len() }

// EnsurePartition returns a queue's partition, which it creates if necessary. It returns nil for
// the empty key.
func (d *Dispatcher) EnsurePartition(q *Queue, name string) *Partition {
	if name == "" {
		return nil
	}
	if p := q.partitions[name]; p != nil {
		return p
	}
	p := &Partition{ID: d.state.AdvanceSeq(), Queue: q.ID, Name: name}
	d.addPartition(p)
	d.touchPartition(p)
	return p
}

func (d *Dispatcher) addPartition(p *Partition) {
	q := d.names.Queues[p.Queue]
	if q.partitions == nil {
		q.partitions = make(map[string]*Partition)
	}
	q.partitions[p.Name] = p
	d.partitions[p.ID] = p
}

// touchPartition marks a partition as dirty, so that it is written or deleted at the end of the
// entry.
func (d *Dispatcher) touchPartition(p *Partition) {
	if !p.dirty {
		p.dirty = true
		d.dirtyPartitions = append(d.dirtyPartitions, p)
	}
}

// addWaiting counts one more waiting task. A partition gets no credit for the time in which it was
// idle.
func (d *Dispatcher) addWaiting(q *Queue, p *Partition) {
	if p == nil {
		if len(q.partitions) > 0 && q.Tag < q.VirtualTime && !d.hasPlainTask(q) {
			q.Tag = q.VirtualTime
			d.names.TouchQueue(q)
		}
		return
	}
	if p.Waiting == 0 {
		p.Tag = max(p.Tag, q.VirtualTime)
	}
	p.Waiting++
	d.touchPartition(p)
}

func (d *Dispatcher) removeWaiting(p *Partition) {
	p.Waiting--
	d.touchPartition(p)
}

// hasPlainTask reports whether a task without a fairness key is waiting in a queue.
func (d *Dispatcher) hasPlainTask(q *Queue) bool {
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

// advanceTags advances the tags after a grant. In a queue without fairness keys no tag moves.
func (d *Dispatcher) advanceTags(q *Queue, p *Partition) {
	switch {
	case p != nil:
		q.VirtualTime = max(q.VirtualTime, p.Tag)
		p.Tag += strideUnit / q.weight(p.Name)
		d.touchPartition(p)
		for _, l := range p.lanes {
			if l.inTrees {
				l.removeFromTrees()
				l.addToTrees(l.head)
			}
		}
	case len(q.partitions) > 0:
		q.VirtualTime = max(q.VirtualTime, q.Tag)
		q.Tag += strideUnit / q.weight("")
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
func (d *Dispatcher) flushPartitions() {
	for _, p := range d.dirtyPartitions {
		p.dirty = false
		if p.Waiting+p.Leased > 0 {
			d.records.Set(record.KeyPartition(p.ID), p.Encode())
			continue
		}
		d.records.Del(record.KeyPartition(p.ID))
		q := d.names.Queues[p.Queue]
		delete(q.partitions, p.Name)
		delete(d.partitions, p.ID)
		if len(q.partitions) == 0 && q.VirtualTime+q.Tag > 0 {
			q.VirtualTime, q.Tag = 0, 0
			d.names.TouchQueue(q)
		}
	}
	d.dirtyPartitions = d.dirtyPartitions[:0]
}
