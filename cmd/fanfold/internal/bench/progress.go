package bench

import (
	"context"
	"fmt"
	"time"
)

// statusEvery is how often the cluster is asked for failed jobs while the worker has tasks left.
// A status call makes the node write its buffer, so frequent calls would change the result.
const statusEvery = time.Second

// progress is an amount of finished work.
type progress struct {
	calls uint64 // of the worker's noop and step handlers
	jobs  uint64 // that have succeeded
}

func (p progress) plus(calls, jobs int) progress {
	return progress{p.calls + uint64(calls), p.jobs + uint64(jobs)}
}

// progress returns the work that has finished so far. It fails if a job has.
func (m *machine) progress(ctx context.Context) (progress, error) {
	counters, err := m.counters(ctx)
	if failed := counters.GetJobsFailed(); failed > 0 {
		err = fmt.Errorf("%d jobs failed: see `fanfold job list --state FAILURE`", failed)
	}
	return progress{m.times.calls.Load(), counters.GetJobsSucceeded()}, err
}

// timeWork calls start, and returns the time until the handlers have been called that many more
// times and the cluster has stored the results of that many more jobs.
func (m *machine) timeWork(ctx context.Context, calls, jobs int, start func() error) (time.Duration, error) {
	before, err := m.progress(ctx)
	if err != nil {
		return 0, err
	}
	started := time.Now()
	if err := start(); err != nil {
		return 0, err
	}
	err = m.await(ctx, before.plus(calls, jobs))
	return time.Since(started), err
}

// await waits until the work has reached want. It counts in the worker, and asks the cluster only
// for the last results.
func (m *machine) await(ctx context.Context, want progress) error {
	ticker := time.NewTicker(pollEvery / 2)
	defer ticker.Stop()
	var last progress
	for asked, moved := time.Now(), time.Now(); ; {
		if m.times.calls.Load() >= want.calls || time.Since(asked) >= statusEvery {
			now, err := m.progress(ctx)
			switch asked = time.Now(); {
			case err != nil || now.jobs >= want.jobs:
				return err
			case now != last:
				last, moved = now, asked
			case asked.Sub(moved) > startTimeout:
				return fmt.Errorf("no progress for %s: %d of %d jobs are done", startTimeout, now.jobs, want.jobs)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-m.workerDone:
			m.cancelWorker, m.workerDone = nil, nil
			return fmt.Errorf("the worker exited: %w", err)
		case <-ticker.C:
		}
	}
}
