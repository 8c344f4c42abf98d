package bench

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/usage"
)

const smallBacklog = 10_000

// backlog measures whether a large backlog costs memory or speed. It drains 10,000 tasks from an
// otherwise empty queue, and then 10,000 from the front of a large backlog.
func backlog(ctx context.Context, m *machine) ([]Value, error) {
	tasks := m.Tasks
	if tasks == 0 {
		tasks = 1_000_000
	}
	if err := preload(ctx, m, 0, smallBacklog); err != nil {
		return nil, err
	}
	alone, err := m.drainAll(ctx, smallBacklog)
	if err != nil {
		return nil, err
	}
	if err := m.stopWorker(); err != nil {
		return nil, err
	}
	m.Note("submitting %d tasks", tasks)
	started := time.Now()
	if err := preload(ctx, m, smallBacklog, tasks); err != nil {
		return nil, err
	}
	submitting := time.Since(started)
	waiting, anonymous := m.rss(usage.RSS), m.rss(usage.AnonRSS)
	m.Note("draining")
	first, err := m.drainAll(ctx, 2*smallBacklog)
	if err != nil {
		return nil, err
	}
	started = time.Now()
	if err := m.awaitSucceeded(ctx, uint64(smallBacklog+tasks)); err != nil {
		return nil, err
	}
	rest := time.Since(started)
	return []Value{
		{"drain of 10,000, nothing else waiting", rate(smallBacklog, alone), "tasks/s"},
		{"submit of the backlog", rate(tasks, submitting), "tasks/s"},
		{"drain of 10,000, the backlog behind them", rate(smallBacklog, first), "tasks/s"},
		{"drain of the rest", rate(max(tasks-smallBacklog, 1), rest), "tasks/s"},
		{"resident size with the backlog waiting", waiting, "MiB"},
		{"of that, without pages of files (the log is mapped)", anonymous, "MiB"},
	}, nil
}

// rss returns the largest value of a /proc memory field among the nodes, in MiB. It is negative if
// the field cannot be read.
func (m *machine) rss(field usage.MemoryField) float64 {
	most := int64(-1)
	for _, node := range m.cluster.Nodes {
		most = max(most, usage.Memory(node.Process.PID(), field))
	}
	return float64(most) / (1 << 20)
}
