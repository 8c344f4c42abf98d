package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/internal/wal"
)

func TestOpen_DoesNotReplaceALostLog(t *testing.T) {
	for lost, kind := range map[string]Kind{"log": WAL, "log/*": WAL, "log/synced": WAL, "log.db": Bolt} {
		dir := t.TempDir()
		for _, voted := range []bool{false, true} { // a first start can crash before it has a log
			stores, err := Open(dir, kind, vfs.Default, wal.Options{})
			if err != nil {
				t.Fatalf("without %s and votes: %v", lost, err)
			}
			if voted {
				err = stores.Stable.SetUint64([]byte(TermKey), 2)
			}
			err = errors.Join(err, stores.Close())
			paths, _ := filepath.Glob(filepath.Join(dir, lost))
			for _, path := range paths {
				err = errors.Join(err, os.RemoveAll(path))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		log, damage := Salvage(dir, 0)
		if log != nil {
			log.Close()
		}
		if damage == nil {
			t.Errorf("without %s, the log counts as complete", lost)
		}
		for attempt := range 2 {
			if _, err := Open(dir, kind, vfs.Default, wal.Options{}); !IsCorrupt(err) {
				t.Fatalf("without %s, attempt %d: %v", lost, attempt, err)
			}
		}
	}
}
