package workload

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
)

// fenceTask returns its fencing token.
var fenceTask = sdk.NewTask("chaos.fence", func(ctx context.Context, _ string) (uint64, error) { return sdk.Fence(ctx), nil },
	sdk.Retry(sdk.RetryPolicy{MaxAttempts: 100, First: 50 * time.Millisecond, Cap: 500 * time.Millisecond, CrashLimit: 100}))

func init() {
	register(Workload{
		Name:      "restore",
		About:     "backups are taken under load, and the last one is restored into a second cluster",
		Units:     func(string) []sdk.Registrable { return []sdk.Registrable{fenceTask} },
		Run:       runRestore,
		Settle:    settleRestore,
		Check:     checkRestore,
		Weak:      weakRestore,
		NoUpgrade: true,
	})
}

const (
	backupEvery = 2 * time.Second
	// restoredJobs is the number of new jobs that run in the restored cluster.
	restoredJobs = 20
)

func runRestore(ctx context.Context, l *Load) error {
	var backups sync.WaitGroup
	backups.Go(func() { backUp(ctx, l, backupEvery) })
	runClients(ctx, l, func(client, key string, _ *rand.Rand) { runFence(ctx, l, client, key) })
	backups.Wait()
	return nil
}

// runFence submits a fenceTask job and waits for its result.
func runFence(ctx context.Context, l *Load, client, key string) {
	call, cancel := context.WithTimeout(context.WithoutCancel(ctx), opTimeout)
	defer cancel()
	job, err := submitKeyed(call, l, client, key, fenceTask, key)
	if err == nil {
		_, _ = l.Do(client, "await", job.ID(), "", func() (string, error) { return fenceIn(call, l.Client, job.ID()) })
	}
}

func fenceIn(ctx context.Context, c *sdk.Client, id string) (string, error) {
	fence, err := fenceTask.Attach(c, id).Await(ctx)
	return strconv.FormatUint(fence, 10), err
}

// settleRestore fetches every job's result from the original cluster, and then restores the last
// backup. In that order, the original has issued all its fencing tokens before the restored cluster
// issues any.
func settleRestore(ctx context.Context, l *Load) error {
	if err := awaitAll(l, func(id string) error {
		_, err := l.Do("settle", "await", id, "", func() (string, error) { return fenceIn(ctx, l.Client, id) })
		return err
	}); err != nil {
		return err
	}
	return restoreBeside(ctx, l)
}

// restoreConcurrency limits the concurrent requests to a restored cluster.
const restoreConcurrency = 32

// restoreBeside restores the last backup into a separate cluster, looks up the jobs that it must
// contain, and runs some new ones.
func restoreBeside(ctx context.Context, l *Load) error {
	backup, ok := lastBackup(l.History.Ops())
	if !ok {
		return errors.New("no backup was taken")
	}
	var ids []string
	for _, op := range l.History.Ops() {
		if op.Kind == "submit" && op.Outcome == history.OK && op.End < backup.Begin {
			ids = append(ids, op.Value)
		}
	}
	client, end, err := l.Site.Beside(ctx, backup.Key)
	if err != nil {
		return fmt.Errorf("restore %s: %w", backup.Key, err)
	}
	working, cancel := context.WithCancel(ctx)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 8}, Logger: slog.New(slog.DiscardHandler)})
	worker.Register(fenceTask)
	ended := make(chan error, 1)
	go func() { ended <- worker.Run(working) }()
	var asked errgroup.Group
	asked.SetLimit(restoreConcurrency)
	for _, id := range ids {
		asked.Go(func() error {
			_, _ = l.Do("restored", "restored", id, "", func() (string, error) { return fenceIn(ctx, client, id) })
			return nil
		})
	}
	_ = asked.Wait() // errors are recorded in the history
	for n := range restoredJobs {
		_, err = l.Do("restored", "fence", strconv.Itoa(n), "", func() (string, error) {
			job, err := fenceTask.Submit(ctx, client, "")
			if err != nil {
				return "", err
			}
			return fenceIn(ctx, client, job.ID())
		})
		if err != nil {
			break
		}
	}
	cancel()
	return errors.Join(err, <-ended, end())
}

// lastBackup returns the last backup that completed.
func lastBackup(ops []history.Op) (last history.Op, ok bool) {
	for _, op := range ops {
		if op.Kind == "backup" && op.Outcome == history.OK && op.Begin >= last.Begin {
			last, ok = op, true
		}
	}
	return last, ok
}

func checkRestore(e *evidence.Evidence) []evidence.Verdict {
	kept := evidence.Verdict{
		ID:   "R1",
		Rule: "a restored cluster has every job acknowledged before the backup started, with the same result",
	}
	above := evidence.Verdict{ID: "R2", Rule: "a restored cluster issues higher fencing tokens than the original ever did"}
	backup, _ := lastBackup(e.Ops)
	had, highest := map[string]string{}, uint64(0) // results before the backup; highest token
	for _, op := range e.Ops {
		if op.Kind != "await" || op.Outcome != history.OK {
			continue
		}
		if op.End < backup.Begin {
			had[op.Key] = op.Value
		}
		fence, _ := strconv.ParseUint(op.Value, 10, 64)
		highest = max(highest, fence)
	}
	for _, op := range e.Ops {
		switch op.Kind {
		case "restored":
			kept.Count++
			if want := had[op.Key]; op.Outcome != history.OK || (want != "" && op.Value != want) {
				kept.Violate(fmt.Sprintf("job %s: the restored cluster returned %q %s; the original returned %q", op.Key, op.Value, op.Error, want))
			}
		case "fence":
			above.Count++
			if fence, _ := strconv.ParseUint(op.Value, 10, 64); op.Outcome == history.OK && fence <= highest {
				above.Violate(fmt.Sprintf("the restored cluster issued fencing token %d; the original had issued %d", fence, highest))
			}
		}
	}
	return []evidence.Verdict{kept, above}
}

func weakRestore(e *evidence.Evidence) []string {
	for _, op := range e.Ops {
		if op.Kind == "restored" {
			return nil
		}
	}
	return []string{"no job was acknowledged before the last backup: increase --time"}
}
