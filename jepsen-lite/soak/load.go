package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

const (
	retention     = 30 * time.Second
	scheduleCount = 3
	// maxRounds limits the rounds in flight. A cluster that falls further behind misses the rate.
	maxRounds = 200
	// roundTimeout is far above the time of a failover, so a round that takes longer fails the run.
	roundTimeout = time.Minute
)

// load is the clients and workers of a run, in two namespaces.
type load struct {
	tasks
	main, other  *sdk.Client
	submitted    [featureCount]atomic.Int64
	acknowledged atomic.Int64
}

func newLoad(addresses []string) (l *load, err error) {
	l = new(load)
	l.define()
	if l.main, err = sdk.NewClient(sdk.ClientConfig{Addresses: addresses}); err != nil {
		return nil, err
	}
	if l.other, err = sdk.NewClient(sdk.ClientConfig{Addresses: addresses, Namespace: "other"}); err != nil {
		return nil, errors.Join(err, l.main.Close())
	}
	return l, nil
}

func (l *load) close() { _, _ = l.main.Close(), l.other.Close() }

func (l *load) workers(log *slog.Logger) []*sdk.Worker {
	main := sdk.NewWorker(l.main, sdk.WorkerConfig{Queues: map[string]int{"default": 256, limitedQueue: 32}, Logger: log})
	main.Register(l.all()...)
	other := sdk.NewWorker(l.other, sdk.WorkerConfig{Queues: map[string]int{"default": 32}, Logger: log})
	other.Register(l.finish)
	return []*sdk.Worker{main, other}
}

func scheduleName(i int) string { return fmt.Sprint("tick-", i) }

func (l *load) configure(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	keep := &sdk.Retention{Age: retention}
	settings := sdk.QueueSettings{Success: keep, Failure: keep, Canceled: keep}
	err := errors.Join(
		l.main.SetQueue(ctx, "default", settings),
		l.main.SetQueue(ctx, limitedQueue, settings),
		l.other.SetQueue(ctx, "default", settings),
		l.main.SetLimit(ctx, sdk.Limit{Scope: sdk.LimitQueue, Name: limitedQueue, PerPartition: true, Kind: sdk.LimitConcurrency, N: 2}),
		l.main.SetLimit(ctx, sdk.Limit{Scope: sdk.LimitTask, Name: l.throttled.Name(), Kind: sdk.LimitRate, N: 10_000, Period: time.Second, Burst: 50}),
	)
	for i := range scheduleCount {
		err = errors.Join(err, l.finish.Schedule(ctx, l.main, item{Feature: scheduled}, sdk.Schedule{Name: scheduleName(i), Every: time.Second}))
	}
	return err
}

// run starts rounds at a fixed pace, whatever the earlier ones do, and then deletes the schedules.
func (l *load) run(ctx context.Context, rate int, total time.Duration) error {
	rounds, running := errgroup.WithContext(ctx)
	rounds.SetLimit(maxRounds)
	began, step := time.Now(), time.Second*roundJobs/time.Duration(rate)
	for n := int64(0); time.Since(began) < total; n++ {
		due := began.Add(time.Duration(n) * step)
		if !wait.Sleep(running, time.Until(due)) {
			break
		}
		rounds.Go(func() error {
			ctx, cancel := context.WithTimeout(running, roundTimeout)
			defer cancel()
			return l.round(ctx, n, due)
		})
	}
	if err := errors.Join(rounds.Wait(), ctx.Err()); err != nil {
		return err
	}
	for i := range scheduleCount {
		if err := l.main.DeleteSchedule(ctx, scheduleName(i)); err != nil {
			return err
		}
	}
	return nil
}

// checkCounts verifies that every feature ran, and at least as often as it was acknowledged. A task
// may run twice across a failover.
func (l *load) checkCounts() (err error) {
	for f, name := range featureNames {
		submitted, finished := l.submitted[f].Load(), l.finished[f].Load()
		fmt.Printf("%-16s %8d submitted %8d finished\n", name, submitted, finished)
		if finished < max(submitted, 1) {
			err = errors.Join(err, fmt.Errorf("%s: %d jobs finished, and %d were submitted", name, finished, submitted))
		}
	}
	return err
}

// counters reads everything that the API counts and that is zero in an empty cluster.
func (l *load) counters(ctx context.Context) (map[string]uint64, error) {
	all := map[string]uint64{}
	_, used, err := l.main.Budget(ctx)
	all["unfinished jobs"], all["bytes of jobs"] = uint64(used.Jobs), uint64(used.Bytes)
	for _, c := range []*sdk.Client{l.main, l.other} {
		queues, listed := c.Queues(ctx)
		err = errors.Join(err, listed)
		for _, q := range queues {
			name, jobs := q.GetNamespace()+"/"+q.GetName(), q.GetJobs()
			all[name+": waiting tasks"], all[name+": running tasks"] = q.GetPending(), q.GetStarted()
			all[name+": unfinished jobs"] = jobs.GetUnfinished().GetJobs()
			all[name+": finished jobs"] = jobs.GetSuccess().GetJobs() + jobs.GetFailure().GetJobs() + jobs.GetCanceled().GetJobs()
			all[name+": bytes"] = jobs.GetUnfinished().GetBytes() + jobs.GetSuccess().GetBytes() + jobs.GetFailure().GetBytes() + jobs.GetCanceled().GetBytes()
		}
	}
	limits, listed := l.main.Limits(ctx)
	err = errors.Join(err, listed)
	all["leases under limits"] = 0
	all["fairness keys under limits"] = 0
	all["dead letters"] = 0
	all["batches"] = 0
	for _, limit := range limits {
		all["leases under limits"] += limit.GetHeld()
		all["fairness keys under limits"] += limit.GetPartitions()
	}
	for _, listed := range l.main.Dead(ctx, sdk.DeadFilter{}) {
		all["dead letters"]++
		err = errors.Join(err, listed)
	}
	for _, listed := range l.main.Batches(ctx, "") {
		all["batches"]++
		err = errors.Join(err, listed)
	}
	return all, err
}
