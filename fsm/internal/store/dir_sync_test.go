package store

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestRestore_AFailedDirectorySyncIsFatalButNoPanic(t *testing.T) {
	source, err := Open(vfs.NewMem(), "source", Options{})
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	err = source.Reader().WriteStream(&stream, SnapshotMeta{Index: 1, Configuration: []byte("members")})
	if err := errors.Join(err, source.Close()); err != nil {
		t.Fatal(err)
	}
	for failing := int64(1); ; failing++ {
		var syncs atomic.Int64
		disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSync && op.Path == "state" && syncs.Add(1) == failing {
				return syscall.EIO
			}
			return nil
		}))
		var exits []int
		var restored *Store
		options := Options{OnFatal: func(code int, _ string) { exits = append(exits, code) }}
		_, err := Restore(disk, "state", bytes.NewReader(stream.Bytes()), options, func(s *Store) error {
			restored = s
			return nil
		})
		if err == nil && failing > 1 && syncs.Load() < failing {
			if err := restored.Close(); err != nil {
				t.Error(err)
			}
			return
		}
		if !errors.Is(err, syscall.EIO) || !slices.Equal(exits, []int{ExitFailure}) {
			t.Fatalf("sync %d failed: error %v and exits %v, want EIO and %d", failing, err, exits, ExitFailure)
		}
		if _, err := disk.Stat("state"); !errors.Is(err, os.ErrNotExist) {
			t.Fatalf("sync %d failed, and the directory stays: %v", failing, err)
		}
	}
}
