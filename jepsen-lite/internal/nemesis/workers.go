package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

// These faults test the leases of workers. Their lengths suit the workload "workers", in which the
// workers with an even number have a lease of 5 s, and the others one of a minute.

func init() {
	for _, n := range []Nemesis{
		{
			Name: "starve-worker", About: "starve a worker of CPU: one core and hundreds of busy goroutines",
			Least: 30 * time.Second, Most: 35 * time.Second, Strike: starveWorker,
		},
		{
			Name: "long-outage", About: "kill all nodes, and restart them after more than one lease",
			Least: 7 * time.Second, Most: 12 * time.Second, Strike: killAll,
		},
		{
			Name: "power-cut", About: "kill all nodes and workers at once, and restart them later",
			Least: 500 * time.Millisecond, Most: 3 * time.Second, Strike: powerCut,
		},
		{
			Name: "evictions", About: "kill and restart all workers, three to five times in a row",
			Least: 10 * time.Millisecond, Most: 100 * time.Millisecond, Strike: evictions,
		},
		{
			Name: "leader-churn", About: "freeze a worker permanently, and change the leader several times per lease",
			Least: 16 * time.Second, Most: 20 * time.Second, Strike: leaderChurn,
		},
	} {
		n.Workload, n.Reachable, n.Lead = "workers", true, 5*time.Second
		register(n)
	}
}

// starveWorker asks a worker with a long lease to starve itself. Only the workers of the workload
// "workers" watch for the request.
func starveWorker(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	w := s.Workers[2*r.IntN((len(s.Workers)+1)/2)]
	request := filepath.Join(filepath.Dir(w.Log), fmt.Sprint("starve-", w.Process.PID()))
	began := time.Now()
	return w.ID, func(context.Context) (string, error) {
		if err := os.Remove(request); err != nil || os.Remove(request+".started") != nil {
			return "", err
		}
		return fmt.Sprintf("process %d was starved for %v", w.Process.PID(), time.Since(began).Round(time.Millisecond)), nil
	}, os.WriteFile(request, nil, 0o644)
}

func powerCut(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	_, startNodes, err := killAll(ctx, s, r) // first, so that no leader sees a worker end
	killWorkers(s)
	return "all nodes and workers", func(ctx context.Context) (string, error) {
		if _, err := startNodes(ctx); err != nil {
			return "", err
		}
		return fmt.Sprintf("%d processes were killed", len(s.Nodes)+len(s.Workers)), startWorkers(s)
	}, err
}

func killWorkers(s *testcluster.Site) {
	for _, w := range s.Workers {
		w.Process.Kill()
	}
}

func startWorkers(s *testcluster.Site) (err error) {
	for _, w := range s.Workers {
		err = errors.Join(err, s.StartWorker(w))
	}
	return err
}

// evictionEvery is long enough for the tasks of evicted workers to start again, and shorter than
// the long ones.
const evictionEvery = 4 * time.Second

func evictions(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	n := 3 + r.IntN(3)
	for i := range n {
		if i > 0 {
			wait.Sleep(ctx, evictionEvery)
		}
		killWorkers(s)
		if err := startWorkers(s); err != nil {
			return "", nil, err
		}
	}
	return "all workers", func(context.Context) (string, error) { return fmt.Sprintf("they were killed %d times", n), nil }, nil
}

// churnEvery is the time between two changes of the leader.
const churnEvery = 2 * time.Second

// leaderChurn freezes a worker with a short lease, whose connections stay open like those of a
// machine that has lost power. It transfers leadership until it is healed.
func leaderChurn(_ context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
	w := s.Workers[min(1, len(s.Workers)-1)]
	w.Process.MarkEnded()
	if err := w.Process.Freeze(); err != nil {
		return "", nil, err
	}
	churning, stop := context.WithCancel(context.Background())
	changes := make(chan int)
	go func() {
		n := 0
		for wait.Sleep(churning, churnEvery) {
			if _, await, err := transfer(churning, s, nil); err == nil {
				if effect, _ := await(churning); effect != "" {
					n++
				}
			}
		}
		changes <- n
	}()
	return w.ID, func(context.Context) (string, error) {
		stop()
		effect := ""
		if n := <-changes; n > 0 {
			effect = fmt.Sprintf("the leader changed %d times", n)
		}
		w.Process.Kill()
		return effect, s.StartWorker(w)
	}, nil
}
