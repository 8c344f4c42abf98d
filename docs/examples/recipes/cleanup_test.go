//go:build full

package recipes

import (
	"context"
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
