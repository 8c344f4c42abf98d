package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/durable"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/wal"
)

func TestLogsIn_KnowsTheNamesOfFlags(t *testing.T) {
	for name, file := range map[string]string{"": "log", "wal": "log", "bolt": "log.db"} {
		open, err := LogsIn(name)
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		stores, err := open(dir)
		if err != nil {
			t.Fatal(err)
		}
		if err := stores.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(dir, file)); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
	if _, err := LogsIn("paper"); err == nil {
		t.Error("there is a log store of paper")
	}
}

func TestStoreErrors_HaveTheirExitCodes(t *testing.T) {
	for err, want := range map[error]int{errDisk: ExitLogStore, logstore.ErrApplied: ExitInvariant, wal.ErrCorrupt: ExitCorruption, durable.ErrCorrupt: ExitCorruption} {
		if got := storeExitCode(fmt.Errorf("read: %w", err)); got != want {
			t.Errorf("%v: code %d, want %d", err, got, want)
		}
	}
}

func TestWalkLog_RejectsTwoLogs(t *testing.T) {
	dir := t.TempDir()
	stores, err := BoltLogs(filepath.Join(dir, "raft"))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(stores.Close(), os.Mkdir(filepath.Join(dir, "raft", "log"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := WalkLog(t.Context(), dir, func(LogRecord) error { return nil }); !logstore.IsCorrupt(err) || !strings.Contains(err.Error(), "move away") {
		t.Errorf("error %v", err)
	}
}
