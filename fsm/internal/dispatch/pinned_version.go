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
	KindBits = 17 // of a lane's number: more than MaxNames
	kindMask = 1<<KindBits - 1

	// MaxPinnedVersions is how many versions jobs may be bound to at a time.
	MaxPinnedVersions = 10_000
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

func DecodePinnedVersion(id uint32, v []byte) *PinnedVersion {
	d := record.NewDecoder("version of tasks", v)
	b := &PinnedVersion{ID: id, Namespace: d.Str(), Name: d.Str(), Jobs: d.Uint()}
	d.End()
	return b
}

func keyPinnedVersion(id uint32) []byte {
	return record.BigEndian.AppendUint32(record.NewKey(record.TagBound), id)
}

// kindOfLane is the kind of the tasks of a lane.
func (n *Registry) kindOfLane(lane uint32) *Kind { return n.Kinds[lane&kindMask] }

// offersLane reports whether a session may get tasks of a lane.
func (s *Session) offersLane(lane uint32) bool {
	v := lane >> KindBits
	return (v == 0 || v == s.pinID) && s.kindIDs[lane&kindMask]
}

func (n *Registry) addPin(b *PinnedVersion) {
	if grow := int(b.ID) + 1 - len(n.pins); grow > 0 {
		n.pins = append(n.pins, make([]*PinnedVersion, grow)...)
	}
	n.pins[b.ID] = b
	n.pinIDs[[2]string{b.Namespace, b.Name}] = b.ID
}

func (n *Registry) touchPin(b *PinnedVersion) {
	if !b.dirty {
		b.dirty = true
		n.dirtyPins = append(n.dirtyPins, b)
	}
}

// flushPins writes the changed ones. A number may have gone and been given again meanwhile.
func (n *Registry) flushPins(t recordWriter) {
	for _, b := range n.dirtyPins {
		b.dirty = false
		if now := n.pins[b.ID]; now != nil {
			t.Set(keyPinnedVersion(b.ID), now.encode())
		} else {
			t.Del(keyPinnedVersion(b.ID))
		}
	}
	n.dirtyPins = n.dirtyPins[:0]
}

// PinID returns the ID of a version that unfinished jobs are pinned to, or 0 if none are.
func (n *Registry) PinID(namespace, version string) uint32 {
	return n.pinIDs[[2]string{namespace, version}]
}

// PinCount returns the number of versions that unfinished jobs are pinned to.
func (n *Registry) PinCount() int { return len(n.pinIDs) }

// AddPin gives a version that has no ID the lowest free one, and returns it. The caller counts the
// first job with Pin.
func (d *Dispatcher) AddPin(namespace, version string) uint32 {
	n := d.names
	b := &PinnedVersion{ID: uint32(len(n.pins)), Namespace: namespace, Name: version}
	if free := slices.Index(n.pins[1:], nil); free >= 0 {
		b.ID = uint32(free) + 1
	}
	n.addPin(b)
	d.epoch++
	d.work.Visits += len(d.sessions)
	for _, s := range d.sessions { // Order-independent: updates each session alone.
		if s.Namespace == namespace && s.Version == version {
			s.pinID = b.ID
		}
	}
	return b.ID
}

// Pin counts one more job that is pinned to the version with an ID.
func (d *Dispatcher) Pin(id uint32) {
	b := d.names.pins[id]
	b.Jobs++
	d.names.touchPin(b)
}

// Unpin counts one job less. The last one frees the ID.
func (d *Dispatcher) Unpin(id uint32) {
	n := d.names
	b := n.pins[id]
	n.touchPin(b)
	b.Jobs--
	if b.Jobs > 0 {
		return
	}
	n.pins[id] = nil
	delete(n.pinIDs, [2]string{b.Namespace, b.Name})
	d.work.Visits += len(d.sessions)
	for _, s := range d.sessions { // Order-independent: updates each session alone.
		if s.pinID == id {
			s.pinID = 0
		}
	}
}
