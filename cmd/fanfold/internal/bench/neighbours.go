package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
)

const (
	quietRate = 100 // tasks per second
	// neighbourRounds is how many times the measurements with and without a flood alternate, so
	// that the machine's background noise affects both equally.
	neighbourRounds = 5
)

// tenant is a namespace with its own client and worker.
type tenant struct {
	client *sdk.Client
	stop   context.CancelFunc
	ended  chan error
}

func newTenant(ctx context.Context, client *sdk.Client, slots int) *tenant {
	t := &tenant{client: client, ended: make(chan error, 1)}
	ctx, t.stop = context.WithCancel(ctx)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": slots}, DrainTimeout: 5 * time.Second})
	worker.Register(echo, planTask, mapTask, reduceTask)
	go func() { t.ended <- worker.Run(ctx) }()
	return t
}

func (t *tenant) end() error {
	t.stop()
	return errors.Join(<-t.ended, t.client.Close())
}

// rounds holds the latency quantiles of several rounds. Their median is reported, because a single
// disk stall determines a round's p99.
type rounds struct{ p50, p99 []float64 }

func (r *rounds) add(spans []time.Duration) {
	r.p50, r.p99 = append(r.p50, quantile(spans, 0.5)), append(r.p99, quantile(spans, 0.99))
}

func (r *rounds) values(name string) []Value {
	return []Value{{name + " p50", median(r.p50), "ms"}, {name + " p99", median(r.p99), "ms"}, {name + " p99, worst round", slices.Max(r.p99), "ms"}}
}

// neighbours measures the latency in a quiet namespace, first alone and then from the start of each
// flood. Latency runs from a task's intended send time to its result.
func neighbours(ctx context.Context, m *machine) (_ []Value, err error) {
	client, err := m.newClient("calm")
	if err != nil {
		return nil, err
	}
	quiet := newTenant(ctx, client, m.Clients)
	defer func() { err = errors.Join(err, quiet.end()) }()
	var alone rounds
	beside, done := make([]rounds, len(floods)), make([]int, len(floods))
	for round := range neighbourRounds {
		m.Note("round %d of %d", round+1, neighbourRounds)
		spans, err := quiet.paced(ctx, m, quietRate, m.Span*3/2)
		if err != nil {
			return nil, err
		}
		// Skip the first third, in which the disks may still be busy from the previous flood.
		alone.add(spans[len(spans)/3:])
		for i, f := range floods {
			spans, tasks, err := quiet.duringFlood(ctx, m, f)
			if err != nil {
				return nil, err
			}
			beside[i].add(spans)
			done[i] += tasks
		}
	}
	values := alone.values("alone")
	for i, f := range floods {
		values = append(values, beside[i].values("beside "+f.name)...)
		values = append(values, Value{"the flood of " + f.name, rate(done[i], neighbourRounds*m.Span), "tasks/s"})
	}
	return values, nil
}

// duringFlood returns t's latencies during a flood, and how many tasks the flood completed in that
// time. It returns after the flood has finished all of its work.
func (t *tenant) duringFlood(ctx context.Context, m *machine, f flood) (spans []time.Duration, tasks int, err error) {
	before, err := m.counters(ctx)
	if err != nil {
		return nil, 0, err
	}
	noisy, err := f.start(m)
	if err != nil {
		return nil, 0, err
	}
	defer func() {
		if err = errors.Join(err, noisy.Crashed(), noisy.Stop(ctx)); err == nil && noisy.ExitCode() != 0 {
			err = fmt.Errorf("the flood of %s did not finish its work", f.name)
		}
	}()
	if spans, err = t.paced(ctx, m, quietRate, m.Span); err != nil {
		return nil, 0, err
	}
	after, err := m.counters(ctx)
	return spans, int(after.GetCompletions()-before.GetCompletions()) - len(spans), err
}

// paced submits tasks at a steady rate, and returns each one's latency from its intended send time.
func (t *tenant) paced(ctx context.Context, m *machine, perSecond int, span time.Duration) ([]time.Duration, error) {
	spans := make([]time.Duration, int(span.Seconds()*float64(perSecond)))
	group, inner := errgroup.WithContext(ctx)
	begin := time.Now()
	for i := range spans {
		due := begin.Add(time.Duration(i) * time.Second / time.Duration(perSecond))
		if sleep(inner, time.Until(due)) != nil {
			break
		}
		group.Go(func() error {
			job, err := echo.Submit(inner, t.client, randomItem(m.Payload))
			if err == nil {
				_, err = job.Await(inner)
			}
			if err != nil {
				return fmt.Errorf("task %d: %w", i, err)
			}
			spans[i] = time.Since(due)
			return nil
		})
	}
	return spans, errors.Join(group.Wait(), ctx.Err())
}
