package bench

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
	"github.com/fanfold/fanfold/sdk"
)

const (
	keyP999   = "p999_ms"
	keyMax    = "max_ms"
	keyFailed = "not_taken"
	keySent   = "sent_per_s"
)

// pacedCurve measures latency under open-loop load. Closed-loop clients wait for each result before
// they send the next task, so they slow down with the cluster and hide its pauses (coordinated
// omission). Here each task has a fixed send time, and its latency is measured from that time.
var pacedCurve = &curve{
	name: "paced", title: "Latency at a steady rate",
	caption: "Tasks are submitted at a fixed rate. Latency runs from a task's intended send time to the end of its " +
		"handler, so late sends count.",
	axis: plot.Axis{Label: "offered load (tasks/s)", Log: true},
	panels: []panel{
		{label: "completed (tasks/s)", keys: []string{keyRate}, names: []string{"tasks/s"}},
		{
			label: "intended send to handler end (ms)",
			keys:  []string{keyP50, keyP99, keyMax},
			names: []string{"median", "99th percentile", "slowest"},
		},
		memoryPanel, logPanel,
	},
	nodes: 3, maxSize: 20_000, timeout: 5 * time.Minute, sizes: sizesFrom(625, 2),
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		return func(ctx context.Context, m *machine, x float64) (Values, error) { return m.pacedPoint(ctx, x) }
	},
}

// schedule holds the send times of evenly spaced tasks, and records when each one finishes.
type schedule struct {
	begin time.Time
	every time.Duration
	ended []atomic.Int64 // each task's finish time since begin; 0 if pending, negative if rejected
	left  sync.WaitGroup
}

func newSchedule(perSecond float64, tasks int) *schedule {
	s := &schedule{every: time.Duration(float64(time.Second) / perSecond), ended: make([]atomic.Int64, tasks)}
	s.left.Add(tasks)
	return s
}

func (s *schedule) due(i int) time.Time { return s.begin.Add(time.Duration(i) * s.every) }

// finish records the outcome of task i. Only the first call counts if a task runs twice, or runs
// although its submission returned an error.
func (s *schedule) finish(i int, since time.Duration) {
	if s.ended[i].CompareAndSwap(0, int64(since)) {
		s.left.Done()
	}
}

// values returns the rate and latency quantiles. Tasks before index first are warm-up.
func (s *schedule) values(first int) Values {
	var spans []time.Duration
	inTime := 0
	last := time.Duration(len(s.ended)) * s.every
	from := time.Duration(first) * s.every
	for i := first; i < len(s.ended); i++ {
		ended := time.Duration(s.ended[i].Load())
		if ended > 0 {
			spans = append(spans, ended-time.Duration(i)*s.every)
		}
	}
	for i := range s.ended {
		if ended := time.Duration(s.ended[i].Load()); ended > 0 && ended >= from && ended < last {
			inTime++
		}
	}
	return Values{
		keyRate: rate(inTime, last-from), keyP50: quantile(spans, 0.5), keyP99: quantile(spans, 0.99),
		keyP999: quantile(spans, 0.999), keyMax: quantile(spans, 1),
	}
}

func (m *machine) pacedPoint(ctx context.Context, perSecond float64) (Values, error) {
	warm := int(warmUp(m.Span).Seconds() * perSecond)
	s := newSchedule(perSecond, warm+int(m.Span.Seconds()*perSecond))
	task := sdk.NewTask("bench.paced", func(_ context.Context, item Item) (Done, error) {
		s.finish(item.ID, max(time.Since(s.begin), 1))
		return Done{ID: item.ID}, nil
	})
	f, err := m.fleet(ctx, fleetConfig{workers: 1, tasks: []sdk.Registrable{task}, worker: func(int) sdk.WorkerConfig {
		return sdk.WorkerConfig{Queues: map[string]int{"default": 2 * totalSlots}}
	}})
	if err != nil {
		return nil, err
	}
	defer f.end()
	meter, err := m.meter(ctx)
	if err != nil {
		return nil, err
	}
	var failed atomic.Int64
	var firstErr atomic.Pointer[error]
	s.begin = time.Now()
	for i := range s.ended {
		if wait := time.Until(s.due(i)); wait > 0 {
			time.Sleep(wait)
		}
		item := randomItem(m.Payload)
		item.ID = i
		go func() {
			if _, err := task.Submit(ctx, m.client, item); err != nil {
				failed.Add(1)
				firstErr.CompareAndSwap(nil, &err)
				s.finish(i, -1)
			}
		}()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	sent := time.Since(s.begin)
	all := make(chan struct{})
	go func() {
		s.left.Wait()
		close(all)
	}()
	select {
	case <-all:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	values := s.values(warm)
	if n := failed.Load(); n > 0 {
		values[keyFailed] = float64(n)
		m.Note("paced: %d submissions were rejected: %v", n, *firstErr.Load())
	}
	values[keySent] = rate(len(s.ended), sent)
	if err := meter.read(ctx, values); err != nil {
		return nil, err
	}
	if values[keyFailed] == float64(len(s.ended)) {
		return nil, fmt.Errorf("no submission was accepted: %w", *firstErr.Load())
	}
	return values, nil
}
