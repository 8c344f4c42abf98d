// Package headcache keeps the head of a stored, ordered key range in memory, so that queues and
// timers can be consumed quickly in bounded memory.
//
// A Window only mirrors the store: its owner writes and deletes the keys, and reports each change
// with Push or Remove. The package imports no other package of the kernel.
package headcache

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Window holds the first items of a key range in memory, in key order: the runnable tasks of a
// lane, or the timers. The store has all of them.
//
// Reading a queue from its start in the LSM tree steps over the tombstones of everything consumed
// so far, and reaches only 28,000 tasks a second. Holding the whole queue in memory needs memory in
// proportion to the backlog. A Window reads Max items at a time, starting after the last key that
// it has seen, so no iterator steps over consumed keys. That reaches a million tasks a second in
// constant memory (docs/decisions/queue-storage.md). An item that is inserted before
// that key, such as the requeued task of a lost worker, goes directly into memory. When the window
// grows beyond 2*Max items, it is trimmed to Max.
//
// Invariant: every stored item up to and including Last is in Items. If HasMore is false, every
// stored item is.
type Window struct {
	Items   Items
	HasMore bool
	Last    Item
	Max     int
}

// Item is a key of the range, with the task that it refers to. In a lane, Major is the priority and
// Minor the sequence number. For a timer, Major is the due time and Minor the timer kind.
type Item struct {
	Major, Minor uint64
	Ref          record.TaskRef
}

// Compare orders items as their keys are ordered.
func Compare(x, y Item) int {
	switch {
	case x.Major != y.Major:
		return cmp.Compare(x.Major, y.Major)
	case x.Minor != y.Minor:
		return cmp.Compare(x.Minor, y.Minor)
	}
	return x.Ref.Compare(y.Ref)
}

func Less(x, y Item) bool { return Compare(x, y) < 0 }

// New returns a window over an empty key range. It reads size items at a time.
func New(size int) *Window { return &Window{Max: size} }

// Push adds an item that the caller has written to the store. An item beyond the window is left for
// a later read.
func (w *Window) Push(i Item) {
	if w.HasMore && Compare(i, w.Last) > 0 {
		return
	}
	w.Items.Insert(i)
	if w.Items.Len() > 2*w.Max {
		w.Items.truncate(w.Max)
		w.HasMore, w.Last = true, w.Items.max()
	}
}

// Remove removes an item that the caller has deleted from the store.
func (w *Window) Remove(i Item) { w.Items.Delete(i) }

// First returns the first item, and refills the window if it is empty. load must return up to n
// stored items that follow after, in order.
func (w *Window) First(load func(after Item, n int) []Item) (Item, bool) {
	if w.Items.Len() == 0 && w.HasMore {
		w.fill(load(w.Last, w.Max))
	}
	return w.Items.Min()
}

// fill adds the items of one read. Fewer than Max items mean that the range has no more.
func (w *Window) fill(items []Item) {
	for _, i := range items {
		w.Items.Insert(i)
	}
	w.HasMore = len(items) >= w.Max
	if w.HasMore {
		w.Last = items[len(items)-1]
	}
}

// NewUnread returns a window over a key range that may already have stored items.
func NewUnread(size int) *Window {
	w := New(size)
	w.HasMore = true
	return w
}
