package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resourceusage"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

const (
	lossRounds = 5
	lossSpan   = 3 * time.Second // duration of the load around one leader failure
	lossRate   = 500             // tasks per second
)

// losses lists the ways in which the leader is made to fail.
var losses = []struct {
	name string
	lose func(*child.Process, context.Context) error
}{
	{"stopped", (*child.Process).Stop},
	{"killed", func(p *child.Process, _ context.Context) error { p.Kill(); return nil }},
	{"silent", func(p *child.Process, _ context.Context) error { return p.Freeze() }},
}

// failover measures how the loss of the leader affects latency under a steady load. Latency runs
// from a task's intended send time to its result. Any failed call fails the workload.
func failover(ctx context.Context, m *machine) (values []Value, err error) {
	if m.Nodes < 3 {
		return nil, errors.New("failover needs another node to take over: use --nodes 3")
	}
	client, err := m.newClient("")
	if err != nil {
		return nil, err
	}
	t := newTenant(ctx, client, m.Clients)
	defer func() { err = errors.Join(err, t.end()) }()
	for _, loss := range losses {
		var elected, p99, slowest []float64
		for range lossRounds {
			v, err := t.measureLoss(ctx, m, loss.lose)
			if err != nil {
				return nil, fmt.Errorf("the leader is %s: %w", loss.name, err)
			}
			elected = append(elected, 1000*v[keyElected])
			p99 = append(p99, v[keyP99])
			slowest = append(slowest, v[keyMax])
		}
		values = append(values,
			Value{loss.name + ": next leader, median", median(elected), "ms"},
			Value{loss.name + ": next leader, worst", slices.Max(elected), "ms"},
			Value{loss.name + ": p99 of tasks, median", median(p99), "ms"},
			Value{loss.name + ": slowest task of all", slices.Max(slowest), "ms"})
	}
	return values, nil
}

// measureLoss measures one leader failure, and then restarts the node.
func (t *tenant) measureLoss(ctx context.Context, m *machine, lose func(*child.Process, context.Context) error) (values Values, err error) {
	before, err := m.status(ctx)
	if err != nil {
		return nil, err
	}
	old := m.leader
	var took time.Duration
	group, inner := errgroup.WithContext(ctx)
	group.Go(func() error {
		spans, err := t.paced(inner, m, lossRate, warmUp(lossSpan)+lossSpan)
		spans = spans[int(warmUp(lossSpan).Seconds()*lossRate):]
		values = Values{keyP99: quantile(spans, 0.99), keyMax: quantile(spans, 1)}
		return err
	})
	group.Go(func() (err error) {
		if err := sleep(inner, warmUp(lossSpan)+lossSpan/4); err != nil {
			return err
		}
		began := time.Now()
		// Keep the old process's CPU time in the total, because its replacement starts from zero.
		m.cpuBefore -= resourceusage.CPU(old.Process.PID())
		group.Go(func() error { return lose(old.Process, inner) })
		m.leader, err = m.awaitElection(inner, old, before.GetTerm())
		took = time.Since(began)
		return err
	})
	err = group.Wait()
	old.Process.Kill()
	if err != nil {
		return nil, err
	}
	values[keyElected] = took.Seconds()
	if err := m.cluster.Start(old); err != nil {
		return nil, err
	}
	return values, m.awaitCatchUp(ctx, old)
}
