package durable_test

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// loggedTest records the output of a test among the effects of its world.
type loggedTest struct {
	testing.TB
	w *world
}

func (t loggedTest) Logf(format string, args ...any) { fmt.Fprintf(lockedLog{t.w}, format, args...) }

func TestDefer_AnOperationDuringAPanicWarns(t *testing.T) {
	cleanUp := func(ctx context.Context) { _, _ = durable.Call(ctx, double, 1) }
	tests := []struct {
		name  string
		body  func(context.Context)
		warns bool
		held  string
	}{
		{name: "returns", body: func(ctx context.Context) {
			defer cleanUp(ctx)
			durable.Sleep(ctx, 20*time.Second) // it leaves memory, which runs its deferred calls
		}},
		{name: "recovered", body: func(ctx context.Context) {
			func() {
				defer func() { _ = recover() }()
				panic("bug")
			}()
			cleanUp(ctx)
		}},
		{name: "recovers", warns: true, body: func(ctx context.Context) {
			defer func() { _ = recover() }()
			defer cleanUp(ctx)
			panic("bug")
		}},
		{name: "panics", warns: true, held: `the deferred call "double" has`, body: func(ctx context.Context) {
			defer cleanUp(ctx)
			_ = strings.Fields("")[0] // a panic of the runtime
		}},
		{name: "replayed", warns: true, held: "bug; the deferred", body: func(ctx context.Context) {
			defer durable.Sleep(ctx, 20*time.Second)
			defer cleanUp(ctx)
			panic("bug")
		}},
	}
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, ctx: t.Context()}
		w.Cluster = sdktest.NewCluster(loggedTest{t, w}, 1)
		for _, test := range tests {
			hazardRuns++
			name := fmt.Sprint(test.name, hazardRuns)
			f := durable.Define(name, func(ctx context.Context, _ int) (int, error) {
				test.body(ctx)
				return 1, nil
			})
			w.StartWorker(sdk.WorkerConfig{Logger: slog.New(slog.NewTextHandler(lockedLog{w}, nil))}, f, double)
			job := submit(w, f, 0)
			if test.held == "" {
				wantResult(w, job, 1)
			} else {
				time.Sleep(25 * time.Second)
				w.wantHeld(job.ID(), test.held)
			}
			w.mu.Lock()
			for _, warning := range []string{`instead of defer" .*task=` + name, "sdktest: warning: " + name} {
				if regexp.MustCompile(warning).MatchString(strings.Join(w.effects, "\n")) != test.warns {
					t.Errorf("the output has %q: want %t", warning, test.warns)
				}
			}
			w.mu.Unlock()
		}
	})
}
