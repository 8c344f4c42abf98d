package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/proctuning"
)

// startNode starts a node as a process, with more environment variables, and returns once it responds.
func startNode(t *testing.T, env ...string) (pid int, address string) {
	t.Helper()
	cluster, err := localcluster.NewCluster(t.TempDir(), 1, "")
	if err != nil {
		t.Fatal(err)
	}
	node := cluster.Nodes[0]
	line := cluster.Command(node)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = append(cmd.Environ(), env...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if _, err := cluster.StatusAt(t.Context(), node.API); err == nil {
			return cmd.Process.Pid, node.API
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// All threads of a node, including those of the Go runtime, have its timer slack.
func TestStartOver(t *testing.T) {
	pid, _ := startNode(t)
	threads, err := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*")
	if err != nil || len(threads) < 3 {
		t.Fatalf("threads %v, error %v", threads, err)
	}
	seen := 0
	for _, thread := range threads {
		slack, err := os.ReadFile("/proc/" + filepath.Base(thread) + "/timerslack_ns")
		if os.IsNotExist(err) || os.IsPermission(err) {
			continue // the thread has exited, or only root may read this
		}
		seen++
		if err != nil || strings.TrimSpace(string(slack)) != strconv.Itoa(proctuning.TimerSlack) {
			t.Errorf("%s: %q ns, error %v, want %d", thread, slack, err, proctuning.TimerSlack)
		}
	}
	if seen == 0 {
		t.Skip("this system does not show it to us")
	}
}

// Huge pages are requested for most of the intended heap range, and the request uses no memory.
func TestLargePages(t *testing.T) {
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip("this system has none")
	}
	pid, _ := startNode(t, "FANFOLD_CONFIG_MEMORY=none") // the limit of a small container would turn them off
	maps, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/smaps")
	if err != nil {
		t.Fatal(err)
	}
	var size, total, asked, resident int // in kB; size and resident are of the current mapping
	for line := range strings.Lines(string(maps)) {
		f := strings.Fields(line)
		switch {
		case f[0] == "Size:":
			size, _ = strconv.Atoi(f[1])
		case f[0] == "Rss:":
			resident, _ = strconv.Atoi(f[1])
			total += resident
		case f[0] == "VmFlags:" && strings.Contains(line, " hg"):
			asked += size
		}
	}
	if asked < proctuning.HugePageBytes>>10*9/10 {
		t.Errorf("asked for %d kB, want about %d", asked, proctuning.HugePageBytes>>10)
	}
	if total > proctuning.HugePageBytes>>10/2 {
		t.Errorf("a node that does nothing uses %d kB", total)
	}
}
