package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/btree"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
)

// IndexThreshold is the number of classes above which a queue gets a classIndex. Below it, visiting
// every class is faster than keeping them sorted.
var IndexThreshold = 16 // a variable for tests

// classIndex sorts the classes of a queue by their first tasks, so that a dispatch among thousands
// of task types visits only a few. It only nominates candidates: choosePlain and chooseFair apply
// the same rule to them as they would to all classes.
//
// A dispatch still visits the classes ahead of its choice whose workers are all busy, or whose own
// limit is full. Classes that no worker offers are set aside until a worker connects.
type classIndex struct {
	trees     [dag.MaxPriority + 1][orderCount]btree.Set[classEntry] // nil until needed
	changed   []*class                                               // classes whose entries are out of date
	unoffered []*class
	plain     int      // number of classes with a task in their plain lane
	limited   []*class // classes whose kind has a limit
	epoch     uint64   // Dispatcher.epoch when unoffered and limited were reset

	candidates []*class
}

// The orders in which choosePlain and chooseFair look for the minimum within one priority.
const (
	plainByHead = iota
	keyedByHead
	keyedByTag
	orderCount
)

// classEntry is the first lane of a class in one order.
type classEntry struct {
	tag  uint64
	head headcache.Item
	c    *class // nil: the class has no such lane
}

func (x classEntry) less(y classEntry) bool {
	// A task that moves to another class is in both until the index is brought up to date.
	return cmp.Or(cmp.Compare(x.tag, y.tag), headcache.Compare(x.head, y.head), cmp.Compare(x.c.kind, y.c.kind)) < 0
}

// indexedClass is the state of one class in a classIndex.
type indexedClass struct {
	index     *classIndex
	entries   [orderCount]classEntry
	changed   bool
	unoffered bool   // no worker offers it, so its entries are not in the trees
	offered   uint64 // 1 + the epoch in which a worker was last found to offer it
}

// touch marks the class's index entries as out of date.
func (c *class) touch() {
	if x := c.indexed; x != nil && !x.changed {
		x.changed = true
		x.index.changed = append(x.index.changed, c)
	}
}

func (x *classIndex) add(d *Dispatcher, c *class) {
	c.indexed = &indexedClass{index: x}
	c.touch()
	if len(d.names.kindOfLane(c.kind).limits) > 0 {
		x.limited = append(x.limited, c)
	}
}

// indexOf returns the up-to-date index of a queue, or nil if the queue has few classes.
func (d *Dispatcher) indexOf(q *Queue) *classIndex {
	if len(q.classes) <= IndexThreshold {
		return nil
	}
	x := q.index
	if x == nil {
		x = &classIndex{epoch: d.epoch}
		q.index = x
		for _, c := range q.classes {
			x.add(d, c)
		}
	}
	if x.epoch != d.epoch {
		x.reconsider(d, q)
	}
	d.work.Visits += len(x.changed)
	for _, c := range x.changed {
		x.update(d, c)
	}
	x.changed = x.changed[:0]
	return x
}

// reconsider restores the classes that were set aside and rebuilds limited, after the workers or
// the limits have changed.
func (x *classIndex) reconsider(d *Dispatcher, q *Queue) {
	for _, c := range x.unoffered {
		c.indexed.unoffered = false
		c.touch()
	}
	x.epoch, x.unoffered, x.limited = d.epoch, x.unoffered[:0], x.limited[:0]
	if d.crossQueueLimits == 0 {
		return
	}
	d.work.Visits += len(q.classes)
	for _, c := range q.classes {
		if len(d.names.kindOfLane(c.kind).limits) > 0 {
			x.limited = append(x.limited, c)
		}
	}
}

// update recomputes the index entries of a class.
func (x *classIndex) update(d *Dispatcher, c *class) {
	var entries [orderCount]classEntry
	if head, ok := c.plain.first(d); ok {
		entries[plainByHead] = classEntry{head: head, c: c}
		x.plain++
	}
	if c.indexed.entries[plainByHead].c != nil {
		x.plain--
	}
	if c.keyed != nil && c.byHead.Len() > 0 {
		oldest, _ := c.byHead.Min()
		next, _ := c.byTag.Min()
		entries[keyedByHead], entries[keyedByTag] = classEntry{head: oldest.head, c: c}, classEntry{next.tag, next.head, c}
	}
	for order, e := range entries {
		tree := &x.trees[c.priority][order]
		if old := c.indexed.entries[order]; old.c != nil && *tree != nil {
			(*tree).Delete(old)
		}
		if e.c != nil && !c.indexed.unoffered {
			if *tree == nil {
				*tree = btree.New(16, classEntry.less)
			}
			(*tree).ReplaceOrInsert(e)
		}
	}
	c.indexed.entries, c.indexed.changed = entries, false
}

// noKind is a kind without limits. With it, overallLimits and partitionLimits report only the
// queue's limits.
var noKind Kind

// candidates returns a set of classes that includes the one to serve next. The slice is reused.
func (d *Dispatcher) candidates(q *Queue, free []*SlotGroup, prefetch bool) []*class {
	x := d.indexOf(q)
	if x == nil {
		return q.classes
	}
	x.candidates = x.candidates[:0]
	if !slices.ContainsFunc(free, func(g *SlotGroup) bool { return g.accepts(prefetch) }) {
		return nil
	}
	for prio := range x.trees {
		for order, tree := range x.trees[prio] {
			// A full queue limit throttles every class, so none has to be visited.
			if tree == nil || tree.Len() == 0 || d.blockedBy(q, d.overallLimits(q, &noKind)) ||
				(order == plainByHead && d.blockedBy(q, d.partitionLimits(q, &noKind, ""))) {
				continue
			}
			var best classEntry
			tree.Ascend(func(e classEntry) bool {
				if best.c != nil && !e.less(best) {
					return false
				}
				d.work.Visits++
				if mostFree(free, e.c.kind, prefetch) == nil {
					x.setAsideUnlessOffered(q, e.c)
				} else if e, ok := d.firstUnthrottledEntry(q, e, order); ok && (best.c == nil || e.less(best)) {
					best = e
				}
				return best != e
			})
			if best.c != nil {
				x.candidates = append(x.candidates, best.c)
			}
		}
	}
	return x.candidates
}

// firstUnthrottledEntry returns the entry for the first lane of e's class that is not throttled, if
// there is one. The result never sorts before e, so e is a lower bound.
func (d *Dispatcher) firstUnthrottledEntry(q *Queue, e classEntry, order int) (classEntry, bool) {
	c := e.c
	k := d.names.kindOfLane(c.kind)
	switch {
	case order == plainByHead:
		return e, d.limitsAdmit(q, c.kind)
	case d.blockedBy(q, d.overallLimits(q, k)):
	case order == keyedByHead:
		if l := d.firstUnthrottled(q, k, c.byHead.Min); l != nil {
			return classEntry{head: l.head, c: c}, true
		}
	default:
		if l := d.firstUnthrottled(q, k, c.byTag.Min); l != nil {
			return classEntry{l.tag, l.head, c}, true
		}
	}
	return e, false
}

func (x *classIndex) setAsideUnlessOffered(q *Queue, c *class) {
	switch in := c.indexed; {
	case in.unoffered || in.offered == x.epoch+1:
	case slices.ContainsFunc(q.slotGroups, func(g *SlotGroup) bool { return g.Session.offersLane(c.kind) }):
		in.offered = x.epoch + 1
	default:
		in.unoffered = true
		x.unoffered = append(x.unoffered, c)
		c.touch()
	}
}
