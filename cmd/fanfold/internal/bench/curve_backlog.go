package bench

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
)

const (
	keyDrain     = "drain_per_s"
	keySubmit    = "submit_per_s"
	keyFillTasks = "fill_per_s" // submit rate while the backlog is built
	keySettle    = "settle_s"   // time from then until the nodes are idle, at most a minute

	// Fanfold's goal is to hold targetBacklog tasks in less than targetMemoryMiB of memory.
	targetBacklog   = 10_000_000
	targetMemoryMiB = 1024
	// minRateRatio is the fraction of the baseline rate that must remain at targetBacklog.
	minRateRatio = 0.8
	// baselineBacklog is the backlog at which the baseline rate is measured.
	baselineBacklog = 10_000
)

// backlogCurve measures how the number of queued tasks affects throughput, latency and memory.
var backlogCurve = &curve{
	name: "backlog", title: "Backlog size",
	caption: "The given number of tasks wait in a queue on otherwise idle nodes. Another 20,000 are submitted, and " +
		"the first 20,000 are drained. Latency is measured on another queue, with one task per client at a " +
		"time.",
	axis: plot.Axis{Label: "tasks waiting", Log: true},
	panels: []panel{
		{
			label: "throughput (tasks/s)",
			keys:  []string{keyDrain, keySubmit, keyRate, keyFillTasks},
			names: []string{"drain", "bulk submit", "the other queue", "submitting the backlog"},
		},
		latencyPanel,
		{label: memoryPanel.label, keys: memoryPanel.keys, names: memoryPanel.names, aim: targetMemoryMiB, aimName: "at most 1 GiB"},
		logPanel,
	},
	maxSize: 1_000_000, timeout: 10 * time.Minute, sizes: sizesFromZero(1000, 10), sharedCluster: true,
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		waiting := 0
		return func(ctx context.Context, m *machine, x float64) (Values, error) {
			return m.backlogPoint(ctx, int(x), &waiting)
		}
	},
	verdicts: func(points []Point) (all []Verdict) {
		little, deep := pointAt(points, baselineBacklog), pointAt(points, targetBacklog)
		if little == nil || deep == nil {
			return nil
		}
		for _, m := range []struct{ key, name string }{{keyDrain, "drain"}, {keySubmit, "bulk submit"}, {keyRate, "the other queue"}} {
			ratio := deep[m.key] / little[m.key]
			all = append(all, Verdict{
				Aim: fmt.Sprintf("%s with %s waiting at least %g of that with %s",
					m.name, plot.SI(targetBacklog), minRateRatio, plot.SI(baselineBacklog)),
				Value: ratio, Unit: "of its rate", Held: ratio >= minRateRatio,
			})
		}
		return append(all, Verdict{
			Aim:   fmt.Sprintf("resident size with %s waiting under 1 GiB", plot.SI(targetBacklog)),
			Value: deep[keyRSS], Unit: "MiB", Held: deep[keyRSS] < targetMemoryMiB,
		})
	},
}

// drainSize returns the number of tasks in a measured drain: 20,000, or proportionally fewer if a
// point lasts less than the default 5 s.
func (m *machine) drainSize() int {
	return max(100, int(20_000*min(1, m.Span.Seconds()/5)))
}

func (m *machine) backlogPoint(ctx context.Context, x int, waiting *int) (Values, error) {
	meter, err := m.meter(ctx)
	if err != nil {
		return nil, err
	}
	sample := m.drainSize()
	values := Values{}
	if missing := x - *waiting; missing > 0 {
		m.Note("backlog: submitting %d", missing)
		started := time.Now()
		if err := m.fill(ctx, missing, m.Payload); err != nil {
			return nil, err
		}
		values[keyFillTasks] = rate(missing, time.Since(started))
		*waiting = x
	}
	settled, err := m.settle(ctx)
	if err != nil {
		return nil, err
	}
	values[keySettle] = settled.Seconds()
	started := time.Now()
	if err := m.fill(ctx, sample, m.Payload); err != nil {
		return nil, err
	}
	values[keySubmit] = rate(sample, time.Since(started))
	*waiting += sample
	perSecond, ended, err := m.drainOf(ctx, sample, oneWorker(map[string]int{"default": m.Clients}), "default")
	if err != nil {
		return nil, err
	}
	*waiting -= ended
	values[keyDrain] = perSecond
	f, err := m.fleet(ctx, oneWorker(map[string]int{"side": m.Clients}))
	if err != nil {
		return nil, err
	}
	defer f.end()
	side, err := m.closedLoop(ctx, m.Clients, m.Payload, onQueue("side"))
	if err != nil {
		return nil, err
	}
	whole := Values{}
	if err := meter.read(ctx, whole); err != nil {
		return nil, err
	}
	side[keyRSS], side[keyAnon] = whole[keyRSS], whole[keyAnon] // peak over the whole point, not only its last phase
	maps.Copy(side, values)
	return side, nil
}

// settle waits up to a minute for the nodes to become idle, and returns how long it waited. Nodes
// keep flushing and compacting after submissions have been acknowledged.
func (m *machine) settle(ctx context.Context) (time.Duration, error) {
	const (
		longest = time.Minute
		idle    = 0.05 // fraction of one CPU
	)
	started := time.Now()
	for time.Since(started) < longest {
		before, at := m.cpu(), time.Now()
		if err := sleep(ctx, min(m.Span, time.Second)); err != nil {
			return 0, err
		}
		if m.cpu()-before < idle*time.Since(at).Seconds() {
			break
		}
	}
	return time.Since(started), nil
}

// pointAt returns the values at size x, or nil if it was not measured.
func pointAt(points []Point, x float64) Values {
	for _, p := range points {
		if p.X == x {
			return p.Values
		}
	}
	return nil
}
