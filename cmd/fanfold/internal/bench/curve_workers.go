package bench

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
	"github.com/fanfold/fanfold/sdk"
)

// workersCurve measures the cost of many workers on one queue, each with its own connection and
// session.
var workersCurve = &curve{
	name: "workers", title: "Workers",
	caption: "The workers, each with its own connection, serve one queue with 256 slots in total, or at least one " +
		"each. First a drain, then one task per client at a time.",
	axis:   plot.Axis{Label: "workers", Log: true},
	panels: drainPanels, maxSize: 1000, timeout: 5 * time.Minute, sizes: sizesFrom(1, 3.1623),
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		return func(ctx context.Context, m *machine, x float64) (Values, error) {
			config := manyWorkers(int(x), max(1, totalSlots/int(x)), echo)
			if err := m.fill(ctx, m.drainSize(), m.Payload); err != nil {
				return nil, err
			}
			drained, _, err := m.drainOf(ctx, m.drainSize(), config, "default")
			if err != nil {
				return nil, err
			}
			if err := m.client.ResumeQueue(ctx, "default"); err != nil {
				return nil, err
			}
			f, err := m.fleet(ctx, config)
			if err != nil {
				return nil, err
			}
			defer f.end()
			values, err := m.closedLoop(ctx, m.Clients, m.Payload, noOptions)
			if err == nil {
				values[keyDrain] = drained
			}
			return values, err
		}
	},
}

// manyWorkers configures n workers on the default queue. Each has its own client, like a separate
// process.
func manyWorkers(n, slots int, tasks ...sdk.Registrable) fleetConfig {
	return fleetConfig{
		workers: n, ownClient: true, tasks: tasks,
		worker: func(int) sdk.WorkerConfig { return sdk.WorkerConfig{Queues: map[string]int{"default": slots}} },
	}
}
