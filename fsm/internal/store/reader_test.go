package store

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// BenchmarkGet looks keys up in the last level of a store that is much larger than its cache.
func BenchmarkGet(b *testing.B) {
	const keys = 400_000
	s, err := Open(vfs.Default, b.TempDir(), Options{CacheBytes: 12 << 20, MemtableBytes: 4 << 20})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Close()
	key := func(i int) []byte { return fmt.Appendf(nil, "j%016d", i) }
	db, random, value := pebbleOf(s), rand.NewChaCha8([32]byte{}), make([]byte, 200)
	for i := range keys {
		_, _ = random.Read(value) // cannot fail
		if err := db.Set(key(2*i), value, pebble.NoSync); err != nil {
			b.Fatal(err)
		}
	}
	if err := db.Compact(b.Context(), key(0), key(2*keys), false); err != nil {
		b.Fatal(err)
	}
	for offset, name := range []string{"present", "absent"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if found := s.Reader().Get(key(2*rand.IntN(keys)+offset)) != nil; found != (offset == 0) {
					b.Fatalf("found: got %v for a key that is %s", found, name)
				}
			}
		})
	}
}
