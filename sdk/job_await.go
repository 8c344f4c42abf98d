package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// AwaitRaw is the untyped form of [Job.Await]: it returns the result as JSON. A client without a
// codec gets encoded values as they are stored.
func (c *Client) AwaitRaw(ctx context.Context, id string) ([]byte, error) {
	doc, err := c.awaitStored(ctx, id)
	if err != nil {
		return nil, err
	}
	if doc, err = c.unsealRaw(doc); err != nil {
		return nil, fmt.Errorf("sdk: result of job %s: %w", id, err)
	}
	return doc, nil
}

// awaitInto waits for a job and decodes its result into out.
func (c *Client) awaitInto(ctx context.Context, id string, out any, hasData bool) error {
	data, err := c.awaitStored(ctx, id)
	if err != nil {
		return err
	}
	if data, err = c.unseal(data); err != nil {
		return fmt.Errorf("sdk: result of job %s: %w", id, err)
	}
	if err := decode(data, out); err != nil {
		return fmt.Errorf("sdk: job %s: %w", id, decodeError("result", data, pointee(out), err))
	}
	if dataPackage == nil {
		return nil
	}
	if err := dataPackage.CheckResult(ctx, c, c.log, id, out, hasData || hasExternal(pointee(out))); err != nil {
		return fmt.Errorf("sdk: job %s: %w", id, err)
	}
	return nil
}

// awaitStored is AwaitRaw without decoding.
func (c *Client) awaitStored(ctx context.Context, id string) ([]byte, error) {
	checkClientCall(ctx)
	r, err := c.awaits.await(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("sdk: await job %s: %w", id, err)
	}
	if r.Refused != nil {
		return nil, fmt.Errorf("sdk: await job %s: %w", id, apiError(r.Refused))
	}
	if err := jobError(id, State(r.State), r.Error); err != nil {
		if failed, ok := errors.AsType[*JobError](err); ok {
			failed.NotCompensated = r.NotCompensated
			u := c.awaitUndo(ctx, failed, r.Undo)
			failed.FinallyOnly, failed.EarlierRunsKept = u.GetFinallyOnly(), u.GetKeepsEarlierRuns()
		}
		return nil, err
	}
	if !r.Large {
		return r.Result, nil
	}
	data, err := c.readAll(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Result{Result: true}})
	if err != nil {
		return nil, fmt.Errorf("sdk: result of job %s: %w", id, err)
	}
	return data, nil
}

// awaitUndo waits for the compensation of a job, adds its outcome to the job's error, and returns
// its last known status. One compensation job can follow another: first for the losers of a race,
// then for the rest.
func (c *Client) awaitUndo(ctx context.Context, failed *JobError, u *apiv1.UndoStatus) *apiv1.UndoStatus {
	for u.GetState() == "UNDOING" {
		by, err := c.awaits.await(ctx, u.GetId())
		if e, ok := errors.AsType[*blockedError](err); ok && !e.reason.quiet {
			failed.UndoBlocked = e.reason.text
		}
		if err != nil || by.Refused != nil {
			break
		}
		if State(by.State) != Success {
			failed.Undo = "STUCK"
			return u
		}
		job, err := c.Status(ctx, failed.Job)
		if err != nil && !errors.Is(err, ErrNotFound) {
			break // another compensation job may be running
		}
		if err == nil {
			failed.NotCompensated = len(job.GetNotCompensated()) > 0
		}
		if err != nil || job.GetUndo() == nil || job.GetUndo().GetId() == u.GetId() {
			failed.Undo = "UNDONE"
			return cmp.Or(job.GetUndo(), u)
		}
		u = job.GetUndo()
	}
	failed.Undo = u.GetState()
	return u
}

// blockedError ends the wait for a job that is known to make no progress.
type blockedError struct {
	cause  error // of the context
	reason stuckReason
}

func (e *blockedError) Error() string { return e.cause.Error() + ": " + e.reason.text }
func (e *blockedError) Unwrap() error { return e.cause }

// awaiter multiplexes all Await calls of a client over one stream. When the stream breaks, it opens
// another and subscribes again to every job that has waiters, so no result is lost with a
// connection or a leader.
type awaiter struct {
	client *Client

	mu      sync.Mutex // guards what follows
	waiting map[string][]*waiter
	unsent  []string // IDs not yet sent on the open stream
	running bool     // the run goroutine exists
	wake    chan struct{}

	diagnoses diagnoses
	rejection rejection
}

// waiter is one Await. result or err is set before done is closed.
type waiter struct {
	done      chan struct{}
	result    *apiv1.JobResult
	err       error
	inHandler bool
	diagnosis
}

const (
	askBatch = 1000 // job IDs per stream message
	// idleStreamTimeout is how long a stream stays open without waiters. Its keep-alive messages
	// then cost the node more than a new connection would.
	idleStreamTimeout = 30 * time.Second
)

var errStreamIdle = errors.New("nobody is waiting")

// await waits until the job has finished or ctx is done.
func (a *awaiter) await(ctx context.Context, id string) (*apiv1.JobResult, error) {
	ctx, cancel := a.client.untilClosed(ctx)
	defer cancel()
	ctx, stopWatching := a.client.failIfUnreachable(ctx)
	defer stopWatching()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if !utf8.ValidString(id) { // it would break the shared stream
		return nil, fmt.Errorf("%w: job ID %q is not a ULID", ErrInvalid, id)
	}
	id = strings.ToUpper(id) // responses use upper case
	defer worker.Awaiting(ctx, id)()
	result, err := a.wait(ctx, id, worker.InTask(ctx))
	if errors.Is(err, ErrDenied) && worker.CalledByHandler() {
		return a.wait(ctx, id, true)
	}
	return result, err
}

// wait is await for a valid ID.
func (a *awaiter) wait(ctx context.Context, id string, inHandler bool) (*apiv1.JobResult, error) {
	w := &waiter{done: make(chan struct{}), inHandler: inHandler}
	w.began = time.Now()
	w.deadline, _ = ctx.Deadline()
	w.schedule(w.began)
	a.add(id, w)
	select {
	case <-w.done:
		return w.result, w.err
	case <-ctx.Done():
		a.drop(id, w) // no examination changes w afterwards
		if w.reason.text != "" {
			return nil, &blockedError{context.Cause(ctx), w.reason}
		}
		return nil, context.Cause(ctx)
	}
}

func (a *awaiter) add(id string, w *waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.waiting[id]) == 0 {
		a.unsent = append(a.unsent, id)
	}
	a.waiting[id] = append(a.waiting[id], w)
	a.diagnoseAt(w.due)
	if !a.running {
		a.running = true
		a.wake = make(chan struct{}, 1)
		go a.run()
	}
	a.wakeUp()
}

// wakeUp tells the sender that there are IDs to send. Precondition: mu is held.
func (a *awaiter) wakeUp() {
	select {
	case a.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// drop removes a waiter whose caller has given up. The server's eventual response is ignored.
func (a *awaiter) drop(id string, w *waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.rejection.isCurrent() {
		w.reason = stuckReason{text: a.rejection.err.Error() + "; the job continues", quiet: true}
	}
	a.finish(id, nil, nil, func(other *waiter) bool { return other == w })
}

// finish ends the waits for a job that match, with a result or an error. Precondition: mu is held.
func (a *awaiter) finish(id string, result *apiv1.JobResult, err error, match func(*waiter) bool) {
	a.waiting[id] = slices.DeleteFunc(a.waiting[id], func(w *waiter) bool {
		if !match(w) {
			return false
		}
		w.result = result
		w.err = err
		close(w.done)
		return true
	})
	if len(a.waiting[id]) == 0 {
		delete(a.waiting, id)
	}
}

// run keeps a stream open until the client is closed. If the stream breaks or stays idle while nobody
// is waiting, run returns, and the next Await starts it again.
func (a *awaiter) run() {
	c := a.client
	var pause backoff
	for {
		base, api := c.pick(c.life)
		answered, err := a.connect(base, api)
		if a.stop(c.life.Err() != nil) {
			return
		}
		if errors.Is(err, conn.ErrBetterRoute) || errors.Is(err, errStreamIdle) {
			continue
		}
		if answered {
			pause.reset()
		}
		v := c.classify(base, err)
		a.noteFailure(base, v)
		c.log.Debug("reopening the stream of awaited jobs", "node", base, "error", err)
		pause.wait(c.life, v)
	}
}

// connect receives results from one node until that fails or a better route is found.
func (a *awaiter) connect(base string, api apiv1connect.FanfoldClient) (answered bool, err error) {
	c := a.client
	polling := !c.router.CarriesStreams(base)
	ctx, cancel := c.router.UntilBetter(c.life, base, polling)
	defer cancel()
	if began := time.Now(); polling {
		err = a.poll(ctx, base, api)
		answered = time.Since(began) > conn.PollWait
	} else {
		answered, err = a.stream(ctx, api)
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return answered, err
}

// stop reports whether run should return, and records that it does.
func (a *awaiter) stop(closed bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if closed || len(a.waiting) == 0 {
		a.running = false
		return true
	}
	return false
}

// stream receives results until the stream breaks. answered reports that the node has accepted
// the stream.
func (a *awaiter) stream(ctx context.Context, api apiv1connect.FanfoldClient) (answered bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	stream, err := api.AwaitJobs(conn.Waiting(ctx))
	if err != nil {
		cancel()
		return false, err
	}
	a.restart()
	var sender sync.WaitGroup
	sender.Go(func() {
		for a.next(ctx) {
			for ids := a.take(askBatch); len(ids) > 0; ids = a.take(askBatch) {
				if stream.Send(&apiv1.AwaitJobsRequest{Ids: ids, Namespace: a.client.cfg.Namespace}) != nil {
					return // Receive returns the reason
				}
			}
		}
	})
	defer sender.Wait()
	defer cancel()
	used := time.Now()
	for first := true; time.Since(used) < idleStreamTimeout; first = false {
		res, err := stream.Receive()
		if err != nil {
			return answered, err
		}
		if first && len(res.Results) == 0 {
			continue // a node sends this keep-alive message before it checks the client's namespace
		}
		answered = true
		if a.hasWaiters() {
			used = time.Now()
		}
		a.deliver(res.Results)
	}
	return answered, errStreamIdle
}

func (a *awaiter) hasWaiters() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.waiting) > 0
}

// restart marks all awaited IDs as unsent.
func (a *awaiter) restart() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent = nil
	for id := range a.waiting {
		a.unsent = append(a.unsent, id)
	}
	a.wakeUp()
}

// next waits for IDs to send. It returns false if ctx is done first.
func (a *awaiter) next(ctx context.Context) bool {
	select {
	case <-a.wake:
		return true
	case <-ctx.Done():
		return false
	}
}

// take removes and returns up to limit unsent IDs.
func (a *awaiter) take(limit int) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := min(len(a.unsent), limit)
	ids := a.unsent[:n:n]
	a.unsent = a.unsent[n:]
	return ids
}

func (a *awaiter) deliver(results []*apiv1.JobResult) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.noteAccepted()
	for _, r := range results {
		for _, w := range a.waiting[r.Id] {
			w.result = r
			close(w.done)
		}
		delete(a.waiting, r.Id)
	}
}

// recoverResult ends the waits for a job that the diagnosis has found finished or gone, in case the
// stream has lost the result.
func (a *awaiter) recoverResult(id string) {
	// Someone who starts to wait during the read may have retried the job, and wants its next result.
	a.mu.Lock()
	earlier := slices.Clone(a.waiting[id])
	a.mu.Unlock()
	if len(earlier) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(a.client.life, conn.TryTimeout)
	defer cancel()
	res, err := a.client.jobWithResult(ctx, id)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err == nil && State(res.GetResult().GetState()).Ended():
		a.finish(id, res.GetResult(), nil, func(w *waiter) bool { return slices.Contains(earlier, w) })
	case errors.Is(err, ErrNotFound):
		// The result of a purged job may still be on its way. On the stream, the rejection follows it.
		a.unsent = append(a.unsent, id)
		a.wakeUp()
	}
}

const (
	// maxPolls limits the polls for results that a client has open at once. A new Await starts a poll
	// of its own; beyond the limit it joins the next one.
	maxPolls = 32
	pollIDs  = 10_000 // job IDs per poll
)

// poll replaces stream for a node behind a proxy that does not pass streams.
func (a *awaiter) poll(ctx context.Context, base string, api apiv1connect.FanfoldClient) error {
	polls, ctx := errgroup.WithContext(ctx)
	room := make(chan struct{}, maxPolls)
	a.restart()
	for a.next(ctx) {
		for ctx.Err() == nil {
			room <- struct{}{}
			ids := a.take(pollIDs)
			if len(ids) == 0 {
				<-room
				break
			}
			polls.Go(func() error {
				defer func() { <-room }()
				return a.pollOnce(ctx, base, api, ids)
			})
		}
	}
	if err := polls.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

func (a *awaiter) pollOnce(ctx context.Context, base string, api apiv1connect.FanfoldClient, ids []string) error {
	c := a.client
	err := c.router.Poll(ctx, base, true, func(ctx context.Context, wait time.Duration) error {
		res, err := api.PollJobs(ctx, &apiv1.PollJobsRequest{Ids: ids, Namespace: c.cfg.Namespace, WaitMs: wait.Milliseconds()})
		if err == nil {
			a.deliver(res.Results)
		}
		return err
	})
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent = append(a.unsent, slices.DeleteFunc(ids, func(id string) bool { return len(a.waiting[id]) == 0 })...)
	a.wakeUp()
	return nil
}
