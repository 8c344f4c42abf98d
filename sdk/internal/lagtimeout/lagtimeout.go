// Package lagtimeout has timeouts that do not count the delays of their own process.
//
// A process whose goroutines are all computing reads a response only after each of them has had its
// turn, which can take seconds. Timers skip that queue, so an ordinary timeout would blame a
// healthy node. The timeouts here also count rounds of the scheduler. An idle process waits exactly
// as long as it was told to, and a starved or suspended one as much longer as it needs to see a
// response.
package lagtimeout

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"time"
)

// timeoutRounds is several times the number of rounds that a request on a new connection takes.
const timeoutRounds = 32

// AfterFunc is like time.AfterFunc, but does not count this process's own delays. stop reports
// whether it has prevented the call.
func AfterFunc(d time.Duration, f func()) (stop func() bool) {
	var decided atomic.Bool
	step := d / 4 / timeoutRounds
	timer := time.AfterFunc(d-step*timeoutRounds, func() {
		for range timeoutRounds {
			time.Sleep(step)
			runtime.Gosched()
			if decided.Load() {
				return
			}
		}
		if decided.CompareAndSwap(false, true) {
			f()
		}
	})
	return func() bool {
		timer.Stop()
		return decided.CompareAndSwap(false, true)
	}
}

// Context is context.WithTimeout by AfterFunc.
func Context(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return timeoutContext{ctx}, func() { stop(); cancel(nil) }
}

type timeoutContext struct{ context.Context }

func (c timeoutContext) Err() error {
	if errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return c.Context.Err()
}
