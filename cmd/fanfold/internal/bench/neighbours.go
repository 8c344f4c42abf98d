package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/child"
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

const (
	noisyNamespace = "loud"
	floodSlots     = 64
)

// flood is one way of overloading a cluster.
type flood struct {
	name    string
	clients int
	// once submits one unit of work and waits for its last job, so that no backlog outlasts the
	// flood.
	once func(context.Context, *sdk.Client) error
}

var floods = []flood{
	{"large tasks", 8, batches(64, 16<<10)},
	{"small tasks", 8, batches(1000, 200)},
	{"uploads", 8, batches(1, 500<<10)},
	{"maps", 4, func(ctx context.Context, c *sdk.Client) error {
		job, err := mapAndFold.Submit(ctx, c, plan{N: 10_000, Bytes: 20})
		if err == nil {
			_, err = job.Await(ctx)
		}
		return err
	}},
}

func batches(n, bytes int) func(context.Context, *sdk.Client) error {
	return func(ctx context.Context, c *sdk.Client) error {
		items := make([]Item, n)
		for i := range items {
			items[i] = randomItem(bytes)
		}
		jobs, err := sdk.SubmitBatch(ctx, c, echo, items)
		if err == nil {
			_, err = jobs[n-1].Await(ctx)
		}
		return err
	}
}

// Flood runs the clients and the worker of the noisy neighbor in the neighbours workload. When ctx
// is done, it finishes the work in progress and returns.
func Flood(ctx context.Context, name string, addresses []string, certificates string) (err error) {
	at := slices.IndexFunc(floods, func(f flood) bool { return f.name == name })
	if at < 0 {
		return fmt.Errorf("unknown flood %q", name)
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopTimeout, end) })()
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: addresses, Namespace: noisyNamespace, Certificates: certificates})
	if err != nil {
		return err
	}
	noisy := newTenant(life, client, floodSlots)
	defer func() { err = errors.Join(err, noisy.end()) }()
	group, inner := errgroup.WithContext(life)
	for range floods[at].clients {
		group.Go(func() (err error) {
			for ctx.Err() == nil && err == nil {
				err = floods[at].once(inner, client)
			}
			return err
		})
	}
	if err = group.Wait(); life.Err() != nil {
		return fmt.Errorf("the flood did not finish within %v of being stopped: it runs at the lowest CPU priority, "+
			"so measure on an idle machine", stopTimeout)
	}
	return err
}

// start runs Flood in a separate process at the lowest CPU priority. The process stands in for the
// neighbor's own machine: no cluster can protect a client from another that takes its CPU or fills
// its heap.
func (f flood) start(m *machine) (*child.Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	line := []string{self, "bench", "flood", f.name, strings.Join(m.cluster.Addresses(), ","), m.certs}
	for _, last := range [][]string{{"chrt", "--idle", "0"}, {"nice", "-n", "19"}} {
		if _, err := exec.LookPath(last[0]); err == nil {
			line = append(last, line...)
			break
		}
	}
	return child.StartExecutable(line[0], "flood of "+f.name, filepath.Join(m.Dir, "flood.log"), line[1:]...)
}
