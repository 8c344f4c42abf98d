// Package canaryclient runs long-lived clients beside a workload, and checks what they experience:
// no wait hangs, and no valid credential is denied (invariant L7).
//
// A workload's clients give up after a few seconds and ask again at the end, so they prove the log
// but miss a call that never returns. An observer's waits have no deadline. Each client repeats a
// round: it submits a job, opens every kind of wait on it, and has the job canceled. No worker runs
// these jobs, so the check works with every workload and takes no slot from it. The jobs have no
// idempotency key and the calls have their own history, so they count in none of a run's figures.
package canaryclient

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
)

// Route is one way to reach the cluster.
type Route struct {
	// Name completes "the client that connects ...".
	Name string
	// Client configures every client on the route. It must have a Dialer.
	Client sdk.ClientConfig
}

// Config configures an Observer.
type Config struct {
	// Routes get one long-lived client each.
	Routes []Route
	// Control configures the client that cancels the jobs. It should bypass network faults, so
	// that jobs finish while their waiters are cut off.
	Control sdk.ClientConfig
	// History receives every call.
	History *history.Recorder
}

// Observer is the long-lived clients of a run. Its methods are safe for concurrent use.
type Observer struct {
	clients []*client
	kinds   []waitKind
	control *sdk.Client
	history *history.Recorder
	// turns has one unit for each client, which holds it during a round. Pause takes them all.
	turns *semaphore.Weighted

	mu       sync.Mutex
	findings Findings
}

// Findings is what the clients experienced.
type Findings struct {
	Calls int // calls that have returned
	Waits int // waits that got their result, or hung
	// Hung describes the waits that stayed open while fresh calls got the result.
	Hung []string
	// Denied describes the calls whose credentials were rejected.
	Denied []string
	// Undecided describes the waits that could not be judged, which makes a run inconclusive.
	Undecided []string
}

// New creates the clients, and starts nothing.
func New(cfg Config) (*Observer, error) {
	control, err := sdk.NewClient(cfg.Control)
	if err != nil {
		return nil, err
	}
	o := &Observer{
		kinds:   []waitKind{awaitKind, watchKind},
		control: control,
		history: cfg.History,
		turns:   semaphore.NewWeighted(int64(len(cfg.Routes))),
	}
	o.kinds = append(o.kinds, followKind)
	for _, route := range cfg.Routes {
		c, err := newClient(o, route)
		if err != nil {
			return nil, errors.Join(err, o.Close())
		}
		o.clients = append(o.clients, c)
	}
	return o, nil
}

// Run repeats rounds on every client until faults is done, and then runs a last one, which shows
// that the client has survived the last fault. Waits that are still open when ctx is done are
// undecided. faults must end no later than ctx.
func (o *Observer) Run(ctx, faults context.Context) {
	o.each(func(c *client) { c.run(ctx, faults) })
}

// each calls f concurrently for the clients that have had no hung wait, and waits for the calls.
// The later waits of such a client usually hang too, and each would take as long to judge.
func (o *Observer) each(f func(*client)) {
	var all sync.WaitGroup
	for _, c := range o.clients {
		if !c.hung.Load() {
			all.Go(func() { f(c) })
		}
	}
	all.Wait()
}

// Findings returns what the clients have experienced so far.
func (o *Observer) Findings() Findings {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.findings
}

// note changes the findings.
func (o *Observer) note(change func(*Findings)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	change(&o.findings)
}

// Close closes the clients.
func (o *Observer) Close() error {
	err := o.control.Close()
	for _, c := range o.clients {
		err = errors.Join(err, c.sdk.Close())
	}
	return err
}
