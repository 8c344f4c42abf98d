package window

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/internal/ordered"
	"github.com/fanfold/fanfold/fsm/record"
)

// Window holds the first items of a key range in memory, in key order: a lane's runnable tasks, or
// the timers. Pebble has all of them.
//
// The naive way, reading the queue from its start in the LSM, walks over the tombstones of all that
// was consumed: 28 thousand tasks a second. The other naive way, holding the whole queue in memory,
// needs memory in proportion to the backlog. The window holds at most Max items and, when it
// runs dry, reads on from the last key that it knew, so no iterator ever walks over consumed keys: a
// million tasks a second at constant memory (docs/decisions/0007-lanes-with-a-window.md). An item that comes
// back behind that key (a lost worker's task keeps its place) goes into memory: such items are
// bounded by the leases.
//
// Invariant: every stored item at or before last is in the tree, and when more is false, every
// stored item is.
type Window struct {
	Tree    ordered.Set[Item]
	HasMore bool
	Last    Item
	Max     int
}

// Item is a key of the range, and the task it stands for. For a lane a is the priority and b the
// sequence number; for the timers a is the due time and b the duty.
type Item struct {
	Major, Minor uint64
	Ref          record.TaskRef
}

// Compare orders items as their keys are ordered.
func Compare(x, y Item) int {
	if c := cmp.Or(cmp.Compare(x.Major, y.Major), cmp.Compare(x.Minor, y.Minor)); c != 0 {
		return c
	}
	return x.Ref.Compare(y.Ref)
}

func Less(x, y Item) bool { return Compare(x, y) < 0 }

func New(size int) *Window {
	return &Window{Tree: ordered.New(16, Less), Max: size}
}

// Push adds an item that has been stored.
func (w *Window) Push(i Item) {
	if w.HasMore && Compare(i, w.Last) > 0 {
		return
	}
	w.Tree.ReplaceOrInsert(i)
	if w.Tree.Len() <= 2*w.Max {
		return
	}
	for w.Tree.Len() > w.Max {
		w.Tree.DeleteMax()
	}
	w.HasMore = true
	w.Last, _ = w.Tree.Max()
}

// Remove takes out an item that is stored no more.
func (w *Window) Remove(i Item) { w.Tree.Delete(i) }

// First returns the first item. load reads up to n stored items after the given one, in order.
func (w *Window) First(load func(after Item, n int) []Item) (Item, bool) {
	if w.Tree.Len() == 0 && w.HasMore {
		w.fill(load(w.Last, w.Max))
	}
	return w.Tree.Min()
}

// fill takes what load returned.
func (w *Window) fill(items []Item) {
	for _, i := range items {
		w.Tree.ReplaceOrInsert(i)
	}
	w.HasMore = len(items) >= w.Max
	if w.HasMore {
		w.Last = items[len(items)-1]
	}
}

// NewUnread returns a window over a key range that may have stored items already.
func NewUnread(size int) *Window {
	w := New(size)
	w.HasMore = true
	return w
}
