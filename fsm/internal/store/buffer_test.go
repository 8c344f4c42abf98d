package store

import (
	"maps"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func TestBuffer_MatchesAMap(t *testing.T) {
	s, err := Open(vfs.NewMem(), "state", Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	stored := map[string]string{}
	testrun.CheckN(t, 20, func(t *rapid.T) {
		var b Buffer
		want, buffered := maps.Clone(stored), map[string]bool{}
		key := func() []byte {
			return []byte{rapid.ByteRange(1, 3).Draw(t, "tag"), rapid.ByteRange(0, 9).Draw(t, "key")}
		}
		for i := range rapid.IntRange(1, 3*maxLinearScans).Draw(t, "writes") {
			k := key()
			switch action := rapid.IntRange(0, 20).Draw(t, "action"); {
			case action == 0:
				b.DeletePrefix(k[:1])
				maps.DeleteFunc(want, func(other, _ string) bool { return other[0] == k[0] })
			case action < 7:
				b.Delete(k)
				delete(want, string(k))
			default:
				_, exists := stored[string(k)]
				b.Set(k, []byte{byte(i)}, !exists)
				want[string(k)], buffered[string(k)] = string([]byte{byte(i)}), true
			}
			low, high, limit := key(), key(), rapid.IntRange(0, 3).Draw(t, "limit")
			var inRange, got []string
			for _, k := range slices.Sorted(maps.Keys(want)) {
				if buffered[k] && k >= string(low) && k < string(high) {
					inRange = append(inRange, k)
				}
			}
			changes, _ := b.Between(low, high, limit)
			for _, c := range changes {
				got = append(got, c.Key)
			}
			if limit > 0 && len(got) >= limit && len(got) < len(inRange) {
				inRange = inRange[:len(got)]
			}
			if !slices.Equal(got, inRange) {
				t.Fatalf("Between(%x, %x, %d) = %x, want %x", low, high, limit, got, inRange)
			}
		}
		if err := s.Commit(&b); err != nil {
			t.Fatal(err)
		}
		stored = map[string]string{}
		s.WriterReader().Scan(nil, nil, func(k, v []byte) bool {
			stored[string(k)] = string(v)
			return true
		})
		if diff := cmp.Diff(want, stored); diff != "" {
			t.Fatalf("after Commit (-want +got):\n%s", diff)
		}
	})
}
