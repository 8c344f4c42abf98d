package api

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// messageTarget is the size at which a message of results or assignments is sent.
const messageTarget = 1 << 20

type awaitStream = connect.BidiStream[apiv1.AwaitJobsRequest, apiv1.AwaitJobsResponse]

var _ = declare("AwaitJobs", policy{roles: authz.Read, scope: authz.Namespace})

// AwaitJobs answers each id once, when its job has ended. The stream ends when the client has no more
// ids to send and all are answered.
func (s *server) AwaitJobs(ctx context.Context, stream *awaitStream) error {
	eng, err := s.leading()
	if err != nil {
		return s.fail(err)
	}
	if err := stream.Send(nil); err != nil { // the header: only then does the client notice it at once when the connection breaks
		return err
	}
	a := s.newAwaiting(eng)
	defer a.waiter.Close()
	return s.fail(duplex(ctx,
		func(ctx context.Context) error { return a.receive(ctx, stream) },
		func(ctx context.Context) error { return a.send(ctx, stream) }))
}

// resultSender takes the results of awaited jobs.
type resultSender interface {
	Send(*apiv1.AwaitJobsResponse) error
}

func (s *server) newAwaiting(eng *engine.Engine) *awaiting {
	return &awaiting{s: s, eng: eng, waiter: eng.Await(), added: make(chan struct{}, 1), open: map[fsm.JobID]string{}}
}

// awaiting is one AwaitJobs stream, or one PollJobs call.
type awaiting struct {
	s      *server
	eng    *engine.Engine
	waiter *engine.Waiter
	added  chan struct{} // capacity 1: fresh or last has changed

	mu    sync.Mutex           // guards what follows
	open  map[fsm.JobID]string // not answered yet, with the namespace asked for
	fresh []fsm.JobID          // not looked up yet
	wrong []*apiv1.JobResult   // refused at the edge
	last  bool                 // the client sends no more
}

func (a *awaiting) receive(ctx context.Context, stream *awaitStream) error {
	for {
		msg, err := stream.Receive()
		switch {
		case errors.Is(err, io.EOF):
			a.mu.Lock()
			a.last = true
			a.mu.Unlock()
			a.nudge()
			return nil
		case err != nil:
			return err
		}
		if err := a.add(ctx, msg); err != nil {
			return err
		}
	}
}

func (a *awaiting) nudge() {
	select {
	case a.added <- struct{}{}:
	default:
	}
}

// add notes ids. The waiter has them before the state is read: what ends in between is heard of.
func (a *awaiting) add(ctx context.Context, msg *apiv1.AwaitJobsRequest) error {
	ns, err := namespaceOf(msg.GetNamespace())
	if err != nil {
		return err
	}
	if err := a.s.may(ctx, msg); err != nil {
		return err
	}
	if len(msg.GetIds()) > awaitIDsMax {
		return tooLarge("%d IDs in one message; the maximum is %d", len(msg.GetIds()), awaitIDsMax)
	}
	ids := make([]fsm.JobID, 0, len(msg.GetIds()))
	var wrong []*apiv1.JobResult
	for _, text := range msg.GetIds() {
		id, err := jobIDOf(text)
		if err != nil {
			wrong = append(wrong, &apiv1.JobResult{Id: text, Refused: a.s.info(err)})
			continue
		}
		ids = append(ids, id)
	}
	a.mu.Lock()
	for _, id := range ids {
		a.open[id] = ns
	}
	a.wrong = append(a.wrong, wrong...)
	unread := len(a.wrong)
	a.mu.Unlock()
	if unread > awaitIDsMax {
		return tooLarge("%d invalid IDs in a row, and the client is not reading the responses", unread)
	}
	return a.listen(ctx, ids)
}

// listen waits for jobs that are open, and has them looked up.
func (a *awaiting) listen(ctx context.Context, ids []fsm.JobID) error {
	if err := a.waiter.Add(ctx, ids...); err != nil {
		return err
	}
	a.mu.Lock()
	a.fresh = append(a.fresh, ids...)
	a.mu.Unlock()
	a.nudge()
	return nil
}

func (a *awaiting) send(ctx context.Context, stream resultSender) error {
	keepAlive, stop := keepAlives(ctx)
	defer stop()
	if keepAlive != nil { // at once: clients test with it whether streams pass their proxy
		if err := stream.Send(new(apiv1.AwaitJobsResponse)); err != nil {
			return err
		}
	}
	for {
		if err := a.lookUp(ctx, stream); err != nil {
			return err
		}
		if a.done() {
			return nil
		}
		select {
		case <-a.added:
		case <-keepAlive:
			if err := stream.Send(new(apiv1.AwaitJobsResponse)); err != nil {
				return err
			}
		case <-a.waiter.Ready():
			finished, err := a.waiter.Take()
			if err != nil {
				return err
			}
			if err := a.tell(ctx, stream, finished); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// done reports whether everything that the client will ever ask is answered.
func (a *awaiting) done() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last && len(a.open) == 0 && len(a.wrong) == 0
}

// lookUp answers those fresh ids whose jobs had ended before, or do not exist.
func (a *awaiting) lookUp(ctx context.Context, stream resultSender) error {
	a.mu.Lock()
	fresh, wrong := a.fresh, a.wrong
	a.fresh, a.wrong = nil, nil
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
	return a.answer(stream, fresh, nil)
}

// notRunning are those of ids whose jobs do not run, in the namespace asked for, as far as this node has applied the
// log. An answer about them has to be as new as the question, and needs a round to the other nodes; of a job that
// runs there is nothing to answer: the waiter hears of its end. Most who wait for a job have just submitted it.
func (a *awaiting) notRunning(ids []fsm.JobID) (rest []fsm.JobID, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	machine := a.s.h.Machine()
	running := machine.Running(ids)
	// One view for all. Each look at the store waits for the entry that is being applied: one for each id would hold up all results of the stream
	// for as many entries, while more ids gather.
	var v *fsm.View
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, id := range ids {
		if running[i] != "" && running[i] == a.open[id] {
			continue
		}
		if v == nil {
			v = machine.View()
			defer v.Close()
		}
		ns, state, err := v.JobHead(id)
		if err != nil && !errors.Is(err, fsm.ErrNotFound) {
			return nil, err
		}
		if err != nil || state.Ended() || ns != a.open[id] {
			rest = append(rest, id)
		}
	}
	return rest, nil
}

// tell answers those whose jobs have just ended. Most results came with the news. A job that has failed may run again by now, for
// somebody retried it: then its next end is waited for.
func (a *awaiting) tell(ctx context.Context, stream resultSender, finished []fsm.Finished) error {
	out := replies{stream: stream}
	var rest []fsm.JobID
	var heard map[fsm.JobID]fsm.Finished
	for _, f := range finished {
		doc, ok := f.Result()
		if !ok || !a.close(f.Job, f.Namespace) {
			if heard == nil {
				heard = make(map[fsm.JobID]fsm.Finished)
			}
			rest, heard[f.Job] = append(rest, f.Job), f
			continue
		}
		if err := out.add(&apiv1.JobResult{Id: f.Job.String(), State: f.State.String(), Result: doc}); err != nil {
			return err
		}
	}
	if err := out.flush(); err != nil || len(rest) == 0 {
		return err
	}
	if err := a.answer(stream, rest, heard); err != nil {
		return err
	}
	a.mu.Lock()
	again := slices.DeleteFunc(rest, func(id fsm.JobID) bool { _, open := a.open[id]; return !open })
	a.mu.Unlock()
	if len(again) == 0 {
		return nil
	}
	return a.listen(ctx, again)
}

// answer sends the results of those that have ended, and refuses those that do not exist. Of those that were heard of, a purge takes no
// more than the state had alone.
func (a *awaiting) answer(stream resultSender, ids []fsm.JobID, heard map[fsm.JobID]fsm.Finished) error {
	v := a.s.h.Machine().View()
	defer v.Close()
	out := replies{stream: stream}
	for _, id := range ids {
		r, err := a.resultOf(v, id, heard[id])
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

// replies sends answers in messages of about messageTarget.
type replies struct {
	stream resultSender
	wait   []*apiv1.JobResult
	size   int
}

func (o *replies) add(r *apiv1.JobResult) error {
	o.wait = append(o.wait, r)
	if o.size += len(r.GetResult()); o.size <= messageTarget {
		return nil
	}
	return o.flush()
}

func (o *replies) flush() error {
	if len(o.wait) == 0 {
		return nil
	}
	msg := &apiv1.AwaitJobsResponse{Results: o.wait}
	o.wait, o.size = nil, 0
	return o.stream.Send(msg)
}

// close reports whether a job of this namespace is open, and lets go of it: it is answered now.
func (a *awaiting) close(id fsm.JobID, namespace string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ns, open := a.open[id]; !open || ns != namespace {
		return false
	}
	delete(a.open, id)
	return true
}

// resultOf is nil while the job runs and when it has been answered before.
func (a *awaiting) resultOf(v *fsm.View, id fsm.JobID, heard fsm.Finished) (*apiv1.JobResult, error) {
	a.mu.Lock()
	ns, open := a.open[id]
	a.mu.Unlock()
	if !open {
		return nil, nil
	}
	res, err := endOf(v, id, ns)
	if errors.Is(err, fsm.ErrNotFound) && heard.Namespace == ns {
		res, err = purgedEnd(heard)
	}
	var refusal *fsm.Refusal
	switch {
	case errors.Is(err, fsm.ErrNotFound) || errors.As(err, &refusal):
		res = &apiv1.JobResult{Id: id.String(), Refused: a.s.info(err)}
	case err != nil || res == nil:
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, id)
	a.waiter.Forget(id) // with mu held: who asks for it again from now on is noted after this
	return res, nil
}

// endOf is how a job ended, nil while it runs. It reads no more than it has to: this is done once for
// every job that anybody awaits.
func endOf(v *fsm.View, id fsm.JobID, namespace string) (*apiv1.JobResult, error) {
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
	return jobResult(v, j)
}
