package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

func init() {
	register(Workload{
		Name:    "steady",
		About:   "a constant 5,000 tasks per second (--rate) with periodic backups; the last one is restored into a second cluster",
		Units:   func(string) []sdk.Registrable { return []sdk.Registrable{fenceTask} },
		Worker:  func(c *sdk.WorkerConfig) { c.Queues = map[string]int{"default": 64} },
		OwnOnly: true,
		Run:     runSteady,
		Settle:  settleSteady,
		Check:   checkSteady,
	})
}

// SteadyRate is the default rate of the steady workload, in tasks per second.
const SteadyRate = 5000

const (
	steadyTick = 10 * time.Millisecond // interval between groups of submissions
	// Clients wait for the result of one in steadyAsked jobs.
	steadyAsked       = 10
	steadyBackupEvery = 10 * time.Second
)

func runSteady(ctx context.Context, l *Load) error {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { backUp(ctx, l, steadyBackupEvery) })
	open := make(chan struct{}, l.Rate) // at most one second of calls in flight
	due := time.NewTicker(steadyTick)
	defer due.Stop()
	began := time.Now()
	for n := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-due.C:
		}
		for ; n < int(time.Since(began).Seconds()*float64(l.Rate)); n++ {
			select {
			case open <- struct{}{}:
			case <-ctx.Done():
				return nil
			}
			task := n
			all.Go(func() {
				defer func() { <-open }()
				runOne(ctx, l, task)
			})
		}
	}
}

// runOne submits job n, and waits for its result if it is sampled.
func runOne(ctx context.Context, l *Load, n int) {
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), opTimeout)
	defer cancel()
	client, key := "c"+strconv.Itoa(n%l.Clients), "s"+strconv.Itoa(n)
	job, err := submitKeyed(call, l, client, key, fenceTask, key)
	if err == nil && n%steadyAsked == 0 {
		_, _ = l.Do(client, "await", job.ID(), "", func() (string, error) { return fenceIn(call, l.Client, job.ID()) })
	}
}

// settleSteady waits until the queue is empty, and then restores the last backup. The checkers read
// the jobs' outcomes from the log.
func settleSteady(ctx context.Context, l *Load) error {
	for {
		q, err := l.Client.Queue(ctx, "default")
		if err != nil {
			return err
		}
		if q.GetPending()+q.GetStarted() == 0 {
			break
		}
		if !wait.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%d tasks are still queued, and %d running: %w", q.GetPending(), q.GetStarted(), ctx.Err())
		}
	}
	return restoreBeside(ctx, l)
}

// checkSteady runs checkRestore, and reports the longest time without a successful submit or await.
func checkSteady(e *evidence.Evidence) []evidence.Verdict {
	took := evidence.Verdict{ID: "P1", Rule: "tasks are accepted and completed during maintenance"}
	for _, kind := range []string{"submit", "await"} {
		var last, longest time.Duration
		for _, op := range e.Ops { // in the order of their ends
			if op.Kind == kind && op.Outcome == history.OK && op.End < e.Load {
				took.Count++
				longest, last = max(longest, op.End-last), op.End
			}
		}
		took.Rule += fmt.Sprintf("; the longest time without a successful %s was %v", kind, longest.Round(time.Millisecond))
	}
	return append(checkRestore(e), took)
}

// backUp takes periodic backups, from each node in turn.
func backUp(ctx context.Context, l *Load, every time.Duration) {
	for n, next := 0, backupEvery; ; n++ { // take the first one early, for short runs
		if !wait.Sleep(ctx, next) {
			return // take no final backup: R2 needs tokens issued after the last one
		}
		call, cancel := context.WithTimeout(context.WithoutCancel(ctx), opTimeout)
		path := filepath.Join(l.Dir, "backup-"+strconv.Itoa(n))
		_, err := l.Do("operator", "backup", path, "", func() (string, error) {
			return "", l.Site.Backup(call, l.Site.Nodes[n%len(l.Site.Nodes)], path)
		})
		cancel()
		next = every
		if err != nil { // the node may be down; try the next one soon
			next /= 10
		}
	}
}
