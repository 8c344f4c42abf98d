//go:build full

package durable_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func init() { fullTier = true }

// Many programs share three nodes and three workers. Faults strike when effects happen, which is
// when the functions are busy.
func TestDifferential_LeadersAndWorkersFail(t *testing.T) {
	const perCluster = 12
	for first := uint64(0); first < programCount(perCluster, 5*perCluster); first += perCluster {
		synctest.Test(t, func(t *testing.T) {
			c, d := sdktest.NewCluster(t, 3), new(interpreter)
			busy := make(chan struct{})
			notify := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
				select {
				case busy <- struct{}{}:
				default:
				}
				return next(ctx, input)
			}
			start := func() *sdktest.Worker {
				return c.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{notify}}, d.units()...)
			}
			workers := []*sdktest.Worker{start(), start(), start()}
			var jobs sync.WaitGroup
			for i := range uint64(perCluster) {
				jobs.Go(func() {
					p := randomProgram(*seed+first+i, 8)
					job, err := interpret.Submit(t.Context(), c.Client(), p)
					if err != nil {
						t.Error(err)
						return
					}
					out, err := job.Await(t.Context())
					if err := d.compare(p, out, err); err != nil {
						t.Error(err)
					}
				})
			}
			done := make(chan struct{})
			go func() { jobs.Wait(); close(done) }()
			r := rand.New(rand.NewPCG(*seed+first, 1))
			for faults := 0; ; faults++ {
				select {
				case <-done:
					t.Logf("%d programs under %d faults", perCluster, faults)
					return
				case <-busy:
				}
				switch n := r.IntN(len(workers)); r.IntN(3) {
				case 0:
					id := c.KillLeader()
					time.Sleep(time.Second)
					if err := c.Restart(id); err != nil {
						t.Fatal(err)
					}
				case 1:
					workers[n].Isolate()
					time.Sleep(30 * time.Second)
					workers[n].Rejoin()
				default:
					_ = workers[n].Stop()
					workers[n] = start()
				}
			}
		})
	}
}
