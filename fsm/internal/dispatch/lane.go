package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/btree"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

const (
	// laneWindow is how many of a lane's tasks are read into memory at a time.
	laneWindow = 256
	// laneWindowSmall replaces laneWindow for keyed lanes, of which there can be a million.
	laneWindowSmall = 8
)

// class groups the lanes of one task kind, pinned version and priority in a queue: the plain lane
// for tasks without a fairness key, and one keyed lane for each key.
//
// A grant must not visit a million lanes, so the keyed lanes that wait only for a slot are in two
// trees. byTag orders them by their partition's tag, which is the order of service. byHead orders
// them by their first task, because the oldest task determines the aging of the class. A throttled
// lane is in neither tree (see park).
type class struct {
	queue, kind uint32
	priority    uint8
	plain       *Lane
	keyed       map[uint64]*Lane // by partition ID; nil until there is one
	byTag       btree.Set[*Lane]
	byHead      btree.Set[*Lane]
	suspects    uint64        // with laneTrial: the number of its tasks
	indexed     *indexedClass // nil unless its queue has a classIndex
}

type classKey struct {
	kind uint32
	prio uint8
}

// Lane holds the runnable tasks of one class and fairness key, oldest first. Queues are split by
// kind so that a task which no worker offers never blocks others.
type Lane struct {
	*class
	part   *Partition // nil for the plain lane
	window *headcache.Window
	kept   *headcache.Window // those of its tasks that have kept a place, by place; nil until there is one

	// A keyed lane is in its class's trees while it has a task and is not parked. head and tag are
	// its sort keys there.

	inTrees bool
	head    headcache.Item
	tag     uint64
	parked  *wakeup
}

// LanePosition identifies a lane, and the position of a task or group in it. Kind is a lane kind
// (see KindBits), and Part is a partition ID. Kept is the place that the task has inherited, if
// any.
type LanePosition struct {
	Queue, Kind uint32
	Part        uint64
	Priority    uint8
	Seq         uint64
	Kept        KeptPlace
}

// Key returns the key of the runnable entry for a shard at this position.
func (p LanePosition) Key(shard uint64) []byte {
	return record.KeyRunnable(p.Queue, p.Kind, p.Part, p.Priority, p.Seq, shard)
}

// Partition returns the lane's partition, which is nil for tasks without a fairness key.
func (l *Lane) Partition() *Partition { return l.part }

// Place returns the position of a sequence number in this lane. The result has no inherited place.
func (l *Lane) Place(seq uint64) LanePosition {
	return LanePosition{Queue: l.queue, Kind: l.kind, Part: l.part.StoredID(), Priority: l.priority, Seq: seq}
}

// ensureClass returns the class of a kind and a priority, which it creates if necessary.
func (d *Dispatcher) ensureClass(q *Queue, kind uint32, prio uint8) *class {
	i, ok := slices.BinarySearchFunc(q.classes, classKey{kind, prio}, func(c *class, k classKey) int {
		if c.kind != k.kind {
			return cmp.Compare(c.kind, k.kind)
		}
		return int(c.priority) - int(k.prio)
	})
	if ok {
		return q.classes[i]
	}
	c := &class{queue: q.ID, kind: kind, priority: prio}
	c.plain = &Lane{class: c, window: headcache.New(laneWindow)}
	q.classes = slices.Insert(q.classes, i, c)
	if q.index != nil {
		q.index.add(d, c)
	}
	k := d.names.kindOfLane(kind)
	if j, ok := slices.BinarySearch(k.queues, q.ID); !ok {
		k.queues = slices.Insert(k.queues, j, q.ID)
	}
	return c
}

// ensureLane returns the lane of a partition, which it creates if necessary.
func (c *class) ensureLane(p *Partition) *Lane {
	if p == nil {
		return c.plain
	}
	l := c.keyed[p.ID]
	if l != nil {
		return l
	}
	if c.keyed == nil {
		c.keyed = make(map[uint64]*Lane)
		c.byTag = btree.New(16, func(x, y *Lane) bool {
			if x.tag != y.tag {
				return x.tag < y.tag
			}
			return headcache.Compare(x.head, y.head) < 0
		})
		c.byHead = btree.New(16, func(x, y *Lane) bool { return headcache.Compare(x.head, y.head) < 0 })
	}
	l = &Lane{class: c, part: p, window: headcache.New(laneWindowSmall)}
	c.keyed[p.ID] = l
	p.lanes = append(p.lanes, l)
	return l
}

// first returns the head of the lane.
func (l *Lane) first(d *Dispatcher) (headcache.Item, bool) {
	return l.window.First(func(after headcache.Item, n int) []headcache.Item { return d.granter.ReadLane(l, after, n) })
}

// PrepareEnqueue returns the lane for a task that becomes runnable, and counts the task for
// fairness. The caller then stores the task's key, and calls Enqueue. The key must not be stored
// earlier, because this may read lanes.
func (d *Dispatcher) PrepareEnqueue(q *Queue, kind uint32, prio uint8, p *Partition) *Lane {
	l := d.ensureClass(q, kind, prio).ensureLane(p)
	d.addWaiting(q, p)
	return l
}

// Enqueue adds a task whose key was stored to its lane.
func (d *Dispatcher) Enqueue(l *Lane, seq uint64, ref record.TaskRef) {
	l.window.Push(headcache.Item{Major: uint64(l.priority), Minor: seq, Ref: ref})
	l.touch()
	if l.part != nil {
		d.reposition(l)
	}
	if l.kind&laneTrial != 0 {
		l.suspects++
		d.markForTrials(l.queue)
	}
}

// Dequeue takes a task whose key was deleted out of its lane.
func (d *Dispatcher) Dequeue(at LanePosition, ref record.TaskRef) {
	if l := d.removeFromWindow(at, ref); l.part != nil {
		d.removeWaiting(l.part)
		d.reposition(l)
	}
}

// DequeueDamaged is Dequeue for a task of a damaged job. It also counts the task out of its queue,
// and lets no counter wrap.
func (d *Dispatcher) DequeueDamaged(at LanePosition, ref record.TaskRef) {
	if l := d.removeFromWindow(at, ref); l.part != nil {
		if l.part.Waiting > 0 {
			d.removeWaiting(l.part)
		}
		d.reposition(l)
	}
	q := d.names.Queues[at.Queue]
	if ref.Shard != meta.GroupShard && q.Pending > 0 {
		q.Pending--
	}
	d.names.TouchQueue(q)
}

func (d *Dispatcher) removeFromWindow(at LanePosition, ref record.TaskRef) *Lane {
	l := d.ensureClass(d.names.Queues[at.Queue], at.Kind, at.Priority).ensureLane(d.partitions[at.Part])
	l.window.Remove(headcache.Item{Major: uint64(at.Priority), Minor: at.Seq, Ref: ref})
	l.touch()
	if at.IsKept() {
		d.removeKept(l, at.keptItem(ref))
	}
	l.suspects -= min(l.suspects, 1)
	return l
}

// CountForPrefetch counts a task or group that enters (delta 1) or leaves (-1) a lane of a queue.
// noPrefetch means that it must start when it is granted. When a task that prevented prefetching
// leaves, the queue is marked, because the others may be prefetched again.
func (d *Dispatcher) CountForPrefetch(q *Queue, kind uint32, noPrefetch bool, delta int64) {
	if noPrefetch {
		q.noPrefetchTasks = uint64(int64(q.noPrefetchTasks) + delta)
		d.names.TouchQueue(q)
	}
	if delta < 0 && ((noPrefetch && q.noPrefetchTasks == 0) || len(d.names.kindOfLane(kind).limits) > 0) {
		d.Look(q)
	}
}

// NoPrefetchCount returns the number of runnable tasks and groups that must not be prefetched.
func (q *Queue) NoPrefetchCount() uint64 { return q.noPrefetchTasks }

// reposition updates a keyed lane in the trees after its head or its tag has changed, or deletes
// the lane if it is empty.
func (d *Dispatcher) reposition(l *Lane) {
	head, ok := l.first(d)
	if !ok {
		l.removeFromTrees()
		d.unpark(l)
		delete(l.keyed, l.part.ID)
		l.part.lanes = slices.DeleteFunc(l.part.lanes, func(x *Lane) bool { return x == l })
		return
	}
	if l.parked == nil && !(l.inTrees && l.head == head && l.tag == l.part.Tag) {
		l.removeFromTrees()
		l.addToTrees(head)
	}
}

func (l *Lane) addToTrees(head headcache.Item) {
	l.inTrees, l.head, l.tag = true, head, l.part.Tag
	l.byTag.ReplaceOrInsert(l)
	l.byHead.ReplaceOrInsert(l)
	l.touch()
}

func (l *Lane) removeFromTrees() {
	if l.inTrees {
		l.byTag.Delete(l)
		l.byHead.Delete(l)
		l.inTrees = false
		l.touch()
	}
}
