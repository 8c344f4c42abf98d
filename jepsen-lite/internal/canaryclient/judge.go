package canaryclient

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

const (
	// HungAfter is how long a wait may stay open after a fresh call on its route got the result.
	HungAfter = 30 * time.Second
	// freshEvery is the pause before each fresh call. Most waits return within the first.
	freshEvery = 2 * time.Second
	// freshTimeout is the time after which a fresh call counts as stalled.
	freshTimeout = 10 * time.Second
)

// outcome is the judgment of one wait.
type outcome string

const (
	returned  outcome = "returned"
	hung      outcome = "hung"
	undecided outcome = "undecided"
)

// judge watches a wait for a job that has finished. open is done when the wait has returned. fresh
// makes the same call with a new client on the same route. The wait is undecided if ctx ends first.
//
// A fixed deadline would blame the wait for a slow machine, or for a fault that is still active. So
// the time counts only from a fresh call's result. Faults do not wait for the judgment, and the
// next one may break the route again, so fresh calls are repeated, and one that fails resets the
// time.
func judge(ctx, open context.Context, fresh func(context.Context) error) outcome {
	both, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(open, cancel)()
	var worksSince time.Time // zero unless the last fresh call got the result
	for wait.Sleep(both, freshEvery) {
		call, cancel := context.WithTimeout(both, freshTimeout)
		err := fresh(call)
		cancel()
		switch {
		case err != nil:
			worksSince = time.Time{}
		case worksSince.IsZero():
			worksSince = time.Now()
		case time.Since(worksSince) >= HungAfter && open.Err() == nil:
			return hung
		}
	}
	if ctx.Err() != nil {
		return undecided // even if the wait has returned, which the end of ctx makes it do
	}
	return returned
}
