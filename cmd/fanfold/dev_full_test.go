//go:build full

package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

func TestDev_TheSampleLeavesNoFiles(t *testing.T) {
	ports, err := child.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	for _, name := range []string{"HOME", "TMPDIR", "XDG_CACHE_HOME"} {
		t.Setenv(name, home)
	}
	t.Setenv("FANFOLD_DATA", "")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan int, 1)
	go func() {
		ended <- run(ctx, []string{"dev", "--sample", "--api", ports[0]}, strings.NewReader(""), io.Discard, io.Discard)
	}()
	for written := []string(nil); len(written) == 0; { // until the sample's map-reduce has written to a store
		select {
		case code := <-ended:
			t.Fatalf("exit code %d", code)
		case <-time.After(20 * time.Millisecond):
		}
		inCache, _ := filepath.Glob(home + "/*/jobs/*/*")
		inCluster, _ := filepath.Glob(home + "/*/*/jobs/*/*")
		written = append(inCache, inCluster...)
	}
	stop()
	code := <-ended
	if left, err := os.ReadDir(home); code != 0 || err != nil || len(left) > 0 {
		t.Errorf("exit code %d; left behind: %v, %v", code, left, err)
	}
}
