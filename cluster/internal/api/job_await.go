package api

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// messageTarget is the size at which a message of results or assignments is sent.
const messageTarget = 1 << 20

// messageBytes is messageTarget under the memory limit. Each client that stops reading leaves one
// such message in memory.
func (s *server) messageBytes() int { return s.host.Machine().CacheSize(messageTarget) }

type awaitStream = connect.BidiStream[apiv1.AwaitJobsRequest, apiv1.AwaitJobsResponse]

var _ = declare("AwaitJobs", policy{roles: authz.Read, scope: authz.Namespace})

// AwaitJobs answers each ID once, when its job has finished. The stream ends when the client has
// closed its side and every ID is answered.
func (s *server) AwaitJobs(ctx context.Context, stream *awaitStream) error {
	eng, err := s.leaderEngine()
	if err != nil {
		return s.fail(err)
	}
	if err := s.pacer.Wait(ctx); err != nil {
		return s.fail(err)
	}
	if err := stream.Send(nil); err != nil { // send the header, so that the client detects a broken connection at once
		return err
	}
	if wantsKeepAlives(ctx) { // send one at once: clients use it to test whether their proxy passes streams
		if err := stream.Send(new(apiv1.AwaitJobsResponse)); err != nil {
			return err
		}
	}
	out, stop := withKeepAlives(ctx, stream)
	defer stop()
	a := s.newAwaitCall(eng)
	defer a.waiter.Close()
	return s.fail(untilDrained(ctx, func(ctx context.Context) error {
		return duplex(ctx,
			func(ctx context.Context) error { return a.receive(ctx, stream) },
			func(ctx context.Context) error { return a.send(ctx, out) })
	}))
}

// resultSender receives the results of awaited jobs.
type resultSender = sender[apiv1.AwaitJobsResponse]

func (s *server) newAwaitCall(eng *engine.Engine) *awaitCall {
	return &awaitCall{s: s, eng: eng, waiter: eng.Await(), added: make(chan struct{}, 1), pending: map[fsm.JobID]string{}}
}

// awaitCall is the state of one AwaitJobs stream or PollJobs call.
type awaitCall struct {
	s      *server
	eng    *engine.Engine
	waiter *engine.Waiter
	added  chan struct{} // capacity 1: the fields below have changed

	mu          sync.Mutex           // guards the fields below
	pending     map[fsm.JobID]string // unanswered IDs, with the namespace that the client named
	unchecked   []fsm.JobID          // not yet looked up in the state
	rejected    []*apiv1.JobResult   // rejections of malformed IDs, not yet sent
	inputClosed bool                 // the client sends no more IDs
}

func (a *awaitCall) receive(ctx context.Context, stream *awaitStream) error {
	for {
		msg, err := stream.Receive()
		switch {
		case errors.Is(err, io.EOF):
			a.mu.Lock()
			a.inputClosed = true
			a.mu.Unlock()
			a.wake()
			return nil
		case err != nil:
			return err
		}
		if err := a.add(ctx, msg); err != nil {
			return err
		}
	}
}

func (a *awaitCall) wake() {
	select {
	case a.added <- struct{}{}:
	default:
	}
}

// add registers the IDs of a request. The waiter gets them before the state is read, so a job that
// finishes in between is not missed.
func (a *awaitCall) add(ctx context.Context, msg *apiv1.AwaitJobsRequest) error {
	ns, err := convert.ParseNamespace(msg.GetNamespace())
	if err != nil {
		return err
	}
	if err := a.s.authorize(ctx, msg); err != nil {
		return err
	}
	if len(msg.GetIds()) > convert.AwaitIDsMax {
		return convert.TooLarge("%d IDs in one message; the maximum is %d", len(msg.GetIds()), convert.AwaitIDsMax)
	}
	ids := make([]fsm.JobID, 0, len(msg.GetIds()))
	var wrong []*apiv1.JobResult
	for _, text := range msg.GetIds() {
		id, err := convert.ParseJobID(text)
		if err != nil {
			wrong = append(wrong, &apiv1.JobResult{Id: text, Refused: a.s.errorInfo(err)})
			continue
		}
		ids = append(ids, id)
	}
	a.mu.Lock()
	for _, id := range ids {
		a.pending[id] = ns
	}
	a.rejected = append(a.rejected, wrong...)
	unread := len(a.rejected)
	a.mu.Unlock()
	if unread > convert.AwaitIDsMax {
		return convert.TooLarge("%d invalid IDs in a row, and the client is not reading the responses", unread)
	}
	return a.subscribe(ctx, ids)
}

// subscribe registers pending IDs with the waiter and queues them for a lookup.
func (a *awaitCall) subscribe(ctx context.Context, ids []fsm.JobID) error {
	if err := a.waiter.Add(ctx, ids...); err != nil {
		return err
	}
	a.mu.Lock()
	a.unchecked = append(a.unchecked, ids...)
	a.mu.Unlock()
	a.wake()
	return nil
}

func (a *awaitCall) send(ctx context.Context, stream resultSender) error {
	for {
		if err := a.lookUp(ctx, stream); err != nil {
			return err
		}
		if a.done() {
			return nil
		}
		select {
		case <-a.added:
		case <-a.waiter.Ready():
			finished, err := a.waiter.Take()
			if err != nil {
				return err
			}
			if err := a.sendFinished(ctx, stream, finished); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// done reports whether the client has closed its side and every ID is answered.
func (a *awaitCall) done() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.inputClosed && len(a.pending) == 0 && len(a.rejected) == 0
}

// lookUp answers the unchecked IDs whose jobs have already finished or do not exist.
func (a *awaitCall) lookUp(ctx context.Context, stream resultSender) error {
	a.mu.Lock()
	fresh, wrong := a.unchecked, a.rejected
	a.unchecked, a.rejected = nil, nil
	a.mu.Unlock()
	if len(wrong) > 0 {
		if err := stream.Send(&apiv1.AwaitJobsResponse{Results: wrong}); err != nil {
			return err
		}
	}
	fresh, err := a.notRunning(fresh)
	if err != nil || len(fresh) == 0 {
		return err
	}
	if _, err := a.eng.ReadIndex(ctx); err != nil {
		return err
	}
	if fresh, err = a.sendSuccesses(ctx, stream, fresh); err != nil || len(fresh) == 0 {
		return err
	}
	return a.sendResults(ctx, stream, fresh, nil)
}

// sendSuccesses answers the jobs whose results can be read without a view, and returns the others.
func (a *awaitCall) sendSuccesses(
	ctx context.Context, stream resultSender, ids []fsm.JobID,
) (rest []fsm.JobID, err error) {
	out := a.s.newResultBatcher(stream)
	defer out.turn.End()
	jobs, err := resourcelimit.ReadInTurn(ctx, &out.turn, func() ([]fsm.Finished, int, error) {
		jobs, err := a.s.host.Machine().Peek(ids, out.target)
		return jobs, resultsSize(jobs), err
	})
	if err != nil {
		return nil, err
	}
	for _, j := range jobs {
		doc, ok := j.Result()
		if !ok || !a.claimAndForget(j.Job, j.Namespace) {
			rest = append(rest, j.Job)
		} else if err := out.add(&apiv1.JobResult{Id: j.Job.String(), State: j.State.String(), Result: doc}); err != nil {
			return nil, err
		}
	}
	return rest, out.flush()
}

// notRunning returns the IDs that are not running jobs of the requested namespace in this node's
// state. Only these need a linearizable read, which costs a round trip to a quorum; the waiter
// reports the end of a running job. Most awaited jobs were just submitted, so the read is usually
// avoided.
func (a *awaitCall) notRunning(ids []fsm.JobID) (rest []fsm.JobID, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	jobs, err := a.s.host.Machine().Peek(ids, 0)
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range jobs {
		if j.Namespace == "" || j.State.Ended() || j.Namespace != a.pending[j.Job] {
			rest = append(rest, j.Job)
		}
	}
	return rest, err
}

// sendFinished answers the jobs that the waiter has reported. Most notifications include the
// result. A failed job may have been retried since; then the call waits for it to finish again.
func (a *awaitCall) sendFinished(ctx context.Context, stream resultSender, finished []fsm.Finished) error {
	if err := a.s.cfg.Memory.AwaitRoom(ctx, resultsSize(finished)); err != nil {
		return err
	}
	out := a.s.newResultBatcher(stream)
	var rest []fsm.JobID
	var heard map[fsm.JobID]fsm.Finished
	for _, f := range finished {
		doc, ok := f.Result()
		if !ok || !a.claim(f.Job, f.Namespace) {
			if heard == nil {
				heard = make(map[fsm.JobID]fsm.Finished)
			}
			rest = append(rest, f.Job)
			heard[f.Job] = f
			continue
		}
		if err := out.add(&apiv1.JobResult{Id: f.Job.String(), State: f.State.String(), Result: doc}); err != nil {
			return err
		}
	}
	if err := out.flush(); err != nil || len(rest) == 0 {
		return err
	}
	if err := a.sendResults(ctx, stream, rest, heard); err != nil {
		return err
	}
	a.mu.Lock()
	again := slices.DeleteFunc(rest, func(id fsm.JobID) bool { _, open := a.pending[id]; return !open })
	a.mu.Unlock()
	if len(again) == 0 {
		return nil
	}
	return a.subscribe(ctx, again)
}

// sendResults sends the results of finished jobs, and rejects the IDs that do not exist. If a job
// was purged after its notification in heard, the result is taken from the notification.
func (a *awaitCall) sendResults(
	ctx context.Context, stream resultSender, ids []fsm.JobID, heard map[fsm.JobID]fsm.Finished,
) error {
	v := a.s.host.Machine().View()
	defer v.Close()
	out := a.s.newResultBatcher(stream)
	defer out.turn.End()
	for _, id := range ids {
		r, err := a.resultOf(ctx, out, v, id, heard[id])
		if err != nil {
			return err
		}
		if r == nil {
			continue
		}
		if err := out.add(r); err != nil {
			return err
		}
	}
	return out.flush()
}

// claim removes a job from the pending set, and reports whether it was pending for this namespace.
// If so, the caller must answer it.
func (a *awaitCall) claim(id fsm.JobID, namespace string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.claimLocked(id, namespace)
}

// claimAndForget is claim for a job that the waiter has not reported, and still watches.
func (a *awaitCall) claimAndForget(id fsm.JobID, namespace string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	claimed := a.claimLocked(id, namespace)
	if claimed {
		a.waiter.Forget(id) // under mu, so that a later request for the ID registers after this
	}
	return claimed
}

func (a *awaitCall) claimLocked(id fsm.JobID, namespace string) bool {
	if ns, open := a.pending[id]; !open || ns != namespace {
		return false
	}
	delete(a.pending, id)
	return true
}

// resultOf returns a job's result and removes the job from the pending set. It returns nil if the
// job is still running or was already answered.
func (a *awaitCall) resultOf(
	ctx context.Context, out *resultBatcher, v *fsm.View, id fsm.JobID, heard fsm.Finished,
) (*apiv1.JobResult, error) {
	a.mu.Lock()
	ns, open := a.pending[id]
	a.mu.Unlock()
	if !open {
		return nil, nil
	}
	res, err := resourcelimit.ReadInTurn(ctx, &out.turn, func() (*apiv1.JobResult, int, error) {
		res, err := finalResult(v, id, ns)
		return res, out.size + len(res.GetResult()), err
	})
	if err != nil && errors.Is(err, context.Cause(ctx)) { // it ends the call, and is no answer for this job
		return nil, err
	}
	if errors.Is(err, fsm.ErrNotFound) && heard.Namespace == ns {
		res, err = convert.PurgedResult(heard)
	}
	var refusal *fsm.Refusal
	switch {
	case errors.Is(err, fsm.ErrNotFound) || errors.As(err, &refusal):
		res = &apiv1.JobResult{Id: id.String(), Refused: a.s.errorInfo(err)}
	case err != nil || res == nil:
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.pending, id)
	a.waiter.Forget(id) // under mu, so that a later request for the ID registers after this
	return res, nil
}

// finalResult returns the result of a finished job, or nil if it is running. It reads as little as
// possible, because it runs once for every awaited job.
func finalResult(v *fsm.View, id fsm.JobID, namespace string) (*apiv1.JobResult, error) {
	of, state, err := v.JobHead(id)
	switch {
	case err != nil:
		return nil, err
	case of != namespace:
		return nil, notIn(namespace, id)
	case !state.Ended():
		return nil, nil
	}
	j := &fsm.JobView{ID: id, State: state}
	if state != fsm.JobSuccess {
		if j, err = v.Job(id); err != nil {
			return nil, err
		}
	}
	return convert.JobResult(v, j)
}

var _ = declare("PollJobs", policy{roles: authz.Read, scope: authz.Namespace})

// PollJobs is the long-polling form of AwaitJobs. It returns the first batch of results, or none if
// the wait times out.
func (s *server) PollJobs(ctx context.Context, req *apiv1.PollJobsRequest) (*apiv1.AwaitJobsResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PollJobs, s.pollJobs)
}

func (s *server) pollJobs(ctx context.Context, eng *engine.Engine, q *apiv1.PollJobsRequest) (*apiv1.AwaitJobsResponse, error) {
	a := s.newAwaitCall(eng)
	defer a.waiter.Close()
	if err := a.add(ctx, &apiv1.AwaitJobsRequest{Ids: q.GetIds(), Namespace: q.GetNamespace()}); err != nil {
		return nil, err
	}
	first := &firstResults{new(apiv1.AwaitJobsResponse)}
	err := a.lookUp(ctx, first)
	if err == nil && len(q.GetIds()) > 0 {
		wait, cancel := context.WithTimeoutCause(ctx, pollWait(q.GetWaitMs()), errResponseFull)
		defer cancel()
		err = a.send(wait, first)
		if wait.Err() != nil && ctx.Err() == nil {
			err = nil
		}
	}
	if err != nil && !errors.Is(err, errResponseFull) {
		return nil, err
	}
	return first.res, nil
}

// firstResults keeps the first message that has results.
type firstResults struct{ res *apiv1.AwaitJobsResponse }

func (f *firstResults) Send(res *apiv1.AwaitJobsResponse) error {
	f.res = res
	return errResponseFull
}
