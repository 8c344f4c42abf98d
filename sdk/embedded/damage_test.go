package embedded

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster"
)

func TestOpen_ADamagedDirectoryIsSavedAsTheErrorSays(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "my data")
	n := open(t, dir)
	job := must(task.Submit(t.Context(), n.Client(), 21))
	if err := errors.Join(n.Close(), os.Remove(filepath.Join(dir, "raft", "stable.db"))); err != nil {
		t.Fatal(err)
	}
	_, err := Open(dir, quiet)
	if err == nil || !strings.Contains(err.Error(), "fanfold restore saved.backup --id n1 --data '"+dir+"'") {
		t.Fatalf("Open returned %v", err)
	}
	var saved bytes.Buffer
	must(cluster.SnapshotOfDisk(t.Context(), dir, t.TempDir(), quiet.Logger, &saved))
	if err := os.Rename(dir, dir+".damaged"); err != nil {
		t.Fatal(err)
	}
	must(cluster.Restore{NodeID: "n1", DataDir: dir, Logger: quiet.Logger}.Run(&saved))
	resume(t, dir)
	n = open(t, dir)
	work(t.Context(), n.Client(), double)
	wantResult(t, n.Client(), job.ID(), 42)
}
