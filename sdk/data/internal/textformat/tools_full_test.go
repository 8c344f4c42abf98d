//go:build full

package textformat

import (
	"os/exec"
	"strconv"
	"testing"
)

func TestTools_RandomTables(t *testing.T) {
	if exec.Command("python3", "-c", "import pyarrow, duckdb").Run() != nil {
		t.Skip("needs python3 with pyarrow and duckdb")
	}
	dir := t.TempDir()
	if out, err := exec.Command("python3", "testdata/tables.py", dir, strconv.Itoa(*tables), "200").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	checkTables(t, dir)
}
