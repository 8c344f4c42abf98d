package kernel

import (
	"cmp"
	"slices"

	"github.com/google/btree"

	"github.com/fanfold/fanfold/fsm/internal/ordered"
)

const (
	// laneWindow is the minimum number of a lane's tasks that a read brings into memory.
	laneWindow = 256
	// laneWindowSmall is the same for the lane of a fairness key, of which there can be a million.
	laneWindowSmall = 8
)

// class groups the lanes of one task kind, pinned version and priority in a queue: the plain lane
// for tasks without a fairness key, and one lane for each key.
//
// A grant must not visit a million lanes. So the keyed lanes that wait only for a slot are in two
// trees: by their partition's tag, which is the order of service, and by place, because the oldest
// task sets the urgency of the class. A throttled lane is in neither (park).
type class struct {
	queue, kind uint32
	prio        uint8
	plain       *lane
	parts       map[uint64]*lane // by partition; nil until there is one
	byTag       ordered.Set[*lane]
	byPlace     ordered.Set[*lane]
	indexed     *indexedClass // nil unless its queue has a classIndex
}

// lane is the runnable tasks of one class and fairness key, oldest first. Queues are split by kind
// so that a task which no worker offers never blocks others.
type lane struct {
	*class
	part *partition // nil: ""
	w    *window

	// A keyed lane is in the trees, under head and tag, while it has a task and is not parked.

	ready  bool
	head   item
	tag    uint64
	parked *wake
}

func (l *lane) partID() uint64 { return l.part.number() }

// class returns the class of a kind and a priority, which it creates if necessary.
func (d *dispatcher) class(q *Queue, kind uint32, prio uint8) *class {
	i, ok := slices.BinarySearchFunc(q.classes, prioKind{kind, prio}, func(c *class, k prioKind) int {
		if c.kind != k.kind {
			return cmp.Compare(c.kind, k.kind)
		}
		return int(c.prio) - int(k.prio)
	})
	if ok {
		return q.classes[i]
	}
	c := &class{queue: q.ID, kind: kind, prio: prio}
	c.plain = &lane{class: c, w: newWindow(laneWindow)}
	q.classes = slices.Insert(q.classes, i, c)
	if q.index != nil {
		q.index.add(d, c)
	}
	k := d.names.kindAt(kind)
	if j, ok := slices.BinarySearch(k.queues, q.ID); !ok {
		k.queues = slices.Insert(k.queues, j, q.ID)
	}
	return c
}

type prioKind struct {
	kind uint32
	prio uint8
}

// freeNodes is shared by the small trees: each would keep a list of its own.
var freeNodes = btree.NewFreeListG[item](1024)

// lane returns the lane of a partition, which it creates if necessary.
func (c *class) lane(p *partition) *lane {
	if p == nil {
		return c.plain
	}
	l := c.parts[p.id]
	if l != nil {
		return l
	}
	if c.parts == nil {
		c.parts = make(map[uint64]*lane)
		c.byTag = ordered.New(16, func(x, y *lane) bool {
			if x.tag != y.tag {
				return x.tag < y.tag
			}
			return compareItems(x.head, y.head) < 0
		})
		c.byPlace = ordered.New(16, func(x, y *lane) bool { return compareItems(x.head, y.head) < 0 })
	}
	w := &window{tree: btree.NewWithFreeListG(4, lessItem, freeNodes), max: laneWindowSmall}
	l = &lane{class: c, part: p, w: w}
	c.parts[p.id] = l
	p.lanes = append(p.lanes, l)
	return l
}

// first returns the head of the lane.
func (l *lane) first(d *dispatcher) (item, bool) {
	return l.w.first(func(after item, n int) []item { return d.jobs.readLane(l, after, n) })
}

// push adds a task whose key was stored to its lane.
func (d *dispatcher) push(q *Queue, l *lane, i item) {
	l.w.push(i)
	l.touch()
	if l.part != nil {
		d.settle(l)
	}
	if l.kind&laneTrial != 0 {
		d.noteTrials(q.ID)
	}
}

// remove takes a task whose key was deleted out of its lane.
func (d *dispatcher) remove(l *lane, i item) {
	l.w.remove(i)
	l.touch()
	if l.part != nil {
		d.waitsNoMore(l.part)
		d.settle(l)
	}
}

// settle repositions a keyed lane after its head or its tag has changed, or drops it if it is
// empty.
func (d *dispatcher) settle(l *lane) {
	head, ok := l.first(d)
	if !ok {
		l.out()
		d.unpark(l)
		delete(l.parts, l.part.id)
		l.part.lanes = slices.DeleteFunc(l.part.lanes, func(x *lane) bool { return x == l })
		return
	}
	if l.parked == nil && !(l.ready && l.head == head && l.tag == l.part.tag) {
		l.out()
		l.in(head)
	}
}

// in puts a lane into the trees of its class.
func (l *lane) in(head item) {
	l.ready, l.head, l.tag = true, head, l.part.tag
	l.byTag.ReplaceOrInsert(l)
	l.byPlace.ReplaceOrInsert(l)
	l.touch()
}

// out removes a lane from the trees of its class.
func (l *lane) out() {
	if l.ready {
		l.byTag.Delete(l)
		l.byPlace.Delete(l)
		l.ready = false
		l.touch()
	}
}
