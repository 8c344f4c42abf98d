//go:build full

package nemesis

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// A node can be killed at any point while it creates a file.
func TestDamage_OfAFileWithNothingAcknowledged(t *testing.T) {
	const segment = "0000000000000003" + segmentSuffix
	for _, c := range []struct {
		name, file string
		content    []byte
	}{
		{"empty segment", segment, nil},
		{"preallocated segment", segment, make([]byte, 4096)},
		{"empty bolt file", "log.db", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, c.file)
			mark := make([]byte, 24)
			littleEndian.PutUint64(mark[8:], 3)
			if err := os.WriteFile(filepath.Join(dir, markFile), mark, 0o600); err != nil {
				t.Fatal(err)
			}
			changed := 0
			for seed := range uint64(50) {
				if err := os.WriteFile(path, c.content, 0o600); err != nil {
					t.Fatal(err)
				}
				h, err := damage(path, rand.New(rand.NewPCG(seed, 0)))
				if err != nil || h.acknowledged {
					t.Fatalf("seed %d: got %+v and error %v, want damage to unacknowledged data", seed, h, err)
				}
				after, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(after, c.content) {
					changed++
				}
			}
			if changed == 0 {
				t.Error("no seed changed the file")
			}
		})
	}
}
