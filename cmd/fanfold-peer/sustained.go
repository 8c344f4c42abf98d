package main

import (
	"context"
	"time"
)

const (
	sustainedSpan = time.Minute
	// maxBacklog is the number of batches that may wait. Without a limit, the producer would outrun
	// the worker, and the workload would measure submitting and draining one after the other.
	maxBacklog = 5
)

// sustained is W7. One client submits batches for a minute while a worker drains them. The time
// ends when all results are stored.
func sustained(ctx context.Context, p *peer) (line, error) {
	stop := p.work(ctx)
	started := time.Now()
	submitted := 0
	hasRoom := func() bool { return submitted-p.recorder.count() < maxBacklog*bulk }
	for time.Since(started) < sustainedSpan && poll(sustainedSpan, hasRoom) {
		if err := p.submitBulk(ctx, submitted); err != nil {
			return nil, err
		}
		submitted += bulk
	}
	completed := 0
	poll(sustainedSpan, func() bool {
		completed, _ = p.succeeded(ctx)
		return completed >= submitted
	})
	rate := float64(completed) / time.Since(started).Seconds()
	return line{"n": submitted, "completed": completed, "sustained_per_s": rounded(rate)}, stop()
}
