package txn

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/lru"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// floorPrefixBytes is the longest prefix that can have a floor.
	floorPrefixBytes = 18
	// maxFloors is how many prefixes have a floor at a time.
	maxFloors = 1 << 16
)

// floors remember, for prefixes whose keys are consumed in order, a key below which the prefix has
// only tombstones. A scan from the start of such a prefix would step over every key that was
// deleted since the last compaction, which makes consuming it quadratic.
type floors struct {
	length   [256]uint8 // of the prefixes with this tag; 0: none has a floor
	byPrefix *lru.Cache[[floorPrefixBytes]byte, *floor]
}

type floor struct{ key []byte }

func floorKey(prefix []byte) (key [floorPrefixBytes]byte) {
	copy(key[:], prefix)
	return key
}

// lower keeps the floor at or below a key that is being written.
func (f *floors) lower(key []byte) {
	if n := int(f.length[key[0]]); len(key) >= n {
		if at := f.byPrefix.Get(floorKey(key[:n])); at != nil && bytes.Compare(key, at.key) < 0 {
			at.key = bytes.Clone(key)
		}
	}
}

// Head calls f for the first limit keys with a prefix, as Ascend does, and passes each tombstone
// before them only once. It is for keys that are written by Set. All prefixes with the same tag
// must have the same length, of at most 18 bytes.
func (t *Tx) Head(prefix []byte, limit int, f func(key, val []byte)) {
	floors, tag := &t.M.floors, prefix[0]
	if len(prefix) > floorPrefixBytes || floors.length[tag] != 0 && int(floors.length[tag]) != len(prefix) {
		panic("fsm: Head of a prefix with an unsuitable length")
	}
	if floors.byPrefix == nil {
		floors.byPrefix = lru.New[[floorPrefixBytes]byte, *floor](maxFloors)
	}
	floors.length[tag] = uint8(len(prefix))
	at := floors.byPrefix.Get(floorKey(prefix))
	if at == nil {
		at = &floor{bytes.Clone(prefix)}
		floors.byPrefix.Put(floorKey(prefix), at, 1)
	}
	low, end := at.key, record.PrefixEnd(prefix)
	at.key = end
	t.Ascend(low, end, limit, func(key, val []byte) {
		if bytes.Compare(key, at.key) < 0 {
			at.key = bytes.Clone(key)
		}
		f(key, val)
	})
}
