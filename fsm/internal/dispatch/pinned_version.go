package dispatch

import (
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
