package bench

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// fleet is a group of workers that run in this process.
type fleet struct {
	stop    context.CancelFunc
	ended   chan error
	workers int
	clients []*sdk.Client // the workers' own clients, if they have any
}

// fleetConfig configures the workers of a fleet.
type fleetConfig struct {
	workers int
	// ownClient gives each worker its own client and connection, like a separate process.
	ownClient bool
	worker    func(i int) sdk.WorkerConfig
	tasks     []sdk.Registrable
	// tasksOf, if set, returns the tasks of worker i, and replaces tasks.
	tasksOf func(i int) []sdk.Registrable
}

// fleet starts workers, and returns once all of them have opened a session.
func (m *machine) fleet(ctx context.Context, config fleetConfig) (*fleet, error) {
	before, err := m.counters(ctx)
	if err != nil {
		return nil, err
	}
	f := &fleet{ended: make(chan error, config.workers), workers: config.workers}
	var life context.Context
	life, f.stop = context.WithCancel(ctx)
	for i := range config.workers {
		client := m.client
		if config.ownClient {
			if client, err = m.newClient(""); err != nil {
				return nil, errors.Join(err, f.end())
			}
			f.clients = append(f.clients, client)
		}
		cfg := config.worker(i)
		cfg.DrainTimeout = 5 * time.Second
		// Silence the warning that each worker would log because its tasks do not name its queues.
		if cfg.Logger == nil && cfg.Queues["default"] == 0 {
			cfg.Logger = slog.New(slog.DiscardHandler)
		}
		worker := sdk.NewWorker(client, cfg)
		tasks := config.tasks
		if config.tasksOf != nil {
			tasks = config.tasksOf(i)
		}
		worker.Register(tasks...)
		go func() { f.ended <- worker.Run(life) }()
	}
	want := before.GetSessionsOpened() + uint64(config.workers)
	if err := m.waitUntil(ctx, f, func() (bool, error) {
		counters, err := m.counters(ctx)
		return counters.GetSessionsOpened() >= want, err
	}); err != nil {
		return nil, errors.Join(fmt.Errorf("the workers did not connect: %w", err), f.end())
	}
	return f, nil
}

// waitUntil polls done until it returns true. It fails if one of the workers of f exits.
func (m *machine) waitUntil(ctx context.Context, f *fleet, done func() (bool, error)) error {
	ticker := time.NewTicker(pollEvery)
	defer ticker.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-f.ended:
			f.workers--
			return fmt.Errorf("a worker exited: %w", err)
		case <-ticker.C:
		}
	}
}

// end shuts the workers down gracefully, and closes their clients.
func (f *fleet) end() error {
	f.stop()
	var all []error
	for range f.workers {
		all = append(all, <-f.ended)
	}
	for _, client := range f.clients {
		_ = client.Close()
	}
	return errors.Join(all...)
}

// oneWorker configures a single echo worker. queues maps each queue to its number of slots.
func oneWorker(queues map[string]int) fleetConfig {
	return fleetConfig{
		workers: 1, tasks: []sdk.Registrable{echo},
		worker: func(int) sdk.WorkerConfig { return sdk.WorkerConfig{Queues: queues} },
	}
}

// drainOf measures the rate at which a new fleet finishes n queued tasks. The given queues hold
// those tasks. They are paused while the fleet connects, so that connecting is not timed, and are
// paused again at the end. ended is the number of tasks that finished, which may exceed n.
func (m *machine) drainOf(ctx context.Context, n int, config fleetConfig, paused ...string) (perSecond float64, ended int, err error) {
	for _, queue := range paused {
		if err := m.client.PauseQueue(ctx, queue); err != nil {
			return 0, 0, err
		}
	}
	f, err := m.fleet(ctx, config)
	if err != nil {
		return 0, 0, err
	}
	before, err := m.counters(ctx)
	if err != nil {
		return 0, 0, errors.Join(err, f.end())
	}
	started := time.Now()
	for _, queue := range paused {
		if err := m.client.ResumeQueue(ctx, queue); err != nil {
			return 0, 0, errors.Join(err, f.end())
		}
	}
	want := before.GetJobsSucceeded() + uint64(n)
	var took time.Duration
	err = m.waitUntil(ctx, f, func() (bool, error) {
		now, err := m.counters(ctx)
		took = time.Since(started)
		ended = int(now.GetJobsSucceeded() - before.GetJobsSucceeded())
		return now.GetJobsSucceeded() >= want, err
	})
	perSecond = rate(ended, took)
	for _, queue := range paused {
		err = errors.Join(err, m.client.PauseQueue(ctx, queue))
	}
	err = errors.Join(err, f.end())
	if after, err := m.counters(ctx); err == nil {
		ended = int(after.GetJobsSucceeded() - before.GetJobsSucceeded())
	}
	return perSecond, ended, err
}

// fill submits n echo tasks in batches. It uses several goroutines, so that the cluster never waits
// for the next batch.
func (m *machine) fill(ctx context.Context, n, payload int, opts ...sdk.SubmitOption) error {
	const submitters = 3
	parts := make(chan int)
	ended := make(chan error, submitters)
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	for range submitters {
		go func() {
			var err error
			for part := range parts {
				if err != nil {
					continue
				}
				items := make([]Item, part)
				for i := range items {
					items[i] = randomItem(payload)
				}
				if _, err = sdk.SubmitBatch(inner, m.client, echo, items, opts...); err != nil {
					cancel()
				}
			}
			ended <- err
		}()
	}
	size := min(batchSize, max(1, 4<<20/max(payload, 1)))
	for at := 0; at < n && inner.Err() == nil; at += size {
		parts <- min(size, n-at)
	}
	close(parts)
	var all []error
	for range submitters {
		all = append(all, <-ended)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return errors.Join(all...)
}
