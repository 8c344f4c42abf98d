package resourcelimit

import (
	"context"
	"runtime"
)

// perRound is how many connections a listener accepts, and how many calls a Pacer admits, in one
// round of the scheduler.
const perRound = 16

// Pacer admits the calls that thousands of workers and clients make at once after a failover. Go
// runs goroutines in order and without priorities, so Raft's heartbeats would queue behind all of
// them, and the new leader would lose its lease. A Pacer keeps that queue short. It counts rounds
// of the scheduler rather than time, so the pace is whatever the processors sustain, and an idle
// node adds no delay. It is safe for concurrent use.
type Pacer struct{ turns chan struct{} }

// NewPacer returns a pacer with no call waiting.
func NewPacer() *Pacer { return &Pacer{turns: make(chan struct{}, perRound)} }

// Wait returns when it is the caller's turn, or with the cause of ctx.
func (p *Pacer) Wait(ctx context.Context) error {
	select {
	case p.turns <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	runtime.Gosched()
	<-p.turns
	return nil
}
