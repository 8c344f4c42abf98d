package fsm_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzRestore checks that a mutated snapshot is either rejected without leaving a directory, or
// restores the original state. It repairs the block checksums, so that mutations reach the code
// behind them.
func FuzzRestore(f *testing.F) {
	pinned, err := os.ReadFile("testdata/snapshot.golden")
	if err != nil {
		f.Fatal(err)
	}
	_, text, _ := strings.Cut(string(pinned), "----")
	seed, err := hex.DecodeString(strings.ReplaceAll(text, "\n", ""))
	if err != nil {
		f.Fatal(err)
	}
	restore := func(fs vfs.FS, snapshot []byte) (string, error) {
		m, _, err := fsm.Restore(fs, "state", bytes.NewReader(withSums(snapshot)), fsm.Options{})
		if err != nil {
			return "", err
		}
		return m.Dump(), m.Close()
	}
	want, err := restore(vfs.NewMem(), seed)
	if err != nil {
		f.Fatal(err)
	}
	testrun.FuzzBatch{Seeds: [][]byte{seed}, Mutations: 150, Memory: 32 << 20}.Fuzz(f, func(t *testing.T, snapshot []byte) {
		fs := vfs.NewMem()
		got, err := restore(fs, snapshot)
		if _, gone := fs.Stat("state"); err != nil && gone == nil {
			t.Fatalf("a directory is left after %v", err)
		}
		if err == nil && got != want {
			t.Fatalf("the state is\n%swant\n%s", got, want)
		}
	})
}

// withSums recomputes the checksum of every block of a snapshot in place.
func withSums(snapshot []byte) []byte {
	for rest := snapshot[min(8, len(snapshot)):]; len(rest) >= 8; {
		switch size := int(binary.BigEndian.Uint32(rest)); {
		case size == 0:
			rest = rest[4:]
		case size > len(rest)-8:
			return snapshot
		default:
			binary.BigEndian.PutUint32(rest[4:], crc32.Checksum(rest[8:8+size], crc32.MakeTable(crc32.Castagnoli)))
			rest = rest[8+size:]
		}
	}
	return snapshot
}

// TestRestoreSnapshot_RejectsCorruptData flips bits throughout a snapshot, and truncates it at
// several lengths.
func TestRestoreSnapshot_RejectsCorruptData(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"), fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`))
	var buf bytes.Buffer
	if _, err := h.M.WriteSnapshot(&buf); err != nil {
		t.Fatal(err)
	}
	good := buf.Bytes()
	try := func(what string, b []byte) {
		t.Helper()
		fs := vfs.NewMem()
		if _, err := fsm.RestoreSnapshot(fs, "x", bytes.NewReader(b), txn.Options{}); err == nil {
			t.Errorf("%s was accepted", what)
		}
		if _, err := fs.Stat("x"); err == nil {
			t.Errorf("%s left a directory", what)
		}
	}
	for i := 0; i < len(good); i += 7 {
		bad := bytes.Clone(good)
		bad[i] ^= 0x40
		try(fmt.Sprintf("a flipped bit at %d of %d", i, len(good)), bad)
	}
	for _, n := range []int{0, 5, 8, 20, len(good) / 2, len(good) - 1} {
		try(fmt.Sprintf("a snapshot cut to %d bytes", n), good[:n])
	}
}
