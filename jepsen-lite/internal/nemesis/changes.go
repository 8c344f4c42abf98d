package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// These faults replace or misconfigure machines instead of crashing them. Their lengths suit the
// SDK's default settings, which the workload "defaults" has. Each takes its time in Strike, because
// the end of a short run would otherwise heal it before it proves anything.

func init() {
	for _, n := range []Nemesis{
		{
			Name: "deploy", About: "replace all workers in turn, three times, with a grace period that is too short", Strike: deploy,
			Proves: &Rule{"W5", "a worker that has announced its shutdown counts no crash and costs no task"},
		},
		{
			Name: "failing-worker", About: "make one live worker fail every task", Strike: failingWorker,
			Proves: &Rule{"W6", "no retry goes to a worker that keeps failing while the others work"},
		},
		{
			Name: "hidden-leader", About: "cut the leader off from clients and workers, but not from the other nodes", Strike: hiddenLeader,
			Proves: &Rule{"W7", "clients and workers that reach only followers are served, and lose no session"},
		},
	} {
		n.Workload, n.Reachable, n.Lead = "defaults", true, 8*time.Second
		register(n)
	}
}

const (
	shortGrace = time.Second
	// failingFor exceeds the default backoff of 15 s, and hiddenFor the default lease.
	failingFor = 24 * time.Second
	hiddenFor  = 20 * time.Second
	// noticeWithin is the time for a worker's first failure to reach the leader.
	noticeWithin = 3 * time.Second
	// observeTimeout limits a wait for the cluster after a fault.
	observeTimeout = 30 * time.Second
)

// fleet is what the leader knows of the workers.
type fleet struct {
	*apiv1.Counters
	workers []*apiv1.Worker
}

// steadyFleet waits until the leader has no session that is about to end, so that earlier faults do
// not change the counters later.
func steadyFleet(ctx context.Context, s *testcluster.Site) (f fleet, err error) {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	for {
		f, err = readFleet(ctx, s)
		if err == nil && !slices.ContainsFunc(f.workers, func(w *apiv1.Worker) bool { return w.Away || w.Draining }) {
			return f, nil
		}
		if !wait.Sleep(ctx, 200*time.Millisecond) {
			return f, errors.Join(errors.New("the sessions of stopped workers have not ended"), err)
		}
	}
}

func readFleet(ctx context.Context, s *testcluster.Site) (fleet, error) {
	leader, err := s.AwaitLeader(ctx)
	if err != nil {
		return fleet{}, err
	}
	api, err := s.API(leader)
	if err != nil {
		return fleet{}, err
	}
	list, err := api.ListWorkers(ctx, &apiv1.ListWorkersRequest{})
	if err != nil {
		return fleet{}, err
	}
	status, err := s.Status(ctx, leader)
	return fleet{status.GetCounters(), list.Workers}, err
}

func deploy(ctx context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
	before, err := steadyFleet(ctx, s)
	if err != nil {
		return "", nil, err
	}
	killed := 0
	for _, w := range slices.Repeat(s.Workers, 3) {
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shortGrace)
		if w.Process.Stop(grace) != nil {
			killed++
		}
		<-grace.Done()
		cancel()
		if err := s.StartWorker(w); err != nil {
			return "", nil, err
		}
	}
	return "all workers", func(ctx context.Context) (string, error) {
		after, err := steadyFleet(ctx, s)
		if err != nil || killed == 0 {
			return "", err
		}
		if crashes, dead := after.Crashes-before.Crashes, after.Dead-before.Dead; crashes+dead > 0 {
			err = &Broken{fmt.Sprintf("a deploy has counted %d crashes, and %d tasks are dead", crashes, dead)}
		}
		return fmt.Sprintf("%d workers were killed %v into their shutdown", killed, shortGrace), err
	}, nil
}

func failingWorker(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	if len(s.Workers) < 2 {
		return "", nil, errors.New("it needs at least two workers")
	}
	w := s.Workers[r.IntN(len(s.Workers))]
	request := filepath.Join(filepath.Dir(w.Log), fmt.Sprint("fail-", w.Process.PID()))
	if err := os.WriteFile(request, nil, 0o644); err != nil {
		return "", nil, err
	}
	wait.Sleep(ctx, failingFor)
	return w.ID, func(context.Context) (string, error) {
		failures, err := os.ReadFile(request)
		if err = errors.Join(err, os.Remove(request)); err != nil || len(failures) == 0 {
			return "", err
		}
		return fmt.Sprintf("it failed %d attempts", strings.Count(string(failures), "\n")), checkFailures(string(failures))
	}, nil
}

// checkFailures looks for retries among the attempts that a failing worker has recorded.
func checkFailures(lines string) error {
	var firstMS int64
	var retried []string
	for line := range strings.Lines(lines) {
		var attempt, ms int64
		var job string
		if _, err := fmt.Sscan(line, &attempt, &job, &ms); err != nil {
			return fmt.Errorf("invalid record of a failure %q: %w", line, err)
		}
		firstMS = cmp.Or(firstMS, ms)
		if attempt > 1 && ms > firstMS+noticeWithin.Milliseconds() {
			retried = append(retried, job)
		}
	}
	if len(retried) > 0 {
		return &Broken{fmt.Sprintf("%d retries went to the failing worker, the first for job %s", len(retried), retried[0])}
	}
	return nil
}

func hiddenLeader(ctx context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
	before, err := steadyFleet(ctx, s)
	if err != nil {
		return "", nil, err
	}
	leader, err := s.AwaitLeader(ctx)
	if err != nil {
		return "", nil, err
	}
	target, reconnect, err := cut(s, []string{leader.ID}, s.Hosts()[len(s.Nodes):], both)
	wait.Sleep(ctx, hiddenFor)
	return target, func(ctx context.Context) (string, error) {
		unserved := callAsNewClient(ctx, s)
		effect, _ := reconnect(ctx) // healing a cut cannot fail
		after, err := steadyFleet(ctx, s)
		switch {
		case err != nil:
		case after.SessionsLost > before.SessionsLost:
			err = &Broken{fmt.Sprintf("%d workers that could reach a follower have lost their sessions", after.SessionsLost-before.SessionsLost)}
		case unserved != nil:
			err = &Broken{fmt.Sprintf("a client that could reach a follower was not served: %v", unserved)}
		}
		return effect, err
	}, err
}

// callAsNewClient makes a call that needs the leader, through the faulty network.
func callAsNewClient(ctx context.Context, s *testcluster.Site) error {
	client, err := s.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, hiddenFor)
	defer cancel()
	return client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.ListWorkers(ctx, &apiv1.ListWorkersRequest{})
		return err
	})
}
