package offline

import (
	"encoding/hex"
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/fanfold/fanfold/cluster/internal/transport"
)

func TestGapSince_ALaterRestoreBeginsAboveAllBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year, perSecond = 365 * 24 * time.Hour, 5000
		taken := time.Now()
		first := gapSince(taken)
		time.Sleep(year)
		if written := uint64(year/time.Second) * perSecond; gapSince(taken) <= first+written {
			t.Errorf("a year later it is %d, and the first one has come to %d", gapSince(taken), first+written)
		}
		for _, wrong := range []time.Duration{-200 * year, 200 * year} {
			if gap := gapSince(taken.Add(wrong)); gap < fenceGap || gap > 1<<41 {
				t.Errorf("with a clock that is off by %v it is %d", wrong, gap)
			}
		}
	})
}

// Pebble retries a failed flush forever.
func TestAssignClusterID_OnAFullDiskIsAnError(t *testing.T) {
	disk, old := vfs.NewMem(), make([]byte, transport.ClusterIDLen/2)
	db, err := pebble.Open("state", &pebble.Options{FS: disk, DisableWAL: true, Logger: silentPebbleLogger{}})
	if err != nil {
		t.Fatal(err)
	}
	record := append([]byte{1, 1, 1, 1, 1, 1}, old...)
	if err := errors.Join(db.Set(machineRecord, record, pebble.NoSync), db.Flush(), db.Close()); err != nil {
		t.Fatal(err)
	}
	full := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			return syscall.ENOSPC
		}
		return nil
	}))
	if _, err := assignClusterID(full, "state", hex.EncodeToString(old), false, fenceGap); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want ENOSPC", err)
	}
}
