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

func TestWithSandbox_OutlastsAPanic(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		var sandboxes atomic.Int64
		add := func(n int64) sdk.Func[string, struct{}] {
			return func(context.Context, string) (struct{}, error) {
				sandboxes.Add(n)
				return struct{}{}, nil
			}
		}
		release := func(work func() error) *sdk.Task[string, int] {
			return durable.Define("build", func(ctx context.Context, name string) (int, error) {
				return 0, WithSandbox(ctx, name, work)
			})
		}
		want := func(when string, n int64) {
			time.Sleep(5 * time.Second)
			if got := sandboxes.Load(); got != n {
				t.Errorf("%s: %d sandboxes, want %d", when, got, n)
			}
		}
		broken := release(func() error { panic("bug") })
		c.StartWorker(sdk.WorkerConfig{}, broken, CreateSandbox.Bind(add(1)), DeleteSandbox.Bind(add(-1)))
		fixed := must(broken.Submit(t.Context(), c.Client(), "a"))
		canceled := must(broken.Submit(t.Context(), c.Client(), "b"))
		want("while held", 2)
		must(0, canceled.Cancel(t.Context(), ""))
		want("after a cancellation", 1)
		c.StartWorker(sdk.WorkerConfig{}, release(func() error { return nil }))
		must(fixed.Await(t.Context()))
		want("after the fix", 0)
	})
}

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
			must(0, job.Retry(t.Context()))
			must(job.Await(t.Context()))
			if got := strings.Join(effects, " "); got != want {
				t.Errorf("%s: the effects are %q, want %q", fault, got, want)
			}
		})
	}
}
