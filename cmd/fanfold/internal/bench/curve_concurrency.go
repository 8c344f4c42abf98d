package bench

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
)

// concurrencyCurve measures how throughput and latency change with the number of concurrent tasks.
var concurrencyCurve = &curve{
	name: "concurrency", title: "Concurrency",
	caption: "Each client submits one task, waits for its result, and repeats. The worker has one slot per client.",
	axis:    plot.Axis{Label: "clients", Log: true}, panels: usualPanels,
	maxSize: 4096, timeout: 3 * time.Minute, sizes: sizesFrom(1, 4),
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		return func(ctx context.Context, m *machine, x float64) (Values, error) {
			f, err := m.fleet(ctx, oneWorker(map[string]int{"default": int(x)}))
			if err != nil {
				return nil, err
			}
			defer f.end()
			return m.closedLoop(ctx, int(x), m.Payload, noOptions)
		}
	},
}
