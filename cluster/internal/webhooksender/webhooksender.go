// Package webhooksender sends outgoing webhooks. The state machine records which deliveries are
// due; the leader runs this package for one term to send them and to report each result through the
// engine.
//
// Delivery is at least once: the next leader repeats any attempt whose result was not committed.
package webhooksender

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/sdk/webhook"
)

const (
	// maxInFlight limits the concurrent deliveries across all endpoints.
	maxInFlight = 256
	// maxIdle is the longest sleep while deliveries are pending. It covers events that send no
	// signal, such as a step of the wall clock.
	maxIdle = time.Minute
	// maxEmpty is the sleep while none is pending. A new delivery always sends a signal.
	maxEmpty = 24 * time.Hour
	// maxErrorBytes limits the error text that is stored for a failed attempt.
	maxErrorBytes = 512
)

// Run sends the deliveries that are due in machine, until ctx is done. It then waits for the
// attempts in flight, and closes sender. limit lowers maxInFlight.
func Run(ctx context.Context, e *engine.Engine, machine *fsm.Machine, sender *webhook.Sender, limit int, clock *engine.Clock, logger *slog.Logger) {
	d := &dispatcher{
		engine: e, machine: machine, sender: sender, limit: min(limit, maxInFlight), clock: clock, logger: logger,
		done: make(chan fsm.DeliveryRef, maxInFlight), busy: map[uint64]map[uint64]bool{}, from: map[uint64]int64{},
	}
	d.run(ctx)
}

// dispatcher sends the deliveries that are due during one term of leadership. It remembers only the
// attempts in flight. The next leader repeats any attempt whose result was not reported.
type dispatcher struct {
	engine  *engine.Engine
	machine *fsm.Machine
	sender  *webhook.Sender
	limit   int // of the deliveries in flight
	clock   *engine.Clock
	logger  *slog.Logger

	sends sync.WaitGroup
	done  chan fsm.DeliveryRef // capacity maxInFlight, so that a finished attempt never blocks

	// The following fields belong to the goroutine of run.

	busy  map[uint64]map[uint64]bool // deliveries in flight, by endpoint
	count int                        // total of busy
	// from holds, for each endpoint, a time before which nothing is pending. Scanning from there
	// skips the tombstones of the deliveries already sent.
	from map[uint64]int64
}

func (e *dispatcher) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer e.sender.Close()
	defer e.sends.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.engine.Webhooks():
		case r := <-e.done:
			delete(e.busy[r.Endpoint], r.Seq)
			e.count--
		case <-timer.C:
		}
		wait, err := e.launch(ctx)
		if err != nil { // the store is closing or corrupt, which stops the node elsewhere
			e.logger.Warn("cannot read webhook deliveries", "error", err)
			wait = time.Second
		}
		timer.Reset(wait)
	}
}

// launch starts every attempt that is due and within the limits, and returns the time until the
// next one is due.
func (e *dispatcher) launch(ctx context.Context) (wait time.Duration, err error) {
	v := e.machine.View()
	defer v.Close()
	all, err := v.Endpoints("")
	if err != nil {
		return 0, err
	}
	if !slices.ContainsFunc(all, func(p *fsm.EndpointView) bool { return p.Pending > 0 }) {
		return maxEmpty, nil
	}
	now, _, _ := e.clock.Times()
	now = max(now, v.NowMS())
	ahead := v.WallMS() - v.NowMS() // offset of wall time from elapsed time
	next := now + maxIdle.Milliseconds()
	for _, p := range all {
		switch {
		case p.Pending == 0 || p.Paused || p.Disabled != "":
			continue
		case p.NotBeforeMS-ahead > now:
			next = min(next, p.NotBeforeMS-ahead)
			continue
		}
		due, err := e.launchEndpoint(ctx, v, p, now)
		if err != nil {
			return 0, err
		}
		next = min(next, due)
	}
	return time.Duration(next-now) * time.Millisecond, nil
}

const never = int64(1) << 62

// launchEndpoint is launch for one endpoint. It returns the due time of the endpoint's first future
// delivery, or never.
func (e *dispatcher) launchEndpoint(ctx context.Context, v *fsm.View, p *fsm.EndpointView, now int64) (due int64, err error) {
	busy := e.busy[p.ID]
	if busy == nil {
		busy = map[uint64]bool{}
		e.busy[p.ID] = busy
	}
	due, first := never, v.NowMS()
	seen := false
	err = v.DueDeliveries(p.ID, e.from[p.ID], func(d *fsm.DeliveryView) bool {
		if !seen {
			seen, first = true, min(d.DueMS, first)
		}
		switch {
		case d.DueMS > now:
			due = d.DueMS
			return false
		case len(busy) >= int(p.Parallel) || e.count >= e.limit:
			return false // run scans again when an attempt finishes
		case !busy[d.Ref.Seq]:
			busy[d.Ref.Seq] = true
			e.count++
			e.sends.Go(func() { e.attempt(ctx, p, d, fsm.DeliveryID(v.ClusterID(), d.Ref)) })
		}
		return true
	})
	e.from[p.ID] = first
	return due, err
}

// attempt sends a delivery once and reports the result to the engine.
func (e *dispatcher) attempt(ctx context.Context, p *fsm.EndpointView, d *fsm.DeliveryView, id string) {
	defer func() { e.done <- d.Ref }()
	out := e.sender.Send(ctx, p.URL, p.Secrets, id, d.Body, time.Duration(p.TimeoutMS)*time.Millisecond)
	if ctx.Err() != nil {
		return // the term has ended
	}
	report := &fsmpb.ReportDelivery{
		Delivery: d.Ref.Proto(), Attempt: d.Attempts + 1, Status: uint32(out.Status),
		Error: truncate(out.Error), RetryAfterMs: out.RetryAfter.Milliseconds(),
	}
	e.logger.Debug("webhook sent", "endpoint", p.Name, "delivery", id, "event", d.Event,
		"attempt", report.Attempt, "status", out.Status, "error", report.Error)
	for {
		err := e.engine.ReportDelivery(ctx, report)
		var over *engine.OverloadedError
		if !errors.As(err, &over) {
			return // recorded, already finished, or the term is ending
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(over.RetryAfter):
		}
	}
}

// truncate shortens an error text to maxErrorBytes of valid UTF-8.
func truncate(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], "")
}
