package store

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// groupBytes is the length of the prefix that the keys of a group share: a tag and an ID.
const groupBytes = 17

// groupFilter is a Bloom filter, with one hash function, of the groups that have a key in a buffer.
// Most scans stay within a group that has none, and need not search or sort the buffer.
type groupFilter [1 << 10]uint64

func groupBit(key []byte) (word, bit uint64) {
	id := record.BigEndian.Uint64(key[1:]) ^ record.BigEndian.Uint64(key[9:])
	hash := (id + uint64(key[0])) * 0x9e3779b97f4a7c15 >> 48
	return hash / 64, 1 << (hash % 64)
}

func (f *groupFilter) add(key []byte) {
	if len(key) >= groupBytes {
		word, bit := groupBit(key)
		f[word] |= bit
	}
}

// excludes reports whether it is certain that no key in [low, high) was added.
func (f *groupFilter) excludes(low, high []byte) bool {
	if len(low) < groupBytes {
		return false
	}
	if word, bit := groupBit(low); f[word]&bit != 0 {
		return false
	}
	group := low[:groupBytes]
	return bytes.HasPrefix(high, group) || bytes.Equal(high, record.PrefixEnd(group))
}
