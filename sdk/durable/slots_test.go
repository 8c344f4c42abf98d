package durable_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// gauge records the most that were between enter and leave at once.
type gauge struct {
	mu               sync.Mutex
	now, most, total int
}

func (g *gauge) enter() (leave func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.now++
	g.most, g.total = max(g.most, g.now), g.total+1
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.now--
	}
}

// Short functions turn prefetch on. The slow ones after them then find their slots taken.
func TestStep_LendsItsSlotButNeverRunsWithoutOne(t *testing.T) {
	testrun.Slow(t)
	inWorld(t, func(w *world) {
		const slots, short, slow, steps = 2, 100, 12, 3
		var inFunction, inStep gauge
		f := durable.Lenient("f", func(ctx context.Context, d time.Duration) (n int, err error) {
			defer inFunction.enter()()
			for i := 0; i < steps && err == nil; i++ {
				n, err = durable.Step(ctx, "count", func(context.Context) (int, error) {
					defer inStep.enter()()
					time.Sleep(time.Duration(i%2) * d)
					return n + 1, nil
				})
			}
			return n, err
		})
		inputs := make([]time.Duration, short+slow)
		for i := range inputs[short:] {
			inputs[short+i] = time.Second
		}
		jobs, err := sdk.SubmitBatch(w.ctx, w.Client(), f, inputs)
		w.must(err)
		w.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": slots}}, f)
		for _, job := range jobs {
			wantResult(w, job, steps)
		}
		if inStep.most != slots || inStep.total != steps*len(jobs) || inFunction.most <= slots {
			w.Errorf("%d steps ran, at most %d at once, in at most %d functions", inStep.total, inStep.most, inFunction.most)
		}
	})
}
