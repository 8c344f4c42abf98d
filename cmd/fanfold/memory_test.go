package main

import (
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// Without the limit, a node takes about 340 MiB for 8,000 of these tasks, and 400 MiB for 15,000.
func TestMemoryLimit_ANodeStaysBelowIt(t *testing.T) {
	if testing.Short() || runtime.GOOS != "linux" {
		t.Skip("starts processes, and reads /proc")
	}
	t.Parallel()
	tasks := "8000"
	if testrun.Full() {
		tasks = "15000"
	}
	cmd := exec.CommandContext(t.Context(), "fanfold", "bench", "drain", "--tasks", tasks, "--payload",
		"16000", "--data", t.TempDir())
	cmd.Env = append(cmd.Environ(), "FANFOLD_CONFIG_MEMORY=256MiB", "GOGC=", "GOMEMLIMIT=")
	out, err := cmd.CombinedOutput()
	peak := regexp.MustCompile(`(\d+) MiB`).FindSubmatch(out)
	if err != nil || peak == nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if mib, _ := strconv.Atoi(string(peak[1])); mib == 0 || mib >= 256 {
		t.Errorf("the node's peak resident size is %d MiB", mib)
	}
}
