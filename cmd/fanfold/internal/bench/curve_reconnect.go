package bench

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
	"github.com/fanfold/fanfold/sdk"
)

const (
	keyServed  = "workers_served"
	keyElected = "kill_to_election_s"
	keyFirst   = "election_to_first_start_s"
	keyAll     = "election_to_all_served_s"
	keyLost    = "sessions_lost"
	keyCrashes = "attempts_lost"

	failovers = 3
	// slowTaskDuration is how long each task runs. It is shorter than an election, so that all
	// slots are free when the new leader takes over.
	slowTaskDuration = 500 * time.Millisecond
	// firstStartAim is the goal for the time from an election to the first task start.
	firstStartAim = time.Second
	// servedTimeout limits the wait for every worker to get a task from the new leader.
	servedTimeout = time.Minute
)

// reconnectCurve measures how quickly workers get tasks again after the leader is killed.
var reconnectCurve = &curve{
	name: "reconnect", title: "Worker recovery after a leader failure",
	caption: "Each worker has its own connection and one slot; tasks take 0.5 s. The leader is killed (kill -9) " +
		"three times. A worker counts as served when it starts a task from the new leader.",
	axis: plot.Axis{Label: "seconds since the new leader's election"},
	panels: []panel{
		{label: "workers served", keys: []string{keyServed}, names: []string{""}},
	},
	nodes: 3, maxSize: 1000, timeout: 4 * time.Minute,
	measureAll: func(ctx context.Context, m *machine, to float64, add func(Point)) error {
		return m.reconnects(ctx, int(to), add)
	},
	verdicts: func(points []Point) []Verdict {
		slowest := -1.0
		for _, p := range points {
			if first, ok := p.Values[keyFirst]; ok {
				slowest = max(slowest, first)
			}
		}
		if slowest < 0 {
			return nil
		}
		return []Verdict{{
			Aim: fmt.Sprintf("first start within %v of the election, the slowest of the failovers", firstStartAim), Value: slowest, Unit: "s",
			Held: slowest <= firstStartAim.Seconds(),
		}}
	},
}

// startLog records when each worker started its first task after a given time.
type startLog struct {
	mu    sync.Mutex
	since time.Time // nothing is recorded while this is zero
	first map[int]time.Time
}

func (r *startLog) begin(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.since, r.first = since, map[int]time.Time{}
}

func (r *startLog) started(worker int) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.first[worker]; !ok && !r.since.IsZero() {
		r.first[worker] = now
	}
}

func (r *startLog) served() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.first)
}

// spans returns each worker's delay until its first start, in ascending order.
func (r *startLog) spans() (all []time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, at := range r.first {
		all = append(all, at.Sub(r.since))
	}
	slices.Sort(all)
	return all
}

func (m *machine) reconnects(ctx context.Context, workers int, add func(Point)) error {
	r := &startLog{}
	m.Note("reconnect: submitting tasks and connecting %d workers", workers)
	// Queue a minute of work for every worker, so that none runs out of tasks.
	if err := m.fill(ctx, workers*int(time.Minute/slowTaskDuration), m.Payload); err != nil {
		return err
	}
	config := manyWorkers(workers, 1)
	config.tasksOf = func(i int) []sdk.Registrable { return []sdk.Registrable{slowEcho(r, i)} }
	f, err := m.fleet(ctx, config)
	if err != nil {
		return err
	}
	defer f.end()
	for round := range failovers {
		if err := sleep(ctx, 2*slowTaskDuration); err != nil {
			return err
		}
		series := fmt.Sprintf("failover %d", round+1)
		points, err := m.measureReconnect(ctx, f, r, workers, series)
		for _, p := range points {
			add(p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// slowEcho returns one worker's echo task, which records its start in r and then sleeps.
func slowEcho(r *startLog, worker int) sdk.Registrable {
	return sdk.NewTask("bench.echo", func(ctx context.Context, item Item) (Done, error) {
		r.started(worker)
		return Done{ID: item.ID}, sleep(ctx, slowTaskDuration)
	})
}

// measureReconnect kills the leader, waits until every worker has started a task from the new
// leader, and then restarts the killed node.
func (m *machine) measureReconnect(ctx context.Context, f *fleet, r *startLog, workers int, series string) ([]Point, error) {
	before, err := m.status(ctx)
	if err != nil {
		return nil, err
	}
	old := m.leader
	old.Process.Kill()
	killed := time.Now()
	leader, err := m.awaitElection(ctx, old, before.GetTerm())
	if err != nil {
		return nil, err
	}
	elected := time.Now()
	r.begin(elected)
	m.leader = leader
	waiting, cancel := context.WithTimeoutCause(ctx, servedTimeout, fmt.Errorf("not all workers were served within %v", servedTimeout))
	defer cancel()
	waited := m.waitUntil(waiting, f, func() (bool, error) { return r.served() == workers, nil })
	spans := r.spans()
	values := Values{keyElected: elected.Sub(killed).Seconds(), keyServed: float64(len(spans))}
	if len(spans) > 0 {
		values[keyFirst] = spans[0].Seconds()
		values["election_to_half_served_s"] = quantile(spans, 0.5) / 1000
	}
	if waited == nil {
		values[keyAll] = spans[len(spans)-1].Seconds()
	}
	if after, err := m.status(ctx); err == nil {
		values[keyLost] = float64(after.GetCounters().GetSessionsLost() - before.GetCounters().GetSessionsLost())
		values[keyCrashes] = float64(after.GetCounters().GetCrashes() - before.GetCounters().GetCrashes())
	}
	points := stepPoints(spans, series)
	last := &points[len(points)-1]
	maps.Copy(last.Values, values)
	if waited != nil {
		return points, waited
	}
	if err := m.cluster.Start(old); err != nil {
		return points, err
	}
	return points, m.awaitCatchUp(ctx, old)
}

// stepPoints returns about twenty points that plot the number of served workers over time.
func stepPoints(spans []time.Duration, series string) []Point {
	points := []Point{{Series: series, Step: true, Values: Values{keyServed: 0}}}
	apart := max(1, len(spans)/20)
	for i := range spans {
		if i == 0 || (i+1)%apart == 0 || i == len(spans)-1 {
			points = append(points, Point{X: spans[i].Seconds(), Series: series, Step: true, Values: Values{keyServed: float64(i + 1)}})
		}
	}
	points[len(points)-1].Step = false
	return points
}
