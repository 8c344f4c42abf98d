package canaryclient

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

// Some faults need the clients in a certain state. Their nemeses call Pause, and then run the
// rounds themselves. These rounds return only when their waits are judged, so the next fault cannot
// cure a hung wait by accident.

const (
	// openTime lets the waits of a round reach the leader.
	openTime = 500 * time.Millisecond
	// repeatPause separates the rounds of Repeat.
	repeatPause = 20 * time.Millisecond
)

// Pause waits for the current rounds, and starts no others until resume is called. It returns false
// if ctx ends first.
func (o *Observer) Pause(ctx context.Context) (resume func(), ok bool) {
	all := int64(len(o.clients))
	if o.turns.Acquire(ctx, all) != nil {
		return nil, false
	}
	return func() { o.turns.Release(all) }, true
}

// Round runs one round on every client. Their streams of awaited jobs are then open and idle.
func (o *Observer) Round(ctx context.Context) {
	o.each(func(c *client) { _ = c.round(ctx, func() {}) }) // failed waits have not hung
}

// Repeat runs rounds in quick succession on every client, until busy is done.
func (o *Observer) Repeat(ctx, busy context.Context) {
	o.each(func(c *client) {
		for !c.hung.Load() && ctx.Err() == nil && wait.Sleep(busy, repeatPause) {
			_ = c.round(ctx, func() {}) // failed waits have not hung, and denials are noted
		}
	})
}

// Silence runs a round on every client for each kind of wait, and silences the connection that
// carries that wait. It returns the number of connections that lost data.
func (o *Observer) Silence(ctx context.Context) int {
	var hit atomic.Int64
	o.each(func(c *client) {
		for _, kind := range o.kinds {
			if c.hung.Load() || ctx.Err() != nil {
				return
			}
			var silenced *connection
			_ = c.round(ctx, func() { // failed waits have not hung
				wait.Sleep(ctx, openTime)
				silenced = c.connections.silence(kind.procedures)
			})
			if silenced != nil && silenced.dropped.Load() {
				hit.Add(1)
			}
		}
	})
	return int(hit.Load())
}
