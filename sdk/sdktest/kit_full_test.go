//go:build full

package sdktest_test

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// Each case runs in a child process, because it must fail its test.
func TestRun_FailsWithTheReason(t *testing.T) {
	cases := map[string]func(*testing.T){
		"task pay has no handler":      func(t *testing.T) { sdktest.Run(t, kitPay, 0) },
		"task kit.mail has no handler": func(t *testing.T) { sdktest.Run(t, kitOuter, 0, sdktest.Fake(kitPay, attemptNumber)) },
		"does not survive JSON": func(t *testing.T) {
			type hidden struct{ n int }
			sdktest.Run(t, sdk.NewTask("hidden", func(_ context.Context, h hidden) (int, error) {
				return h.n, nil
			}), hidden{})
		},
		"registered twice": func(t *testing.T) {
			sdktest.Run(t, kitPay, 0, sdktest.Register(kitPay.Bind(attemptNumber), kitPay.Bind(attemptNumber)))
		},
		"virtual time started on 2000-01-01":  func(t *testing.T) { sdktest.Run(t, sleepsUntil, dueDate) },
		"use the option sdktest.StartClockAt": func(t *testing.T) { sdktest.Run(t, delaysUntil, dueDate) },
		"(0001-01-01T00:00:00Z): the time must be in the years 2000 to 2100": func(t *testing.T) {
			sdktest.Run(t, readClock, dueDate, sdktest.StartClockAt(time.Time{}))
		},
		"(2101-03-01T09:00:00Z): the time must be": func(t *testing.T) {
			sdktest.Run(t, readClock, dueDate, sdktest.StartClockAt(dueDate.AddDate(74, 0, 0)))
		},
		"cannot be combined with RealTime": func(t *testing.T) {
			sdktest.Run(t, readClock, dueDate, sdktest.StartClockAt(dueDate), sdktest.RealTime())
		},
		"never reached": func(t *testing.T) {
			sdktest.Run(t, kitPay, 0, sdktest.Fake(kitPay, attemptNumber), sdktest.Replay("typo:crash"))
		},
		"waiting for signal approval": func(t *testing.T) {
			approval := sdk.NewSignal[int]("approval")
			sdktest.Run(t, sdk.NewWorkflow("wait", func(n sdk.Ref[int]) sdk.Ref[sdk.Received[int]] { return sdk.AwaitSignal(n, approval) }), 0)
		},
	}
	if want := os.Getenv("SDKTEST_CASE"); want != "" {
		cases[want](t)
		return
	}
	for want := range cases {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
		cmd.Env = append(os.Environ(), "SDKTEST_CASE="+want)
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("want a failure with %q, got %v:\n%s", want, err, out)
		}
	}
}
