package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
)

const (
	// roundJobs is the number of jobs that a round submits. Child jobs, compensations, callbacks and
	// scheduled runs come on top.
	roundJobs = 100
	// batchEvery is the number of rounds between batches.
	batchEvery = 5
	// keyPool bounds the idempotency keys. They outlive their jobs by a day, so new ones would
	// rightly grow the state for longer than a run lasts.
	keyPool = 100
)

// round submits the jobs of one round, all due at the same time.
func (l *load) round(ctx context.Context, n int64, due time.Time) error {
	g, ctx := errgroup.WithContext(ctx)
	next := n * roundJobs
	items := func(f feature, count int) []item {
		all := make([]item, count)
		for i := range all {
			all[i] = item{Feature: f, ID: next}
			next++
			if f == plain || f == otherNamespace {
				all[i].DueUS = due.UnixMicro()
			}
			if f == large {
				all[i].Padding = make([]byte, 7500) // 10 kB in JSON, and incompressible
				_, _ = rand.Read(all[i].Padding)
			}
		}
		return all
	}
	bulk := func(c *sdk.Client, u sdk.Submittable[item, int], in []item, opts ...sdk.SubmitOption) {
		g.Go(func() error { return submit(ctx, l, c, in[0].Feature, u, in, opts...) })
	}

	bulk(l.main, l.finish, items(large, 8))
	bulk(l.other, l.finish, items(otherNamespace, 10))
	bulk(l.main, l.chain, items(chain, 4))
	bulk(l.main, l.saga, items(saga, 1))
	bulk(l.main, l.saga, items(compensated, 1))
	bulk(l.main, l.parent, items(parent, 2))
	bulk(l.main, l.flaky, items(retried, 1))
	bulk(l.main, l.finish, items(dead, 1))
	bulk(l.main, l.finish, items(delayed, 2), sdk.RunIn(2*time.Second))
	bulk(l.main, l.throttled, items(limited, 4), sdk.Partition(fmt.Sprint("tenant-", n)))
	bulk(l.main, l.finish, items(unique, 3), sdk.Unique(sdk.UniqueConfig{}))

	list := make([]item, 10)
	for i, first := 0, items(mapped, 1)[0]; i < len(list); i++ {
		list[i] = first
	}
	g.Go(func() error { return submit(ctx, l, l.main, mapped, l.mapper, [][]item{list}) })

	// Each signal leaves a deduplication key for a week: about 3 MiB per hour at ten a second.
	waiting := items(signaled, 1)
	bulk(l.main, l.waiter, waiting)
	g.Go(func() error { return l.proceed.Send(ctx, l.main, sdk.ToSubject(waiting[0].ID), waiting[0]) })

	if n%batchEvery == 0 {
		members := items(batched, 25)
		g.Go(func() error { return l.batch(ctx, members) })
		g.Go(func() error { return l.resubmit(ctx, n/batchEvery%keyPool) })
	}
	bulk(l.main, l.finish, items(plain, int((n+1)*roundJobs-next)))
	return g.Wait()
}

func submit[In any](ctx context.Context, l *load, c *sdk.Client, f feature, u sdk.Submittable[In, int], in []In, opts ...sdk.SubmitOption) error {
	if _, err := sdk.SubmitBatch(ctx, c, u, in, opts...); err != nil {
		return fmt.Errorf("submit %s jobs: %w", featureNames[f], err)
	}
	l.submitted[f].Add(int64(len(in)))
	l.acknowledged.Add(int64(len(in)))
	return nil
}

func (l *load) batch(ctx context.Context, members []item) error {
	b, err := l.main.NewBatch(ctx, sdk.BatchConfig{OnSuccess: sdk.Callback(l.batchDone, 0), Retain: retention})
	if err != nil {
		return err
	}
	if err := submit(ctx, l, l.main, batched, l.finish, members, sdk.InBatch(b)); err != nil {
		return err
	}
	l.submitted[callback].Add(1)
	return b.Close(ctx)
}

// resubmit uses an idempotency key from the pool. Only its first use creates a job.
func (l *load) resubmit(ctx context.Context, key int64) error {
	job, err := l.finish.Submit(ctx, l.main, item{Feature: keyed, ID: key}, sdk.JobKey(fmt.Sprint("key-", key)))
	if err == nil && !job.Existing() {
		l.submitted[keyed].Add(1)
	}
	return err
}
