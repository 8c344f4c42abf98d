package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// heartbeatsPerTTL is how many heartbeats a worker sends per TTL, so that two may be lost.
const heartbeatsPerTTL = 3

type workStream = connect.BidiStream[apiv1.WorkRequest, apiv1.WorkResponse]

var _ = declare("Work", policy{roles: authz.Work, scope: authz.Namespace, queues: namedQueues})

// Work serves a worker's stream. One goroutine receives, and passes each message of reports to the
// engine in one call. Another sends everything in the outbox, usually as one message.
func (s *server) Work(ctx context.Context, stream *workStream) error {
	return s.fail(untilDrained(ctx, func(ctx context.Context) error { return s.work(ctx, stream) }))
}

func (s *server) work(ctx context.Context, stream *workStream) error {
	eng, err := s.leaderEngine()
	if err != nil {
		return err
	}
	first, err := stream.Receive()
	if err != nil {
		return err
	}
	if first.GetHello() == nil {
		return convert.Invalid("the first message on a worker's stream must be a hello")
	}
	if err := s.authorize(ctx, first); err != nil {
		return err
	}
	if err := eng.CheckRunning(); err != nil {
		return err
	}
	w, welcome, err := s.connectWorker(ctx, eng, first.GetHello(), workerRoute{proxied: s.proxied(ctx)})
	if err != nil {
		return err
	}
	transfer := transferOf(ctx)
	defer w.detach(ctx, transfer)
	w.slow = s.newSlowMessage(eng, first.GetHello(), welcome)
	if transfer != nil { // the heartbeats behind a message that waits for memory are not read
		transfer.OnWait = func() func() { return eng.Hold(w.out.Session()) }
		transfer.OnSlowPart = w.slow.notePart
	}
	send := w.watchSends(stream.Send)
	if err := send(&apiv1.WorkResponse{Welcome: welcome}); err != nil {
		return err
	}
	err = duplex(ctx,
		func(ctx context.Context) error { return w.receive(ctx, stream, first) },
		func(ctx context.Context) error { return w.send(ctx, send) })
	if errors.Is(err, errDisconnected) {
		return nil
	}
	return err
}

// watchSends wraps send, and notes when it has run into the write timeout. net/http reports that
// like a closed connection.
func (w *workerConn) watchSends(send func(*apiv1.WorkResponse) error) func(*apiv1.WorkResponse) error {
	return func(m *apiv1.WorkResponse) error {
		began := time.Now()
		err := send(m)
		w.stalled = w.stalled || time.Since(began) >= wire.WriteTimeout
		return err
	}
}

// detach ends a Work stream. A worker that has stopped reading may only be busy, and one whose
// connection is drained needs time for a handshake, together with all others.
func (w *workerConn) detach(ctx context.Context, transfer *resourcelimit.Transfer) {
	if w.stalled || isDraining(ctx) || (transfer != nil && transfer.Aborted()) {
		w.out.Abandon()
	} else {
		w.out.Detach()
	}
}

// workerRoute says how a hello has arrived.
type workerRoute struct {
	proxied    bool
	polls      bool
	wait       time.Duration // of a poll
	resumeOnly bool          // the hello must not open a session
}

// connectWorker resumes the session of a hello, or opens one.
func (s *server) connectWorker(ctx context.Context, eng *engine.Engine, hello *apiv1.Hello, via workerRoute) (*workerConn, *apiv1.Welcome, error) {
	defer eng.Hold(eng.SessionOf(hello.GetSession()))()
	if err := s.pacer.Wait(ctx); err != nil {
		return nil, nil, err
	}
	open, err := convert.ParseHello(hello)
	if err != nil {
		return nil, nil, err
	}
	open.Key = engine.NewSessionKey()
	announcement, err := s.announcementOf(ctx, hello)
	if err != nil {
		return nil, nil, err
	}
	open.Announce = s.withCaller(ctx, announcement)
	h := engine.Hello{
		Session: s.resumableSession(ctx, eng, hello.GetSession()), Held: convert.ParseFences(hello.GetHeld()),
		Polls: via.polls, Wait: via.wait, Sequence: hello.GetSequence(), ReportsLostLeases: hello.GetReportsLostLeases(), Pace: s.pacer.Wait,
	}
	if err := s.slowUploads.checkHello(h.Session); err != nil {
		return nil, nil, err
	}
	lost, err := s.lostAppends(h.Session, appendCounts(hello)...)
	if err != nil {
		return nil, nil, err
	}
	if lost {
		h.Session = 0 // the old session expires, and its tasks run again
	}
	if !via.resumeOnly {
		h.Open = open
	}
	if via.proxied {
		h.Grace = s.cfg.ProxyGrace
	}
	out, welcome, err := eng.OpenStream(ctx, h)
	if err != nil {
		return nil, nil, err
	}
	s.signalTypes.Note(eng, welcome.Key, hello)
	s.noteHello(welcome.Session, hello)
	w := &workerConn{s: s, out: out, items: hello.GetItems(), beat: make(chan struct{}, 1)}
	w.keepsInputs = hello.GetKeepsInputs()
	if announcement != nil && welcome.Resumed && !s.host.Machine().SessionAnnounced(welcome.Session) {
		w.unannounced = announcement
	}
	return w, &apiv1.Welcome{
		Session: welcome.Key, Id: welcome.Session, TtlMs: welcome.TTL.Milliseconds(), HeartbeatMs: welcome.TTL.Milliseconds() / heartbeatsPerTTL,
		Resumed: welcome.Resumed, Drop: convert.Fences(welcome.Drop),
		// Workers of release 0.9 use a feature only if it is announced.
		StuckReports: true, Journals: true, Workflows: true, MarksOverlap: true, UnstartedReports: true,
	}, nil
}

// resumableSession returns the ID of the session with a key if the caller's token permits its
// namespace, queues and tasks, and 0 otherwise.
func (s *server) resumableSession(ctx context.Context, eng *engine.Engine, key uint64) uint64 {
	session, a := eng.SessionOf(key), authz.FromContext(ctx)
	if session == 0 || a.Unlimited() {
		return session
	}
	at := new(authz.Target)
	at.Namespace, at.Queues, at.Tasks = eng.SessionScope(session)
	if at.Namespace == "" || a.Check(policyByPath[apiv1connect.FanfoldWorkProcedure].rule(), at) != nil {
		return 0
	}
	return session
}

// workerConn is one Work stream after its welcome, or one request of a polling worker.
type workerConn struct {
	s       *server
	out     *engine.Stream
	items   bool          // the worker accepts several map items in one assignment
	beat    chan struct{} // capacity 1: a heartbeat needs a response
	goodbye atomic.Bool   // the worker closed its session, so the end of the stream is no error
	stalled bool          // a send has timed out; owned by the sending goroutine
	slow    *slowMessage  // nil unless it is a stream

	keepsInputs bool            // see apiv1.Hello
	unannounced *fsmpb.Announce // of a session from before cluster version 5; usually nil
}

var errDisconnected = errors.New("cluster: the worker closed the stream")

func (w *workerConn) receive(ctx context.Context, stream *workStream, msg *apiv1.WorkRequest) error {
	defer w.slow.close()
	for {
		if err := w.out.Renew(ctx); err != nil {
			return err
		}
		if err := w.handle(ctx, msg); err != nil {
			return err
		}
		var err error
		msg, err = stream.Receive()
		w.slow.end(err)
		if errors.Is(err, io.EOF) {
			if w.goodbye.Load() {
				// The sending goroutine still has acknowledgments to deliver, and stops when the
				// session ends.
				return nil
			}
			return errDisconnected
		} else if err != nil {
			return err
		}
	}
}

func (w *workerConn) handle(ctx context.Context, msg *apiv1.WorkRequest) error {
	if err := w.announceLate(ctx); err != nil {
		return err
	}
	w.out.LogTask(convert.ParseTaskLogs(msg.GetLogs())) // before the reports that end their tasks
	var prefetch []engine.QueueTasks
	for _, q := range msg.GetPrefetch() {
		prefetch = append(prefetch, engine.QueueTasks{Queue: q.GetQueue(), Tasks: q.GetSlots()})
	}
	for _, q := range msg.GetSlots() {
		if q.GetSlots() > 0 {
			prefetch = append(prefetch, engine.QueueTasks{Queue: q.GetQueue(), Slots: q.GetSlots()})
		}
	}
	if err := w.out.Prefetch(ctx, prefetch); err != nil { // before the reports that free its slots
		return err
	}
	if err := w.markFinished(ctx, msg.GetFinished()); err != nil {
		return err
	}
	if err := w.writeJournals(ctx, msg.GetJournalWrites()); err != nil {
		return err
	}
	if err := w.report(ctx, msg.GetReports(), msg.GetDrain() || msg.GetGoodbye()); err != nil {
		return err
	}
	for _, p := range msg.GetProgress() {
		w.out.Progress(convert.ParseFence(p.GetFence()), engine.Progress{
			Done: p.GetDone(), Total: p.GetTotal(), Note: convert.Truncate(p.GetNote(), convert.NoteMax),
			Awaiting: convert.AwaitedJob(p), Step: convert.ParseJournalStep(p.GetStep()),
		})
	}
	if msg.GetHeartbeat() {
		select {
		case w.beat <- struct{}{}:
		default:
		}
	}
	if msg.GetDrain() {
		drain := w.out.Drain
		if msg.GetStopped() {
			drain = w.out.EndDrain
		}
		if err := drain(ctx); err != nil {
			return err
		}
	}
	if msg.GetGoodbye() {
		w.goodbye.Store(true)
		return w.out.Leave(ctx, msg.GetUnstarted())
	}
	return nil
}

// report passes reports to the engine. Malformed ones are rejected here. leaving says that their
// message also drains or closes the session.
func (w *workerConn) report(ctx context.Context, reports []*apiv1.Report, leaving bool) error {
	if len(reports) == 0 {
		return nil
	}
	cmds, fences, wrong := convert.ParseReports(w.out.Session(), w.inlineResults(reports))
	for i, c := range cmds {
		if r := c.GetReleaseTask(); r != nil {
			r.AfterReconnect = !leaving && w.out.SpansReconnect(fences[i])
		}
	}
	if eng, leading := w.s.host.Leading(); leading {
		cmds, fences = deferResults(eng, cmds, fences, &wrong)
	}
	w.out.Answer(wrong)
	w.disturbIncoming(cmds, fences)
	return w.out.Report(ctx, cmds, fences)
}

func (w *workerConn) send(ctx context.Context, send func(*apiv1.WorkResponse) error) error {
	var o engine.Outgoing
	keepAlive, stop := keepAlives(ctx)
	defer stop()
	for {
		beat, empty := false, false
		select {
		case <-keepAlive:
			empty = true
		case <-w.slow.notice:
			empty = true
		case <-w.out.Ready():
		case <-w.beat:
			beat = true
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), errDisconnected) {
				return nil
			}
			return context.Cause(ctx)
		}
		if empty {
			if err := send(new(apiv1.WorkResponse)); err != nil {
				return err
			}
			continue
		}
		err := w.out.Take(&o)
		if errors.Is(err, engine.ErrSessionClosed) && w.goodbye.Load() {
			return nil
		}
		if err != nil {
			return err
		}
		if err := w.disturbOutgoing(ctx, &o); err != nil {
			return err
		}
		if err := w.sendAll(send, &o, beat); err != nil {
			return err
		}
	}
}

// sendAll sends o as one message, or as several if the inputs are large or o revokes its own
// grants. Acknowledgments go first, because they let the worker free memory.
func (w *workerConn) sendAll(send func(*apiv1.WorkResponse) error, o *engine.Outgoing, beat bool) error {
	early, late := splitRevokes(o)
	msg := &apiv1.WorkResponse{Heartbeat: beat, Acks: convert.Acks(o.Acks), Revokes: early}
	machine := w.s.host.Machine()
	if err := machine.LoadInputs(o.Grants, convert.InlineMax); err != nil {
		w.s.logger.Error("cannot read the inputs of dispatched tasks", "error", err) // each is retried separately below
	}
	grants := o.Grants
	if !w.items {
		grants = fsm.EachGrant(grants)
	}
	slab := make([]convert.AssignmentBuffer, len(grants))
	var outcomes convert.Outcomes
	size := 0
	for i := range grants {
		g := &grants[i]
		input, large, err := w.grantInput(machine, g)
		if err != nil {
			w.undeliverable(g, err)
			continue
		}
		a := slab[i].Fill(g, input, large)
		a.Outcome = outcomes.Of(machine, g)
		msg.Assignments, msg.ClusterVersion = append(msg.Assignments, a), w.s.host.Machine().Version()
		for _, one := range g.Items {
			size += len(one)
		}
		size += len(input) + a.Outcome.SizeVT() + a.Journal.SizeVT()
		if size > w.s.messageBytes() {
			if err := send(msg); err != nil {
				return err
			}
			msg, size = new(apiv1.WorkResponse), 0
		}
	}
	if len(msg.Assignments) > 0 || len(msg.Acks) > 0 || len(msg.Revokes) > 0 || msg.Heartbeat {
		if err := send(msg); err != nil {
			return err
		}
	}
	if len(late) == 0 {
		return nil
	}
	return send(&apiv1.WorkResponse{Revokes: late})
}

// splitRevokes separates the revocations that precede o's grants from those of the grants
// themselves, which need a later message. Workers handle the revocations of a message first, to
// free slots, and ignore those of attempts that they do not have.
func splitRevokes(o *engine.Outgoing) (early, late []*apiv1.Revoke) {
	if len(o.Revokes) == 0 {
		return nil, nil
	}
	unsent := make(map[fsm.Fence]bool, len(o.Grants))
	for _, g := range fsm.EachGrant(o.Grants) {
		unsent[g.Fence] = true
	}
	for _, r := range o.Revokes {
		if unsent[r.Fence] {
			late = append(late, convert.Revoke(r))
		} else {
			early = append(early, convert.Revoke(r))
		}
	}
	return early, late
}

// announcementOf extracts the task defaults and isolation setting from a Hello. It returns nil for
// a worker that announces nothing.
func (s *server) announcementOf(ctx context.Context, h *apiv1.Hello) (*fsmpb.Announce, error) {
	c := &fsmpb.Announce{Isolate: h.GetIsolate(), Scoped: authz.FromContext(ctx).ScopedToQueues()}
	for _, k := range h.GetKinds() {
		options := []byte(k.GetDefaults())
		if len(options) == 0 {
			continue
		}
		if k.GetDefaults() != "{}" {
			o, err := dag.ParseDefaults(options)
			if err != nil {
				return nil, convert.Invalid("the defaults of task %q are invalid: %.1024v", k.GetName(), err)
			}
			options = dag.EncodeDefaults(o)
		}
		c.Defaults = append(c.Defaults, &fsmpb.TaskDefaults{Task: k.GetName(), Options: options})
	}
	if !c.Isolate && c.Defaults == nil {
		return nil, nil
	}
	return c, nil
}

// announceLate announces a worker whose session is too old to have an announcement.
func (w *workerConn) announceLate(ctx context.Context) error {
	if w.unannounced == nil {
		return nil
	}
	c := w.unannounced
	w.unannounced = nil
	return w.out.Announce(ctx, c)
}

// withDeclaredQueues adds to a worker's tasks the queue that the cluster remembers for each.
func (s *server) withDeclaredQueues(w *apiv1.Worker) *apiv1.Worker {
	declared := s.host.Machine().Declarations().In(w.Namespace)
	for _, k := range w.Kinds {
		if o, _ := declared(k.Name); o.Queue != "" {
			k.Defaults = string(dag.EncodeDefaults(dag.Options{Queue: o.Queue}))
		}
	}
	return w
}

// errorUnreadableInput is the error type of a task whose input the leader could not read.
const errorUnreadableInput = "fanfold.UnreadableInput"

// maxResentInput is the largest input that goes again to a worker that probably has it. Up to this
// size, sending it costs much less than the request that follows a wrong guess.
const maxResentInput = 32 << 10

// grantInput reads the input of a granted task. A panic over one job's records must not end the
// stream, because the worker would reconnect and be sent the same task.
func (w *workerConn) grantInput(m *fsm.Machine, g *fsm.Grant) (input []byte, large bool, err error) {
	defer func() {
		if v := recover(); v != nil {
			w.s.logger.Error("internal error while reading the input of a task",
				"task", g.Task, "panic", v, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w: internal error; the leader's log has the details", fsm.ErrUnreadableInput)
		}
	}()
	if g.Parked && w.keepsInputs {
		return m.GrantInput(g, maxResentInput)
	}
	return m.GrantInput(g, convert.InlineMax)
}

// undeliverable ends an attempt whose input could not be read. A released task is granted again at
// once, so only a node that is closing its state may release it.
func (w *workerConn) undeliverable(g *fsm.Grant, err error) {
	if errors.Is(err, pebble.ErrClosed) {
		w.out.Release(*g)
		return
	}
	e := &fsmpb.Error{Type: errorUnreadableInput, Message: err.Error()}
	permanent := errors.Is(err, fsm.ErrUnreadableInput)
	// Either this node's disk has failed, or the attempt has already ended.
	if !permanent {
		e.Message = "the leader could not read the task's input; its log has the details"
	}
	if !errors.Is(err, fsm.ErrNotFound) {
		w.s.logger.Error("the input of a task cannot be read; the attempt fails",
			"task", g.Task, "fence", g.Fence, "permanent", permanent, "error", err)
	}
	w.out.Fail(*g, e, permanent)
}
