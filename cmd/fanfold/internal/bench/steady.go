package bench

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resourceusage"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// The other workloads end before a job expires. These have the shape of a cluster's second day,
// when one job is deleted for each that arrives.

// IsSteady reports whether the jobs of a workload expire. Config.Span is then their retention, and
// Config.Payload and Config.Clients do not apply.
func IsSteady(workload string) bool { return workload == "fleet" || workload == "steady" }

const (
	steadyPayload  = 1024
	steadyTaskTime = 20 * time.Millisecond
	steadyClients  = 256
	steadySlots    = 1000
	fleetWorkers   = 125 // they have steadySlots in total
	// steadyBacklog limits the unfinished jobs, so that the clients cannot outrun the worker.
	steadyBacklog = 1500
	functionRate  = 1000 // per second
)

// steadyLoad is the state that the clients share with the handlers.
type steadyLoad struct {
	*machine
	unfinished chan struct{} // has an element for each job whose handler has not returned

	mu     sync.Mutex
	delays []time.Duration // from the submission of each function to its step
}

// steadyFleet gives each client and each worker a connection of its own, as separate processes have.
func steadyFleet(ctx context.Context, m *machine) (values []Value, err error) {
	s := &steadyLoad{machine: m, unfinished: make(chan struct{}, steadyBacklog)}
	task := sdk.NewTask("bench.steady", s.runTask)
	workers, err := m.fleet(ctx, fleetConfig{
		workers: fleetWorkers, ownClient: true, tasks: []sdk.Registrable{task},
		worker: func(int) sdk.WorkerConfig {
			return sdk.WorkerConfig{Queues: map[string]int{"default": steadySlots / fleetWorkers}}
		},
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, workers.end()) }()
	clients := make([]*sdk.Client, steadyClients)
	for i := range clients {
		if clients[i], err = m.newClient(""); err != nil {
			return nil, err
		}
		defer clients[i].Close()
	}
	if err := s.connect(ctx, task, clients); err != nil {
		return nil, err
	}
	if values, err = s.measureTasks(ctx, task, clients); err != nil {
		return nil, err
	}
	if err := m.waitUntil(ctx, workers, func() (bool, error) { return len(s.unfinished) == 0, nil }); err != nil {
		return nil, err
	}
	return values, s.awaitExpiry(ctx)
}

// connect submits a job through each client. Behind a proxy, a client needs seconds to find its route.
func (s *steadyLoad) connect(ctx context.Context, task *sdk.Task[Item, Done], clients []*sdk.Client) error {
	var group errgroup.Group
	group.SetLimit(steadyClients / 4) // on a busy machine, more could time out while they connect
	for _, client := range clients {
		s.unfinished <- struct{}{}
		group.Go(func() error {
			// Without a deadline, a client gives up if it has not reached a node within 2.5 seconds.
			ctx, cancel := context.WithTimeout(ctx, startTimeout)
			defer cancel()
			_, err := task.Submit(ctx, client, randomItem(steadyPayload), sdk.Retain(s.Span))
			return err
		})
	}
	return group.Wait()
}

// awaitExpiry keeps the jobs of a comparison from expiring in another cluster's turn.
func (s *steadyLoad) awaitExpiry(ctx context.Context) error {
	if s.Against == "" {
		return nil
	}
	return sleep(ctx, s.Span)
}

// steady submits and works through one client.
func steady(ctx context.Context, m *machine) ([]Value, error) {
	s := &steadyLoad{machine: m, unfinished: make(chan struct{}, steadyBacklog)}
	task := sdk.NewTask("bench.steady", s.runTask)
	function := durable.Define("bench.expiring", s.runFunction)
	m.startWorkerWith(ctx, steadySlots, task, function)

	delays, err := s.measureFunctions(ctx, func(ctx context.Context, retention time.Duration) error {
		_, err := function.Submit(ctx, m.client, time.Now(), sdk.Retain(retention))
		return err
	})
	if err != nil {
		return nil, err
	}
	values, err := s.measureTasks(ctx, task, slices.Repeat([]*sdk.Client{m.client}, steadyClients))
	if err == nil {
		err = s.awaitExpiry(ctx)
	}
	return append(values,
		Value{"1,000 expiring functions/s, until the handler p50", quantile(delays, 0.5), "ms"},
		Value{"1,000 expiring functions/s, until the handler p99", quantile(delays, 0.99), "ms"},
	), err
}

func (s *steadyLoad) runTask(ctx context.Context, item Item) (Done, error) {
	defer s.finish()
	return Done{ID: item.ID}, sleep(ctx, steadyTaskTime)
}

func (s *steadyLoad) runFunction(ctx context.Context, submitted time.Time) (Done, error) {
	return durable.Step(ctx, "start", func(context.Context) (Done, error) {
		defer s.finish()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.delays = append(s.delays, time.Since(submitted))
		return Done{}, nil
	})
}

// admit waits for room in the backlog.
func (s *steadyLoad) admit(ctx context.Context) error {
	select {
	case s.unfinished <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *steadyLoad) finish() {
	select {
	case <-s.unfinished:
	default: // a task has run twice
	}
}

func (s *steadyLoad) takeDelays() []time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	delays := s.delays
	s.delays = nil
	return delays
}

// measureFunctions submits functions at random moments, and returns their delays once as many
// expire as arrive.
func (s *steadyLoad) measureFunctions(
	ctx context.Context, submit func(context.Context, time.Duration) error,
) ([]time.Duration, error) {
	before, err := s.progress(ctx)
	if err != nil {
		return nil, err
	}
	retention := s.Span / 5
	warm := int(retention.Seconds() * functionRate)
	jobs := warm + max(int(s.Span.Seconds()*functionRate/2), 1)
	limited, cancel := context.WithTimeout(ctx, s.Span+startTimeout)
	defer cancel()
	group, inner := errgroup.WithContext(limited)
	next := time.Now()
	for i := range jobs {
		if i == warm {
			s.takeDelays()
		}
		next = next.Add(time.Duration(rand.ExpFloat64() * float64(time.Second) / functionRate))
		time.Sleep(time.Until(next))
		if err := s.admit(inner); err != nil {
			return nil, errors.Join(err, group.Wait())
		}
		group.Go(func() error { return submit(inner, retention) })
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	err = s.await(ctx, before.plus(0, jobs))
	return s.takeDelays(), err
}

// measureTasks submits tasks as fast as they finish: for one span until the first expires, and for
// another that is measured. Each element of clients has one submission in flight.
func (s *steadyLoad) measureTasks(
	ctx context.Context, task *sdk.Task[Item, Done], clients []*sdk.Client,
) (values []Value, err error) {
	group, inner := errgroup.WithContext(ctx)
	admitting, stop := context.WithCancel(inner)
	defer stop()
	for _, client := range clients {
		group.Go(func() error {
			for admitting.Err() == nil && s.admit(admitting) == nil {
				if _, err := task.Submit(inner, client, randomItem(steadyPayload), sdk.Retain(s.Span)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	group.Go(func() (err error) {
		defer stop()
		if err = sleep(inner, s.Span); err == nil {
			values, err = s.observe(inner)
		}
		return err
	})
	err = group.Wait()
	return values, err
}

// observe returns what the cluster does in the next span.
func (s *steadyLoad) observe(ctx context.Context) ([]Value, error) {
	before, err := s.counters(ctx)
	if err != nil {
		return nil, err
	}
	started := time.Now()
	cpu := s.cpu()
	if err := sleep(ctx, s.Span); err != nil {
		return nil, err
	}
	after, err := s.counters(ctx)
	if err != nil {
		return nil, err
	}
	took := time.Since(started)
	jobs := int(after.GetJobsSucceeded() - before.GetJobsSucceeded())
	values := []Value{
		{"finished", rate(jobs, took), "jobs/s"},
		{"expired", rate(int(after.GetJobsPurged()-before.GetJobsPurged()), took), "jobs/s"},
	}
	if resourceusage.Available() {
		values = append(values, Value{"server CPU per job", (s.cpu() - cpu) / float64(max(jobs, 1)) * 1e6, "us"})
	}
	return values, nil
}
