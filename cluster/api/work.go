package api

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// heartbeatsPerTTL is how many heartbeats a worker sends in its TTL: two may be lost.
const heartbeatsPerTTL = 3

type workStream = connect.BidiStream[apiv1.WorkRequest, apiv1.WorkResponse]

var _ = declare("Work", policy{roles: authz.Work, scope: authz.Namespace})

// Work is a worker's connection. One goroutine receives: a message of reports becomes one call of the
// engine. The other sends: whatever has gathered in the outbox becomes one message.
func (s *server) Work(ctx context.Context, stream *workStream) error {
	return s.fail(s.work(ctx, stream))
}

func (s *server) work(ctx context.Context, stream *workStream) error {
	eng, err := s.leading()
	if err != nil {
		return err
	}
	first, err := stream.Receive()
	if err != nil {
		return err
	}
	if first.GetHello() == nil {
		return invalid("the first message on a worker's stream must be a hello")
	}
	if err := s.may(ctx, first); err != nil {
		return err
	}
	w, welcome, err := s.connectWorker(ctx, eng, first.GetHello(), s.proxied(ctx), false)
	if err != nil {
		return err
	}
	defer w.out.Detach()
	if err := stream.Send(&apiv1.WorkResponse{Welcome: welcome}); err != nil {
		return err
	}
	return duplex(ctx,
		func(ctx context.Context) error { return w.receive(ctx, stream, first) },
		func(ctx context.Context) error { return w.send(ctx, stream) })
}

// connectWorker resumes the session of a hello, or opens one unless resumeOnly is set.
func (s *server) connectWorker(ctx context.Context, eng *engine.Engine, hello *apiv1.Hello, proxied, resumeOnly bool) (*working, *apiv1.Welcome, error) {
	open, err := openOf(hello)
	if err != nil {
		return nil, nil, err
	}
	if s.steers() != nil {
		open.Version = "" // nodes with the program before would not know it
	}
	announcement, err := announcementOf(ctx, hello)
	if err != nil {
		return nil, nil, err
	}
	announces := s.announces()
	if announces {
		open.Announce = announcement
	}
	h := engine.Hello{Session: s.mayResume(ctx, hello.GetSession()), Held: fencesOf(hello.GetHeld())}
	if !resumeOnly {
		h.Open = open
	}
	if proxied {
		h.Grace = s.cfg.ProxyGrace
	}
	out, welcome, err := eng.OpenStream(ctx, h)
	if err != nil {
		return nil, nil, err
	}
	w := &working{s: s, out: out, items: hello.GetItems(), beat: make(chan struct{}, 1)}
	if announcement != nil && (!announces || welcome.Resumed && !s.hasAnnounced(welcome.Session)) {
		w.unannounced = announcement
	}
	return w, &apiv1.Welcome{
		Session: welcome.Session, TtlMs: welcome.TTL.Milliseconds(), HeartbeatMs: welcome.TTL.Milliseconds() / heartbeatsPerTTL,
		Resumed: welcome.Resumed, Drop: fencesTo(welcome.Drop), StuckReports: announces,
	}, nil
}

// mayResume is a session that a worker wants to go on with; 0 if its token is not good for that.
func (s *server) mayResume(ctx context.Context, session uint64) uint64 {
	a := actorOf(ctx)
	if session == 0 || a == nil || a.unlimited() {
		return session
	}
	v := s.h.Machine().View()
	defer v.Close()
	of, err := v.Session(session)
	at := &place{namespace: of.Namespace}
	for _, q := range of.Queues {
		at.queues = append(at.queues, q.Queue)
	}
	for _, k := range of.Kinds {
		at.tasks = append(at.tasks, k.GetName())
	}
	if err != nil || a.refusal(policyByPath[apiv1connect.FanfoldWorkProcedure].rule(), at) != nil {
		return 0
	}
	return session
}

// working is one Work stream after its welcome, or one request of a polling worker.
type working struct {
	s       *server
	out     *engine.Stream
	items   bool          // the worker takes several as one assignment
	beat    chan struct{} // capacity 1: a heartbeat is to be answered
	goodbye atomic.Bool   // the worker closed its session: its end is no error

	unannounced *fsmpb.Announce // waits for the cluster's upgrade; nil: nothing does
}

var errDisconnected = errors.New("cluster: the worker closed the stream")

func (w *working) receive(ctx context.Context, stream *workStream, msg *apiv1.WorkRequest) error {
	for {
		w.out.Heard()
		if err := w.handle(ctx, msg); err != nil {
			return err
		}
		var err error
		if msg, err = stream.Receive(); errors.Is(err, io.EOF) {
			if w.goodbye.Load() {
				return nil // the sending side still has acknowledgements, and ends with the session
			}
			return errDisconnected
		} else if err != nil {
			return err
		}
	}
}

func (w *working) handle(ctx context.Context, msg *apiv1.WorkRequest) error {
	if err := w.announceLate(ctx); err != nil {
		return err
	}
	w.out.LogTask(linesOf(msg.GetLogs())) // before the reports that end their tasks
	var prefetch []engine.QueueTasks
	for _, q := range msg.GetPrefetch() {
		prefetch = append(prefetch, engine.QueueTasks{Queue: q.GetQueue(), Tasks: q.GetSlots()})
	}
	if err := w.out.Prefetch(ctx, prefetch); err != nil { // before the reports that make room for it
		return err
	}
	if err := w.report(ctx, msg.GetReports()); err != nil {
		return err
	}
	for _, p := range msg.GetProgress() {
		w.out.Progress(fenceOf(p.GetFence()), engine.Progress{Done: p.GetDone(), Total: p.GetTotal(), Note: cut(p.GetNote(), noteMax), Awaiting: awaitedOf(p)})
	}
	if msg.GetHeartbeat() {
		select {
		case w.beat <- struct{}{}:
		default:
		}
	}
	if msg.GetDrain() {
		if err := w.out.Drain(ctx); err != nil {
			return err
		}
	}
	if msg.GetGoodbye() {
		w.goodbye.Store(true)
		return w.out.Goodbye(ctx)
	}
	return nil
}

// report passes the reports of a message on. Those that are wrong in themselves are answered here.
func (w *working) report(ctx context.Context, reports []*apiv1.Report) error {
	if len(reports) == 0 {
		return nil
	}
	cmds, fences, wrong := commandsOf(w.out.Session(), reports)
	for _, c := range cmds {
		if f := c.GetFailTask(); f.GetStuck() && !w.s.announces() {
			f.Stuck = false
		}
	}
	w.out.Answer(wrong)
	return w.out.Report(ctx, cmds, fences)
}

func (w *working) send(ctx context.Context, stream *workStream) error {
	var o engine.Outgoing
	keepAlive, stop := keepAlives(ctx)
	defer stop()
	for {
		beat := false
		select {
		case <-keepAlive:
			if err := stream.Send(new(apiv1.WorkResponse)); err != nil {
				return err
			}
			continue
		case <-w.out.Ready():
		case <-w.beat:
			beat = true
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), errDisconnected) {
				return nil
			}
			return context.Cause(ctx)
		}
		err := w.out.Take(&o)
		if errors.Is(err, engine.ErrSessionClosed) && w.goodbye.Load() {
			return nil
		}
		if err != nil {
			return err
		}
		if err := w.sendAll(stream.Send, &o, beat); err != nil {
			return err
		}
	}
}

// sendAll sends what was taken, as one message unless the inputs are large. Acknowledgements go first:
// the worker frees its memory by them.
func (w *working) sendAll(send func(*apiv1.WorkResponse) error, o *engine.Outgoing, beat bool) error {
	msg := &apiv1.WorkResponse{Heartbeat: beat, Acks: acksTo(o.Acks)}
	for _, r := range o.Revokes {
		msg.Revokes = append(msg.Revokes, revokeTo(r))
	}
	machine := w.s.h.Machine()
	if err := machine.LoadInputs(o.Grants, inlineMax); err != nil {
		w.s.logger.Error("cannot read the inputs of dispatched tasks", "error", err) // each is tried by itself below
	}
	grants := o.Grants
	if !w.items {
		grants = fsm.EachGrant(grants)
	}
	slab := make([]assignment, len(grants))
	size := 0
	for i := range grants {
		g := &grants[i]
		input, large, err := w.grantInput(machine, g)
		if err != nil {
			w.undeliverable(g, err)
			continue
		}
		msg.Assignments = append(msg.Assignments, slab[i].fill(g, input, large))
		for _, one := range g.Items {
			size += len(one)
		}
		if size += len(input); size > messageTarget {
			if err := send(msg); err != nil {
				return err
			}
			msg, size = new(apiv1.WorkResponse), 0
		}
	}
	if len(msg.Assignments) == 0 && len(msg.Acks) == 0 && len(msg.Revokes) == 0 && !msg.Heartbeat {
		return nil
	}
	return send(msg)
}

func revokeTo(r fsm.Revoke) *apiv1.Revoke {
	return &apiv1.Revoke{Fence: &apiv1.Fence{Index: r.Fence.Index, Pos: r.Fence.Pos}, Cause: r.Cause, Reason: r.Reason}
}

// assignment is the messages of one assignment in one allocation.
type assignment struct {
	msg   apiv1.Assignment
	fence apiv1.Fence
	task  apiv1.Task
}

func (a *assignment) fill(g *fsm.Grant, input []byte, large bool) *apiv1.Assignment {
	a.fence.Index, a.fence.Pos = g.Fence.Index, g.Fence.Pos
	a.task.Job, a.task.Step, a.task.Shard = g.Task.Job[:], g.Task.Step, g.Task.Shard
	m := &a.msg
	m.Fence, m.Task = &a.fence, &a.task
	m.Kind, m.Step, m.Job, m.Workflow, m.Queue = g.Kind, g.Step, g.Task.Job.String(), g.Workflow, g.Queue
	m.Schedule, m.TickMs = g.Schedule, g.TickMS
	m.Attempt, m.Crashes, m.TimeoutMs, m.HeartbeatMs = g.Attempt, g.Crashes, g.TimeoutMS, g.HeartbeatMS
	m.Open, m.Undone = g.Open, g.Undone
	m.Input, m.Large, m.Saved, m.Headers = input, large, g.Saved, g.Headers
	m.Items = g.Items
	return m
}
