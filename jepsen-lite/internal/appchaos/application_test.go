//go:build full

package appchaos

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitWorker_HintsOnceAndKeepsWaiting(t *testing.T) {
	for startup, want := range map[time.Duration]int{9 * time.Second: 0, 11 * time.Second: 1, time.Minute: 1} {
		synctest.Test(t, func(t *testing.T) {
			var notes strings.Builder
			r := &run{Note: func(format string, args ...any) { fmt.Fprintf(&notes, format, args...) }}
			began := time.Now()
			err := r.awaitWorker(t.Context(), &command{name: "w1"}, func() bool { return time.Since(began) > startup })
			if err != nil || strings.Count(notes.String(), "Config.Connect") != want {
				t.Errorf("a worker that needs %v: error %v, notes %q", startup, err, &notes)
			}
		})
	}
}

func TestTail_KeepsMostOfALongLine(t *testing.T) {
	c := &command{log: filepath.Join(t.TempDir(), "log")}
	if err := os.WriteFile(c.log, []byte(strings.Repeat("205 ", 100)+"\nexit status 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := c.tail(40); got != strings.Repeat("205 ", 6)+"\nexit status 1" {
		t.Errorf("got %q", got)
	}
}
