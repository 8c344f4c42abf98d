package flows

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	defaultSpan = 30 * time.Second
	// drainTimeout is how long a phase waits for its last workflows.
	drainTimeout = time.Minute
)

// Workload is a workflow, and the two loads under which it is measured.
type Workload struct {
	Kind    Kind
	Clients int     // at the maximum rate, each has one workflow in flight
	Rate    float64 // workflows per second while the latency is measured; every system must sustain it
	// LatencyOnly leaves out the maximum rate.
	LatencyOnly bool
}

// Workloads holds the workloads by name.
var Workloads = map[string]Workload{
	"W10": {Kind: Steps, Clients: 128, Rate: 20},
	"W11": {Kind: Calls, Clients: 64, Rate: 5},
	"W12": {Kind: FanOut, Clients: 8, Rate: 0.5},
	// The harness delays every connection through a relay, whose CPU time would limit the rate.
	"W13": {Kind: Calls, Clients: 64, Rate: 5, LatencyOnly: true},
}

// Run measures the latency at the fixed rate and then, unless LatencyOnly is set, the maximum rate.
// Each takes 30 s or PEER_SECONDS. It fails if a workflow fails, a result is wrong, or a step is
// skipped or repeated.
func (w Workload) Run(ctx context.Context, system System) (map[string]any, error) {
	span, err := configuredSpan()
	if err != nil {
		return nil, err
	}
	clients := make([]Client, w.Clients)
	for i := range clients {
		if clients[i], err = system.Connect(); err != nil {
			return nil, err
		}
	}
	l := load{Workload: w, system: system, clients: clients}
	// Clients connect on first use, which must not count as latency.
	if _, err := l.runPhase(ctx, 0, l.saturate); err != nil {
		return nil, fmt.Errorf("first workflows: %w", err)
	}
	// The latency comes first, because compactions and vacuums go on after the maximum rate.
	paced, err := l.measure(ctx, span, l.pace)
	if err != nil {
		return nil, fmt.Errorf("at %v per second: %w", w.Rate, err)
	}
	result := map[string]any{
		"seconds":      span.Seconds(),
		"concurrency":  w.Clients,
		"paced_per_s":  w.Rate,
		"paced_n":      len(paced.latencies),
		"paced_p50_ms": paced.quantile(.5),
		"paced_p99_ms": paced.quantile(.99),
	}
	if w.LatencyOnly {
		return result, nil
	}
	if system.Saturating != nil {
		if err := system.Saturating(); err != nil {
			return nil, err
		}
	}
	saturated, err := l.measure(ctx, span, l.saturate)
	if err != nil {
		return nil, fmt.Errorf("at the maximum rate: %w", err)
	}
	result["workflows"] = len(saturated.latencies)
	result["workflows_per_s"] = rounded(float64(len(saturated.latencies)) / saturated.took.Seconds())
	return result, nil
}

func configuredSpan() (time.Duration, error) {
	seconds := os.Getenv("PEER_SECONDS")
	if seconds == "" {
		return defaultSpan, nil
	}
	span, err := time.ParseDuration(seconds + "s")
	if err != nil || span <= 0 {
		return 0, fmt.Errorf("PEER_SECONDS is %q: want a positive number", seconds)
	}
	return span, nil
}

// load is a workload with its clients.
type load struct {
	Workload
	system  System
	clients []Client
}

// schedule decides when workflows start. It starts at least one, and returns when all have finished
// or ctx has ended. run runs one workflow.
type schedule func(ctx context.Context, span time.Duration, run func(Client))

// saturate has each client run one workflow after another.
func (l load) saturate(ctx context.Context, span time.Duration, run func(Client)) {
	end := time.Now().Add(span)
	var all sync.WaitGroup
	for _, client := range l.clients {
		all.Go(func() {
			run(client)
			for time.Now().Before(end) && ctx.Err() == nil {
				run(client)
			}
		})
	}
	all.Wait()
}

// pace starts workflows at even intervals. It does not wait for earlier ones, because a system that
// stalls would then have fewer slow samples.
func (l load) pace(ctx context.Context, span time.Duration, run func(Client)) {
	interval := time.Duration(float64(time.Second) / l.Rate)
	started := time.Now()
	var all sync.WaitGroup
	for i := 0; time.Duration(i)*interval < span && ctx.Err() == nil; i++ {
		time.Sleep(time.Until(started.Add(time.Duration(i) * interval)))
		all.Go(func() { run(l.clients[i%len(l.clients)]) })
	}
	all.Wait()
}

// measure warms the system up for a sixth of span, and then runs a phase of span.
func (l load) measure(ctx context.Context, span time.Duration, start schedule) (phase, error) {
	if _, err := l.runPhase(ctx, span/6, start); err != nil {
		return phase{}, err
	}
	if l.system.Warmed != nil {
		if err := l.system.Warmed(); err != nil {
			return phase{}, err
		}
	}
	return l.runPhase(ctx, span, start)
}

// phase is the outcome of a schedule. It begins and ends with no workflow in flight, so that its
// steps can be counted exactly.
type phase struct {
	latencies []time.Duration // of each workflow, sorted
	took      time.Duration   // until the last workflow finished
}

func (l load) runPhase(ctx context.Context, span time.Duration, start schedule) (phase, error) {
	ctx, cancel := context.WithTimeout(ctx, span+drainTimeout)
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var p phase
	var mu sync.Mutex // guards p.latencies
	before := executed.Load()
	started := time.Now()
	start(ctx, span, func(client Client) {
		latency, err := l.runOne(ctx, client)
		if err != nil {
			fail(err)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		p.latencies = append(p.latencies, latency)
	})
	p.took = time.Since(started)
	if err := context.Cause(ctx); err != nil {
		return phase{}, err
	}
	got := int(executed.Load() - before)
	if want := len(p.latencies) * l.Kind.steps(); got != want {
		return phase{}, fmt.Errorf("%d workflows ran %d steps, want %d", len(p.latencies), got, want)
	}
	slices.Sort(p.latencies)
	return p, nil
}

// runOne runs a workflow, checks its result, and returns its latency.
func (l load) runOne(ctx context.Context, client Client) (time.Duration, error) {
	in := newInput()
	started := time.Now()
	got, err := client(ctx, l.Kind, in)
	if err != nil {
		return 0, err
	}
	if want := l.Kind.result(in); got != want {
		return 0, fmt.Errorf("workflow %d returned %d, want %d", in.ID, got, want)
	}
	return time.Since(started), nil
}

// quantile returns a latency in milliseconds. q must be below 1.
func (p phase) quantile(q float64) float64 {
	latency := p.latencies[int(q*float64(len(p.latencies)))]
	return rounded(latency.Seconds() * 1000)
}

func rounded(v float64) float64 { return math.Round(v*1000) / 1000 }
