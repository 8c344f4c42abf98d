package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
	"github.com/fanfold/fanfold/sdk"
)

const (
	// queuesPerWorker is how many queues a worker serves. The API's limit is 256.
	queuesPerWorker = 250
	// totalSlots is the number of slots that the workers of a fleet divide among themselves.
	totalSlots = 256
)

// queuesCurve measures the cost of many non-empty queues.
var queuesCurve = &curve{
	name: "queues", title: "Queues",
	caption: "Tasks are spread over the queues, with one shared-slot worker per 250 queues. First a drain, then " +
		"one task per client at a time.",
	axis:   plot.Axis{Label: "queues", Log: true},
	panels: drainPanels, maxSize: 10_000, timeout: 5 * time.Minute, sizes: sizesFrom(1, 10),
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		return func(ctx context.Context, m *machine, x float64) (Values, error) { return m.queuesPoint(ctx, int(x)) }
	},
}

func queueName(i int) string { return fmt.Sprintf("queue-%05d", i) }

func (m *machine) queuesPoint(ctx context.Context, queues int) (Values, error) {
	n := m.drainSize()
	m.Note("queues: submitting %d to %d queues", max(n, queues), queues)
	if err := m.spread(ctx, n, queues); err != nil {
		return nil, err
	}
	workers := (queues + queuesPerWorker - 1) / queuesPerWorker
	config := fleetConfig{workers: workers, tasks: []sdk.Registrable{echo}, worker: func(i int) sdk.WorkerConfig {
		served := map[string]int{}
		for q := i * queuesPerWorker; q < min((i+1)*queuesPerWorker, queues); q++ {
			served[queueName(q)] = 1
		}
		return sdk.WorkerConfig{Queues: served, Slots: max(1, totalSlots/workers)}
	}}
	// Unlike drainOf, do not pause the queues while the workers connect: pausing thousands of
	// queues would be a benchmark in itself.
	before, err := m.counters(ctx)
	if err != nil {
		return nil, err
	}
	started := time.Now()
	f, err := m.fleet(ctx, config)
	if err != nil {
		return nil, err
	}
	defer f.end()
	want := before.GetJobsSucceeded() + uint64(max(n, queues))
	if err := m.waitUntil(ctx, f, func() (bool, error) {
		now, err := m.counters(ctx)
		return now.GetJobsSucceeded() >= want, err
	}); err != nil {
		return nil, err
	}
	drained := rate(max(n, queues), time.Since(started))
	opts := make([][]sdk.SubmitOption, queues)
	for i := range opts {
		opts[i] = []sdk.SubmitOption{sdk.Queue(queueName(i))}
	}
	values, err := m.closedLoop(ctx, m.Clients, m.Payload, func(int, int) []sdk.SubmitOption { return opts[rand.IntN(queues)] })
	if err == nil {
		values[keyDrain] = drained
	}
	return values, err
}

// spread distributes n tasks evenly over the queues, with at least one in each.
func (m *machine) spread(ctx context.Context, n, queues int) error {
	group, inner := errgroup.WithContext(ctx)
	group.SetLimit(64)
	for q := range queues {
		group.Go(func() error {
			return m.fill(inner, max(1, (q+1)*n/queues-q*n/queues), m.Payload, sdk.Queue(queueName(q)))
		})
	}
	return group.Wait()
}
