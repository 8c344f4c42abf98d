//go:build full

package recipes

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestSandboxed_CleansUpAndARetryRepeatsNothing(t *testing.T) {
	for fault, want := range map[string]string{
		"notify": "compile upload delete charge | notify",
		"upload": "compile delete | upload delete charge notify",
		"panic":  "compile cancel delete | upload delete charge notify",
	} {
		inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
			var (
				mu      sync.Mutex
				effects []string
				fixed   atomic.Bool
			)
			note := func(effect string) {
				mu.Lock()
				defer mu.Unlock()
				effects = append(effects, effect)
			}
			step := func(ctx context.Context, name string) (int, error) {
				return durable.Step(ctx, name, func(context.Context) (int, error) {
					if name == fault && !fixed.Load() {
						return 0, sdk.Permanent(errors.New("down"))
					}
					note(name)
					return 0, nil
				})
			}
			build := Sandboxed(durable.Define("build", func(ctx context.Context, _ string) (int, error) {
				must(step(ctx, "compile"))
				if fault == "panic" && !fixed.Load() {
					panic("bug")
				}
				return step(ctx, "upload")
			}))
			order := durable.Define("order", func(ctx context.Context, name string) (int, error) {
				if _, err := durable.Call(ctx, build, name); err != nil {
					return 0, err
				}
				must(step(ctx, "charge"))
				return step(ctx, "notify")
			})
			remove := DeleteSandbox.Bind(func(context.Context, string) (struct{}, error) {
				note("delete")
				return struct{}{}, nil
			})
			c.StartWorker(sdk.WorkerConfig{}, order, build, remove)
			job := must(order.Submit(t.Context(), c.Client(), "a"))
			if fault == "panic" {
				time.Sleep(5 * time.Second)
				note("cancel")
				must(0, job.Cancel(t.Context(), ""))
			}
			time.Sleep(5 * time.Second)
			note("|")
			fixed.Store(true)
			must(0, job.Retry(t.Context(), sdk.Answers{Repeat: []string{"*"}}))
			must(job.Await(t.Context()))
			if got := strings.Join(effects, " "); got != want {
				t.Errorf("%s: the effects are %q, want %q", fault, got, want)
			}
		})
	}
}
