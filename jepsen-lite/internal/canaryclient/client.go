package canaryclient

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

const (
	// A client's waits stay open for up to maxHold, and it then has none for up to maxIdle. Faults
	// thus hit streams with and without waiters, which fail in different ways.
	maxHold = 2 * time.Second
	maxIdle = 2 * time.Second
	// callTimeout limits one try to submit or cancel a job, and retryPause follows a failed one.
	callTimeout = 5 * time.Second
	retryPause  = 100 * time.Millisecond
)

// client is the long-lived client of one route.
type client struct {
	observer    *Observer
	route       Route
	sdk         *sdk.Client
	connections *connections
	hung        atomic.Bool // one of its waits has hung
}

func newClient(o *Observer, route Route) (*client, error) {
	c := &client{observer: o, route: route, connections: newConnections(route.Client.Dialer)}
	cfg := route.Client
	cfg.Dialer = c.connections.dial
	cfg.Interceptors = []connect.Interceptor{c.connections}
	var err error
	c.sdk, err = sdk.NewClient(cfg)
	return c, err
}

// run is Observer.Run for one client.
func (c *client) run(ctx, faults context.Context) {
	turns := c.observer.turns
	for !c.hung.Load() && turns.Acquire(faults, 1) == nil {
		// A wait that fails during a fault has returned, which is all that the invariant asks.
		_ = c.round(ctx, func() { wait.UpTo(faults, maxHold) })
		turns.Release(1)
		wait.UpTo(faults, maxIdle)
	}
	if c.hung.Load() || ctx.Err() != nil {
		return
	}
	// If waits always failed, none could hang, and the run would pass without having checked any.
	if err := c.round(ctx, func() {}); err != nil {
		c.noteUndecided("failed after the faults were healed: %v", err)
	}
}

// round submits a job, opens every kind of wait on it, calls hold, has the job canceled, and judges
// the waits. It returns the errors of those that returned without the result.
func (c *client) round(ctx context.Context, hold func()) error {
	job, err := c.submit(ctx)
	if err != nil {
		c.noteUndecided("could not submit a job: %v", err)
		return nil
	}
	waiting, abandon := context.WithCancel(ctx)
	defer abandon()
	var waits []*openWait
	for _, kind := range c.observer.kinds {
		waits = append(waits, c.open(waiting, kind, job))
	}
	hold()
	switch err := c.observer.cancel(ctx, job); {
	case errors.Is(err, sdk.ErrNotFound): // the job was lost, so there is no result to wait for
		return err
	case err != nil:
		c.noteUndecided("waited for job %s, which could not be canceled: %v", job, err)
		return nil
	}
	errs := make([]error, len(waits))
	var judges sync.WaitGroup
	for i, w := range waits {
		judges.Go(func() { errs[i] = c.judge(ctx, w) })
	}
	judges.Wait()
	return errors.Join(errs...)
}

// openWait is one call that waits for a job.
type openWait struct {
	kind  waitKind
	job   string
	began time.Duration
	open  context.Context // done when the call has returned
	err   error           // set before open is done
}

// open starts a wait.
func (c *client) open(ctx context.Context, kind waitKind, job string) *openWait {
	open, done := context.WithCancel(context.Background())
	w := &openWait{kind: kind, job: job, began: c.observer.history.Now(), open: open}
	go func() {
		defer done()
		w.err = c.record(kind.name, job, func() error { return kind.wait(ctx, c.sdk, job) })
	}()
	return w
}

// judge notes the outcome of a wait, and returns its error if it returned without the result.
func (c *client) judge(ctx context.Context, w *openWait) error {
	var freshErr error
	result := judge(ctx, w.open, func(ctx context.Context) error {
		freshErr = c.fresh(ctx, w)
		return freshErr
	})
	switch {
	case result == hung:
		c.hung.Store(true)
		text := fmt.Sprintf("%s of job %s, called at %v by the client that connects %s, was still open %v after a "+
			"new client on that route got the result", w.kind.name, w.job, w.began.Round(time.Millisecond),
			c.route.Name, HungAfter)
		c.observer.note(func(f *Findings) {
			f.Waits++
			f.Hung = append(f.Hung, text)
		})
	case result == undecided:
		c.noteUndecided("was still in %s of job %s at the end, but new clients did not get the result for %v "+
			"without interruption (last error: %v)", w.kind.name, w.job, HungAfter, freshErr)
	case w.err == nil:
		c.observer.note(func(f *Findings) { f.Waits++ })
	case connect.CodeOf(w.err) != connect.CodeUnimplemented: // --node-binary may be an older release
		return w.err
	}
	return nil
}

// fresh repeats a wait with a new client. The long-lived one would share the wait's stream.
func (c *client) fresh(ctx context.Context, w *openWait) error {
	other, err := sdk.NewClient(c.route.Client)
	if err != nil {
		return err
	}
	defer other.Close()
	return c.record("fresh "+w.kind.name, w.job, func() error { return w.kind.wait(ctx, other, w.job) })
}

// submit tries until it has created a job, or ctx is done. A try with an unknown outcome may leave
// a job behind, which does no harm in a queue without workers.
func (c *client) submit(ctx context.Context) (id string, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		return c.record("Submit", "", func() error {
			job, err := parked.Submit(ctx, c.sdk, 0)
			if err == nil {
				id = job.ID()
			}
			return err
		})
	})
	return id, err
}

// cancel tries until a job has finished or turns out not to exist, or ctx is done.
func (o *Observer) cancel(ctx context.Context, job string) error {
	return retry(ctx, func(ctx context.Context) error {
		return o.record(controlRoute, "Cancel", job, func() error {
			return o.control.Cancel(ctx, job, "end of the round")
		})
	})
}

func retry(ctx context.Context, try func(context.Context) error) error {
	for {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		err := try(call)
		cancel()
		if err == nil || errors.Is(err, sdk.ErrNotFound) || !wait.Sleep(ctx, retryPause) {
			return err
		}
	}
}

func (c *client) record(kind, job string, call func() error) error {
	return c.observer.record(c.route.Name, kind, job, call)
}

// controlRoute names the route of Config.Control.
const controlRoute = "without network faults"

// record makes a call, adds it to the history, and notes a denial.
func (o *Observer) record(route, kind, job string, call func() error) error {
	op := history.Op{Client: route, Kind: kind, Key: job, Begin: o.history.Now(), Outcome: history.OK}
	err := call()
	op.End = o.history.Now()
	if err != nil {
		op.Outcome = history.Unknown
		op.Error = err.Error()
	}
	o.history.Add(op)
	o.note(func(f *Findings) {
		f.Calls++
		if errors.Is(err, sdk.ErrDenied) {
			f.Denied = append(f.Denied, fmt.Sprintf("%s was denied at %v to the client that connects %s: %v",
				kind, op.End.Round(time.Millisecond), route, err))
		}
	})
	return err
}

func (c *client) noteUndecided(format string, args ...any) {
	text := "the client that connects " + c.route.Name + " " + fmt.Sprintf(format, args...)
	c.observer.note(func(f *Findings) { f.Undecided = append(f.Undecided, text) })
}
