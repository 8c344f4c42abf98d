package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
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
