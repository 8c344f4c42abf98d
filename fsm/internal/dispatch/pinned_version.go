package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A worker may declare which version of its tasks it runs, and a job may be pinned to a version, so
// that only workers of that version get its tasks. Those tasks wait in separate lanes.
//
// A separate kind for each version of each task would add to the registry with every deployment,
// and kinds are never deleted. Instead, a version has an ID only while unfinished jobs are pinned
// to it.

const (
	// KindBits is the number of low bits of a lane kind that hold the kind ID; they are enough for
	// MaxNames. The bits above them hold the ID of the pinned version, and the top bit is
	// laneTrial.
	KindBits = 17
	kindMask = 1<<KindBits - 1

	// MaxPinnedVersions limits how many versions jobs may be pinned to at a time.
	MaxPinnedVersions = 10_000
)

// PinnedVersion is a worker version that unfinished jobs are pinned to.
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

// SplitLaneKind returns the parts of a lane kind: the task kind, the name of the pinned version or
// "", and whether the lane's tasks wait for a trial. r reads the stored state.
func SplitLaneKind(r interface{ Get(key []byte) []byte }, lane uint32) (kind uint32, version string, trial bool) {
	if id := (lane &^ laneTrial) >> KindBits; id != 0 {
		if b := r.Get(keyPinnedVersion(id)); b != nil {
			version = DecodePinnedVersion(id, b).Name
		}
	}
	return lane & kindMask, version, lane&laneTrial != 0
}

// kindOfLane returns the task kind of a lane kind.
func (n *Registry) kindOfLane(lane uint32) *Kind { return n.Kinds[lane&kindMask] }

// offersLane reports whether the session runs the task kind and the version of a lane kind.
func (s *Session) offersLane(lane uint32) bool {
	v := lane >> KindBits
	return (v == 0 || s.runsVersion(v)) && s.kindIDs[lane&kindMask]
}

// runsVersion reports whether id is that of the session's version.
func (s *Session) runsVersion(id uint32) bool {
	pins := s.names.pins
	return int(id) < len(pins) && pins[id] != nil && pins[id].Name == s.Version && pins[id].Namespace == s.Namespace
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

// flushPins writes the changed versions. It looks each up by ID, because the ID may have been freed
// and reused since it was marked.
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

// AddPin assigns the lowest free ID to a version that has none, and returns the ID. The caller
// counts the first job with Pin.
func (d *Dispatcher) AddPin(namespace, version string) uint32 {
	n := d.names
	b := &PinnedVersion{ID: uint32(len(n.pins)), Namespace: namespace, Name: version}
	if free := slices.Index(n.pins[1:], nil); free >= 0 {
		b.ID = uint32(free) + 1
	}
	n.addPin(b)
	d.epoch++
	return b.ID
}

// Pin counts one more job that is pinned to the version with the given ID.
func (d *Dispatcher) Pin(id uint32) {
	b := d.names.pins[id]
	b.Jobs++
	d.names.touchPin(b)
}

// Unpin is the inverse of Pin. Unpinning the last job frees the ID.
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
}
