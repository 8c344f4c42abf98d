package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/connrecycle"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Each poll reconnects the session and gets what the state has and the worker lacks, so requests
// may be lost, repeated or sent to different nodes.

// pollWaitMax keeps a long poll well below the 60 s after which stock proxies give up.
const pollWaitMax = 30 * time.Second

func pollWait(ms int64) time.Duration {
	return time.Duration(min(max(0, ms), pollWaitMax.Milliseconds())) * time.Millisecond
}

// errResponseFull ends a poll after its first message. The next poll gets the rest.
var errResponseFull = errors.New("cluster: the response is full")

var _ = declare("PollWork", policy{roles: authz.Work, scope: authz.Namespace, queues: namedQueues})

// PollWork waits for tasks on behalf of a worker that cannot keep a stream open.
func (s *server) PollWork(ctx context.Context, req *apiv1.PollWorkRequest) (*apiv1.WorkResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PollWork, s.pollWork)
}

func (s *server) pollWork(ctx context.Context, eng *engine.Engine, q *apiv1.PollWorkRequest) (*apiv1.WorkResponse, error) {
	via := workerRoute{proxied: true, polls: true, wait: pollWait(q.GetWaitMs()), resumeOnly: q.GetResumeOnly()}
	w, welcome, err := s.connectWorker(ctx, eng, q.GetHello(), via)
	if err != nil {
		return nil, err
	}
	welcome.Drop = s.withoutStalled(welcome.Drop)
	known := make(map[fsm.Fence]bool, len(q.GetRevoked()))
	for _, f := range q.GetRevoked() {
		known[convert.ParseFence(f)] = true
	}
	wait := engine.PollWait(via.wait, time.Duration(welcome.TtlMs)*time.Millisecond)
	if !welcome.Resumed || slices.ContainsFunc(welcome.Drop, func(f *apiv1.Fence) bool { return !known[convert.ParseFence(f)] }) {
		wait = 0
	}
	wait = w.out.UntilOverdue(wait)
	var o engine.Outgoing
	if err = w.announceLate(ctx); err == nil {
		o, err = w.gather(ctx, wait, known)
	}
	if err != nil {
		w.out.Detach() // after a response, the session stays connected until the next poll
		return nil, err
	}
	var res *apiv1.WorkResponse
	if q.GetSupervised() {
		res = w.supervisedResponse(&o, convert.ParseFences(q.GetHello().GetHeld()))
	} else {
		res = w.firstMessage(&o)
	}
	res.Welcome = welcome
	return res, nil
}

// firstMessage returns as much of o as fits into one message.
func (w *workerConn) firstMessage(o *engine.Outgoing) *apiv1.WorkResponse {
	res := new(apiv1.WorkResponse)
	_ = w.sendAll(func(first *apiv1.WorkResponse) error { res = first; return errResponseFull }, o, false)
	return res
}

// supervisedResponse is firstMessage for a worker whose timeouts and deliveries the engine tracks.
func (w *workerConn) supervisedResponse(o *engine.Outgoing, held []fsm.Fence) *apiv1.WorkResponse {
	o.Grants = w.out.Deliverable(held, fsm.EachGrant(o.Grants))
	o.Revokes = append(o.Revokes, w.out.Overdue()...)
	res := w.firstMessage(o)
	unseen, sawLarge := res.Assignments, false // they are a subsequence of the grants
	for i := range o.Grants {
		if g := &o.Grants[i]; len(unseen) > 0 && convert.ParseFence(unseen[0].Fence) == g.Fence {
			// The HTTP API may leave all large inputs but the first for later polls.
			w.out.Delivered(g, !unseen[0].Large || !sawLarge)
			sawLarge = sawLarge || unseen[0].Large
			unseen = unseen[1:]
		}
	}
	return res
}

// gather waits until there are grants, or revocations that the worker does not know yet. The start
// of a drain ends the wait too, because the worker cannot stop before its poll returns.
func (w *workerConn) gather(ctx context.Context, wait time.Duration, known map[fsm.Fence]bool) (all engine.Outgoing, err error) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	drainStarts := w.out.DrainStarts()
	draining := false
	for {
		var o engine.Outgoing
		if err := w.out.Take(&o); err != nil {
			return all, err
		}
		if err := w.disturbOutgoing(ctx, &o); err != nil {
			return all, err
		}
		all.Grants, all.Revokes = o.Grants, append(all.Revokes, o.Revokes...)
		hasNewRevoke := slices.ContainsFunc(o.Revokes, func(r fsm.Revoke) bool { return !known[r.Fence] })
		if draining || len(o.Grants) > 0 || hasNewRevoke {
			return all, nil
		}
		select {
		case <-w.out.Ready():
		case <-drainStarts:
			draining = true // take once more, or the worker would leave without its last grants
		case <-timer.C:
			return all, nil
		case <-nodeStopping(ctx):
			return all, nil
		case <-connrecycle.Started(ctx).Done():
			return all, nil
		case <-ctx.Done():
			return all, context.Cause(ctx)
		}
	}
}

var _ = declare("SendWork", policy{roles: authz.Work, scope: authz.Namespace, queues: checkedByHandler})

// SendWork receives the reports and the heartbeat of a polling worker.
func (s *server) SendWork(ctx context.Context, req *apiv1.SendWorkRequest) (*apiv1.WorkResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SendWork, s.sendWork)
}

func (s *server) sendWork(ctx context.Context, eng *engine.Engine, q *apiv1.SendWorkRequest) (*apiv1.WorkResponse, error) {
	if q.GetWork().GetHello() != nil {
		return nil, convert.Invalid("a hello belongs in PollWork")
	}
	out, err := eng.OpenSender(ctx, s.resumableSession(ctx, eng, q.GetSession()))
	if err != nil {
		return nil, err
	}
	w := &workerConn{s: s, out: out, beat: make(chan struct{}, 1)}
	out.Withheld(convert.ParseFences(q.GetWithheld()))
	supervise(out, q.GetWork())
	if err := w.handle(ctx, q.GetWork()); err != nil {
		return nil, err
	}
	res := &apiv1.WorkResponse{Heartbeat: q.GetWork().GetHeartbeat()}
	for len(res.Acks) < len(q.GetWork().GetReports())+len(q.GetWork().GetJournalWrites()) {
		select {
		case <-out.Ready():
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		var o engine.Outgoing
		if err := out.Take(&o); err != nil {
			return nil, err
		}
		res.Acks = append(res.Acks, convert.Acks(o.Acks)...)
	}
	res.Revokes, err = s.revokesOf(out.Session(), s.withoutStalled(q.GetHeld()), out.Overdue())
	return res, err
}

// supervise lets the engine check a message of a polling worker before it is applied.
func supervise(out *engine.Stream, work *apiv1.WorkRequest) {
	for _, r := range work.GetReports() {
		how := engine.EndsWithFailure
		switch r.GetOutcome().(type) {
		case *apiv1.Report_Result:
			how = engine.EndsWithResult
		case *apiv1.Report_Release:
			how = engine.EndsWithRelease
		}
		out.Supervise(convert.ParseFence(r.GetFence()), how)
	}
	if work.GetGoodbye() {
		out.SuperviseGoodbye()
	}
}

// revokesOf returns the attempts in held that the worker must stop.
func (s *server) revokesOf(session uint64, held []*apiv1.Fence, overdue []fsm.Revoke) (stop []*apiv1.Revoke, err error) {
	if len(held) == 0 {
		return nil, nil
	}
	leases, err := s.host.Machine().SessionLeases(session)
	if err != nil {
		return nil, err
	}
	verdicts := make(map[fsm.Fence]*apiv1.Revoke, len(leases))
	var revoked []fsm.ListedLease
	for _, l := range leases {
		if l.Revoked {
			revoked = append(revoked, l)
		} else {
			verdicts[l.Fence] = nil
		}
	}
	_, revokes, err := s.host.Machine().ReadLeases(session, revoked)
	for _, r := range append(overdue, revokes...) {
		verdicts[r.Fence] = convert.Revoke(r)
	}
	for _, f := range held {
		if r, leased := verdicts[convert.ParseFence(f)]; !leased {
			stop = append(stop, &apiv1.Revoke{Fence: f, Cause: "LEASE_LOST"})
		} else if r != nil {
			stop = append(stop, r)
		}
	}
	return stop, err
}
