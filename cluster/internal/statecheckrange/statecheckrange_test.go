package statecheckrange

import (
	"encoding/binary"
	"slices"
	"testing"
)

const rangeKeys = 10

// state is a sorted list of keys that counts how often each was checked.
type state struct {
	Cursors
	keys    []string
	checked map[string]int
}

func newState(sizes map[byte]int) *state {
	s := &state{checked: map[string]int{}}
	for kind, n := range sizes {
		s.add(kind, n)
	}
	return s
}

func (s *state) add(kind byte, n int) {
	for range n {
		s.keys = append(s.keys, string(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(s.keys)))))
	}
	slices.Sort(s.keys)
}

func (s *state) check() {
	first, _ := slices.BinarySearch(s.keys, string(s.From()))
	end := min(first+rangeKeys, len(s.keys))
	for _, key := range s.keys[first:end] {
		s.checked[key]++
	}
	if end == len(s.keys) {
		s.Advance(nil)
	} else {
		s.Advance([]byte(s.keys[end]))
	}
}

func TestCursors_CheckEveryKeyRepeatedly(t *testing.T) {
	s := newState(map[byte]int{0x01: 1, 0x10: 95, 0x11: 200, 0x12: 3, 0x15: 40, 0x35: 2, 0xff: 31})
	for range 102 {
		s.check()
	}
	for _, key := range s.keys {
		if s.checked[key] < 2 {
			t.Fatalf("key %x was checked %d times", key, s.checked[key])
		}
	}
}

func TestCursors_ReachEveryKindAtAnyRateOfWrites(t *testing.T) {
	s := newState(map[byte]int{0x01: 1, 0x12: 1, 0x26: 1, 0x35: 1})
	small := slices.Clone(s.keys)
	for round := range 3 {
		clear(s.checked)
		for range 24 {
			for _, kind := range []byte{0x10, 0x11, 0x15} {
				s.add(kind, 5*rangeKeys)
			}
			s.check()
		}
		for _, key := range small {
			if s.checked[key] == 0 {
				t.Errorf("round %d did not check key %x", round, key)
			}
		}
	}
}

func TestCursors_CoverALargeKindBehindAGrowingOne(t *testing.T) {
	s := newState(map[byte]int{0x15: 45})
	behind := slices.Clone(s.keys)
	for range 100 {
		s.add(0x10, 2*rangeKeys)
		s.check()
	}
	for _, key := range behind {
		if s.checked[key] == 0 {
			t.Fatalf("key %x was not checked", key)
		}
	}
}
