//go:build full && unix

package simulation

import (
	"os"
	"strings"
	"testing"
	"time"
)

func TestRunner_SavesTheStacksOfAPlanThatHangs(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	// The child answers the first plan, which shows that its trap is set, and ignores the second.
	r := Runner{Command: []string{"sh", "-c", `trap 'echo goroutine 1 >&2; exit 2' QUIT; read plan; echo {}; while :; do sleep 0.01; done`}}
	if result, err := r.Run(t.Context(), Plan{}); err != nil || result.Failed() {
		t.Fatalf("the first plan: %+v, %v", result, err)
	}
	r.Timeout = time.Millisecond
	result, err := r.Run(t.Context(), Plan{})
	if err != nil {
		t.Fatal(err)
	}
	_, path, _ := strings.Cut(result.Error, "its stacks are in ")
	if stacks, err := os.ReadFile(path); string(stacks) != "goroutine 1\n" {
		t.Errorf("the result is %q, and its file has %q: %v", result.Error, stacks, err)
	}
}
