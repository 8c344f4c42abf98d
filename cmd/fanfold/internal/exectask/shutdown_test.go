package exectask

import (
	"context"
	"fmt"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"
)

func TestEndedByShutdown_BeforeAtAndLongAfterTheSignal(t *testing.T) {
	for script, want := range map[string]string{
		"exit 1": "false false false", "kill $$": "false true true", "exit 143": "false true true", "exit 65": "false false false",
	} {
		cmd := exec.Command("sh", "-c", script)
		if err := cmd.Run(); cmd.ProcessState == nil {
			t.Skip(err)
		}
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			ctx = WatchShutdown(ctx)
			before := EndedByShutdown(ctx, cmd.ProcessState)
			stop()
			at := EndedByShutdown(ctx, cmd.ProcessState)
			time.Sleep(time.Minute)
			if got := fmt.Sprint(before, at, EndedByShutdown(ctx, cmd.ProcessState)); got != want {
				t.Errorf("%s: got %s, want %s", script, got, want)
			}
		})
	}
}
