package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
	"github.com/fanfold/fanfold/sdk"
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

const keyMiB = "payload_mib_per_s"

// payloadCurve measures the cost of larger inputs, up to 256 KiB, the largest that is sent without
// chunking.
var payloadCurve = &curve{
	name: "payload", title: "Input size",
	caption: "Each client submits one task and waits for its result. The input is incompressible text.",
	axis:    plot.Axis{Label: "bytes of input", Log: true, Format: plot.Bytes},
	panels: append(usualPanels[:4:4],
		panel{label: "input (MiB/s)", keys: []string{keyMiB}, names: []string{"MiB/s"}}),
	maxSize: 256 << 10, timeout: 3 * time.Minute, sizes: sizesFrom(100, 4),
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		return func(ctx context.Context, m *machine, x float64) (Values, error) {
			f, err := m.fleet(ctx, oneWorker(map[string]int{"default": m.Clients}))
			if err != nil {
				return nil, err
			}
			defer f.end()
			values, err := m.closedLoop(ctx, m.Clients, int(x), noOptions)
			if err == nil {
				values[keyMiB] = values[keyRate] * x / (1 << 20)
			}
			return values, err
		}
	},
}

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

const keyMapSeconds = "map_and_fold_s"

// sideClients is how many clients measure the latency of single tasks while a map runs.
const sideClients = 2

// mapCurve measures a map and its fold, and their effect on the latency of single tasks.
var mapCurve = &curve{
	name: "map", title: "Map size",
	caption: "A map over small items and its fold run repeatedly on 256 slots. Latency is measured at the same time " +
		"on another queue, with two tasks at a time.",
	axis: plot.Axis{Label: "items", Log: true},
	panels: []panel{
		{label: "throughput (items/s)", keys: []string{keyRate}, names: []string{"items/s"}},
		latencyPanel, memoryPanel,
		{label: "log per item (bytes)", keys: []string{keyLog}, names: []string{"bytes"}},
		{label: "map and fold (s)", keys: []string{keyMapSeconds}, names: []string{"median"}},
	},
	maxSize: 1_000_000, timeout: 6 * time.Minute, sizes: sizesFrom(1, 10),
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		return func(ctx context.Context, m *machine, x float64) (Values, error) { return m.mapPoint(ctx, int(x)) }
	},
}

func (m *machine) mapPoint(ctx context.Context, n int) (Values, error) {
	tasks := []sdk.Registrable{echo, planTask, mapTask, reduceTask}
	f, err := m.fleet(ctx, fleetConfig{workers: 1, tasks: tasks, worker: func(int) sdk.WorkerConfig {
		return sdk.WorkerConfig{Queues: map[string]int{"default": totalSlots, "side": sideClients}}
	}})
	if err != nil {
		return nil, err
	}
	defer f.end()
	meter, err := m.meter(ctx)
	if err != nil {
		return nil, err
	}
	m.Payload = 0                                 // use small items: a list of a million must fit in one value
	side := newTimeline(time.Now(), time.Hour, 1) // canceled long before the hour is over
	life, stop := context.WithCancel(ctx)
	var beside sync.WaitGroup
	var sideErr error
	beside.Go(func() {
		sideErr = runClosedLoop(life, sideClients, side, func(ctx context.Context, _, _ int) error { return m.echo(ctx, 200, sdk.Queue("side")) })
	})
	var spans []time.Duration
	for started := time.Now(); len(spans) == 0 || time.Since(started) < m.Span; {
		var span time.Duration
		if span, err = m.timeMap(ctx, n); err != nil {
			break
		}
		spans = append(spans, span)
	}
	stopped := life.Err() == nil && sideErr == nil
	stop()
	beside.Wait()
	if err != nil {
		return nil, err
	}
	if !stopped {
		return nil, sideErr
	}
	values := side.values(0)
	if err := meter.read(ctx, values); err != nil {
		return nil, err
	}
	total := time.Duration(0)
	for _, s := range spans {
		total += s
	}
	values[keyRate] = rate(n*len(spans), total)
	values[keyMapSeconds] = quantile(spans, 0.5) / 1000
	return values, nil
}
