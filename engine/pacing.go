package engine

import (
	"context"
	"runtime"
)

// After a failover, thousands of workers and waiting clients connect at once. Go schedules
// goroutines in order and without priorities, so Raft's heartbeats would queue behind all of them,
// and the new leader would lose its lease. Admit keeps that queue short. It paces by rounds of the
// scheduler rather than by time, so the pace is whatever the processors can sustain, and an idle
// node adds no delay.

// admittedPerRound is how many calls of Admit return in one round of the scheduler.
const admittedPerRound = 16

// Admit waits for the turn of a worker or client that connects. The wait does not count as silence
// of the given session, which may be 0.
func (e *Engine) Admit(ctx context.Context, session uint64) error {
	if sess := e.sessions.find(session); sess != nil {
		sess.waiting.Add(1)
		defer sess.waiting.Add(-1)
	}
	select {
	case e.connecting <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	runtime.Gosched()
	<-e.connecting
	return nil
}
