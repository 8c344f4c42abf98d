package bench

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	calmRate     = 100 // tasks per second
	noisyClients = 8
	noisyBulk    = 64
	noisyPayload = 16 << 10
	// boundedPart is how much less than it could a bounded neighbour may submit.
	boundedPart = 5
	keyTaken    = "taken_p99_ms"
	// digestTime is what the disks are given for what the flood has left: it belongs to the flood, not to the bounded one.
	digestTime = 8 * time.Second
)

// tenant is a namespace with a client and a worker of its own.
type tenant struct {
	client *sdk.Client
	stop   context.CancelFunc
	ended  chan error
}

func (m *machine) tenant(ctx context.Context, namespace string) (*tenant, error) {
	client, err := m.newClient(namespace)
	if err != nil {
		return nil, err
	}
	t := &tenant{client: client, ended: make(chan error, 1)}
	ctx, t.stop = context.WithCancel(ctx)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": m.Clients}, DrainTimeout: 5 * time.Second})
	worker.Register(echo)
	go func() { t.ended <- worker.Run(ctx) }()
	return t, nil
}

func (t *tenant) end() error {
	t.stop()
	return errors.Join(<-t.ended, t.client.Close())
}

// neighbours measures one namespace, from when a task is due to its result: alone, beside another one that submits large tasks as fast
// as it can, and beside the same one when it has a bound.
func neighbours(ctx context.Context, m *machine) (_ []Value, err error) {
	calm, err := m.tenant(ctx, "calm")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, calm.end()) }()
	alone, err := calm.paced(ctx, m, calmRate, m.Span)
	if err != nil {
		return nil, err
	}
	loud, err := m.tenant(ctx, "loud")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, loud.end()) }()
	beside, flood, err := calm.beside(ctx, m, loud)
	if err != nil {
		return nil, err
	}
	bound := &apiv1.SubmitRate{N: max(1, uint64(flood/boundedPart/10)), PeriodMs: 100}
	if _, err := m.cluster.Remote().At(m.leader.API).SetNamespace(ctx, connect.NewRequest(&apiv1.SetNamespaceRequest{Name: "loud", Quota: &apiv1.Quota{Rate: bound}})); err != nil {
		return nil, err
	}
	if err := sleep(ctx, digestTime); err != nil {
		return nil, err
	}
	bounded, rest, err := calm.beside(ctx, m, loud)
	if err != nil {
		return nil, err
	}
	return []Value{
		{"alone p50", alone[keyP50], "ms"}, {"alone p99", alone[keyP99], "ms"},
		{"beside a flood p50", beside[keyP50], "ms"}, {"beside a flood p99", beside[keyP99], "ms"},
		{"of which until it is taken p99", beside[keyTaken], "ms"},
		{"the flood", flood, "tasks/s"}, {"the flood's inputs", flood * noisyPayload / 1e6, "MB/s"},
		{"beside a bounded one p50", bounded[keyP50], "ms"}, {"beside a bounded one p99", bounded[keyP99], "ms"},
		{"the bounded one", rest, "tasks/s"},
	}, nil
}

// beside measures t while another one floods the cluster, and returns when nothing of the flood is left.
func (t *tenant) beside(ctx context.Context, m *machine, loud *tenant) (values Values, perSecond float64, err error) {
	flooding, cancel := context.WithCancel(ctx)
	defer cancel()
	var taken atomic.Int64
	group, inner := errgroup.WithContext(flooding)
	for range noisyClients {
		group.Go(func() error { return loud.flood(inner, &taken) })
	}
	began := time.Now()
	values, err = t.paced(ctx, m, calmRate, m.Span)
	perSecond = rate(int(taken.Load()), time.Since(began))
	cancel()
	if err := errors.Join(err, group.Wait()); err != nil {
		return nil, 0, err
	}
	for {
		queue, err := loud.client.Queue(ctx, "default")
		if err != nil || queue.GetPending()+queue.GetStarted() == 0 {
			return values, perSecond, err
		}
		if err := sleep(ctx, lookEvery); err != nil {
			return nil, 0, err
		}
	}
}

// flood submits until ctx ends.
func (t *tenant) flood(ctx context.Context, taken *atomic.Int64) error {
	for ctx.Err() == nil {
		items := make([]Item, noisyBulk)
		for i := range items {
			items[i] = noisy(noisyPayload)
		}
		if _, err := sdk.SubmitBatch(ctx, t.client, echo, items); err != nil && ctx.Err() == nil {
			return err
		}
		taken.Add(noisyBulk)
	}
	return nil
}

// paced has small tasks come at a steady rate.
func (t *tenant) paced(ctx context.Context, m *machine, perSecond float64, span time.Duration) (Values, error) {
	warm := int(warmUp(span).Seconds() * perSecond)
	s := newSchedule(perSecond, warm+int(span.Seconds()*perSecond))
	takes := make([]time.Duration, len(s.ended))
	group, inner := errgroup.WithContext(ctx)
	s.begin = time.Now()
	for i := range s.ended {
		select {
		case <-time.After(time.Until(s.due(i))):
		case <-inner.Done():
			return nil, group.Wait()
		}
		group.Go(func() error {
			job, err := echo.Submit(inner, t.client, noisy(m.Payload))
			takes[i] = time.Since(s.due(i))
			if err == nil {
				_, err = job.Await(inner)
			}
			if err != nil {
				return fmt.Errorf("task %d: %w", i, err)
			}
			s.over(i, time.Since(s.begin))
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	values := s.values(warm)
	values[keyTaken] = quantile(takes[warm:], 0.99)
	return values, nil
}
