package bench

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/usage"
)

// drain measures how fast a worker finishes tasks that are already queued.
func drain(ctx context.Context, m *machine) ([]Value, error) {
	tasks := m.Tasks
	if tasks == 0 {
		tasks = 20_000
	}
	if err := preload(ctx, m, 0, tasks); err != nil {
		return nil, err
	}
	before := m.cpu()
	span, err := m.drainAll(ctx, tasks)
	if err != nil {
		return nil, err
	}
	values := []Value{{"drain", rate(tasks, span), "tasks/s"}}
	if usage.Available() {
		values = append(values, Value{"server CPU per task", (m.cpu() - before) / float64(tasks) * 1e6, "us"})
	}
	return values, nil
}

// drainAll starts the worker, and returns the time until the cluster's total of succeeded jobs
// reaches jobs.
func (m *machine) drainAll(ctx context.Context, jobs int) (time.Duration, error) {
	started := time.Now()
	m.startWorker(ctx)
	if err := m.awaitSucceeded(ctx, uint64(jobs)); err != nil {
		return 0, err
	}
	return time.Since(started), nil
}
