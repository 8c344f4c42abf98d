package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// A worker may say which version of its tasks it runs, and a job may be bound to one: then no other worker gets its tasks. They wait in
// lanes of their own, whose number is that of the kind with that of the version above it.
//
// The naive way, a kind for each task of each version, fills the table of names, which only grows, with every release that people make. So a
// version has a number only while unfinished jobs are bound to it.

const (
	KindBits = 17 // of a lane's number: more than NamesMax
	kindMask = 1<<KindBits - 1

	// BoundsMax is how many versions jobs may be bound to at a time.
	BoundsMax = 10_000
)

// PinnedVersion is a version of tasks that unfinished jobs are bound to.
type PinnedVersion struct {
	ID        uint32
	Namespace string
	Name      string
	Jobs      uint64
	dirty     bool
}

func (b *PinnedVersion) encode() []byte {
	e := record.NewEncoder(16 + len(b.Namespace) + len(b.Name))
	e.Str(b.Namespace)
	e.Str(b.Name)
	e.Uint(b.Jobs)
	return e
}

func DecodeBound(id uint32, v []byte) *PinnedVersion {
	d := record.NewDecoder("version of tasks", v)
	b := &PinnedVersion{ID: id, Namespace: d.Str(), Name: d.Str(), Jobs: d.Uint()}
	d.End()
	return b
}

func keyBound(id uint32) []byte {
	return record.BigEndian.AppendUint32(record.NewKey(record.TagBound), id)
}

// KindAt is the kind of the tasks of a lane.
func (n *Names) KindAt(lane uint32) *Kind { return n.Kinds[lane&kindMask] }

// Offers reports whether a session may get tasks of a lane.
func (s *Session) Offers(lane uint32) bool {
	v := lane >> KindBits
	return (v == 0 || v == s.Bound) && s.KindID[lane&kindMask]
}

func (n *Names) AddBound(b *PinnedVersion) {
	if grow := int(b.ID) + 1 - len(n.Bounds); grow > 0 {
		n.Bounds = append(n.Bounds, make([]*PinnedVersion, grow)...)
	}
	n.Bounds[b.ID] = b
	n.BoundIDs[[2]string{b.Namespace, b.Name}] = b.ID
}

func (n *Names) TouchBound(b *PinnedVersion) {
	if !b.dirty {
		b.dirty = true
		n.dirtyBound = append(n.dirtyBound, b)
	}
}

// flushBounds writes the changed ones. A number may have gone and been given again meanwhile.
func (n *Names) flushBounds(t recordWriter) {
	for _, b := range n.dirtyBound {
		b.dirty = false
		if now := n.Bounds[b.ID]; now != nil {
			t.Set(keyBound(b.ID), now.encode())
		} else {
			t.Del(keyBound(b.ID))
		}
	}
	n.dirtyBound = n.dirtyBound[:0]
}

// PinID returns the ID of a version that unfinished jobs are pinned to, or 0 if none are.
func (n *Names) PinID(namespace, version string) uint32 {
	return n.BoundIDs[[2]string{namespace, version}]
}

// PinCount returns the number of versions that unfinished jobs are pinned to.
func (n *Names) PinCount() int { return len(n.BoundIDs) }

// AddPin gives a version that has no ID the lowest free one, and returns it. The caller counts the
// first job with Pin.
func (d *Dispatcher) AddPin(namespace, version string) uint32 {
	n := d.names
	b := &PinnedVersion{ID: uint32(len(n.Bounds)), Namespace: namespace, Name: version}
	if free := slices.Index(n.Bounds[1:], nil); free >= 0 {
		b.ID = uint32(free) + 1
	}
	n.AddBound(b)
	d.Epoch++
	d.work.Visits += len(d.Sessions)
	for _, s := range d.Sessions { // Order-independent: updates each session alone.
		if s.Namespace == namespace && s.Version == version {
			s.Bound = b.ID
		}
	}
	return b.ID
}

// Pin counts one more job that is pinned to the version with an ID.
func (d *Dispatcher) Pin(id uint32) {
	b := d.names.Bounds[id]
	b.Jobs++
	d.names.TouchBound(b)
}

// Unpin counts one job less. The last one frees the ID.
func (d *Dispatcher) Unpin(id uint32) {
	n := d.names
	b := n.Bounds[id]
	n.TouchBound(b)
	b.Jobs--
	if b.Jobs > 0 {
		return
	}
	n.Bounds[id] = nil
	delete(n.BoundIDs, [2]string{b.Namespace, b.Name})
	d.work.Visits += len(d.Sessions)
	for _, s := range d.Sessions { // Order-independent: updates each session alone.
		if s.Bound == id {
			s.Bound = 0
		}
	}
}
