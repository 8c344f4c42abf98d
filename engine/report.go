package engine

import (
	"context"
	"slices"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Report proposes the reports of one message, and returns as soon as they are queued. Each is a
// CompleteTask, FailTask or ReleaseTask of this stream's session, and fences[i] belongs to cmds[i].
// Take returns their answers together, as one Acks. Report blocks while the report queue is full or
// the worker has too many unread acknowledgments.
//
// The message is handled as a unit: per report, the engine only copies bytes into an entry.
func (s *Stream) Report(ctx context.Context, cmds []*fsmpb.Command, fences []fsm.Fence) error {
	if len(cmds) == 0 {
		return nil
	}
	r, err := s.e.newRequest(s.namespace(), cmds, &reportReply{stream: s, fences: fences})
	if err != nil {
		return err
	}
	s.session.Load().progress.forget(fences)
	if err := s.reserveAcks(ctx, len(cmds)); err != nil {
		return err
	}
	return s.pushWait(ctx, r)
}

// pushWait queues a request of the worker. Its heartbeats are not read while that blocks.
func (s *Stream) pushWait(ctx context.Context, r *request) error {
	sess := s.session.Load()
	sess.waiting.Add(1)
	defer sess.waiting.Add(-1)
	return s.e.inbox.pushWait(ctx, r)
}

// Answer adds answers to the outbox that did not need the log, such as rejections of malformed
// reports.
func (s *Stream) Answer(a Acks) {
	if len(a.Fences) == 0 {
		return
	}
	if slices.ContainsFunc(a.Answers, func(a fsm.Answer) bool { return saysToWait(a.Refusal) }) {
		s.session.Load().progress.noteUpload(s.e.mono()) // a finished attempt must outlast a full disk
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unacked += len(a.Fences)
	s.out.Acks = append(s.out.Acks, a)
	s.signal()
}

// reserveAcks waits until the worker may have n more unacknowledged reports. The request of a polling
// worker never waits, because its acknowledgments are taken only after all of it has been queued.
func (s *Stream) reserveAcks(ctx context.Context, n int) error {
	limit := max(minUnacked, 4*s.session.Load().slots)
	for {
		s.mu.Lock()
		if s.ended != nil {
			s.mu.Unlock()
			return s.ended
		}
		if s.sendOnly || s.unacked == 0 || s.unacked+n <= limit {
			s.unacked += n
			s.mu.Unlock()
			return nil
		}
		if s.room == nil {
			s.room = make(chan struct{})
		}
		room := s.room
		s.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// reportReply puts the answers of a message into its stream's outbox.
type reportReply struct {
	stream *Stream
	fences []fsm.Fence
	writes []uint64 // see Acks.Writes
}

func (p *reportReply) settle(r *request, err error) {
	if err != nil {
		p.stream.end(ErrNotLeader) // the term is over: the worker reports again to the next leader
		return
	}
	s := p.stream
	s.mu.Lock()
	s.out.Acks = append(s.out.Acks, Acks{p.fences, r.answers, p.writes})
	s.mu.Unlock()
	s.e.markDirty(s)
}

func releaseCommand(session uint64, f fsm.Fence, t fsm.TaskRef) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ReleaseTask{
		ReleaseTask: &fsmpb.ReleaseTask{Session: session, Fence: f.Proto(), Task: t.Proto()}}}
}

// releaseUnstarted returns the command that releases a grant which its worker has not received.
func releaseUnstarted(g fsm.Grant) *fsmpb.Command {
	c := releaseCommand(g.Session, g.Fence, g.Task)
	c.GetReleaseTask().Unstarted = g.AtMostOnce // such a grant also shows that the cluster knows the field
	return c
}

// Release requeues an attempt that cannot be sent to the worker, for instance because the node is
// closing its state. It does not wait for the answer.
func (s *Stream) Release(g fsm.Grant) {
	s.e.enqueue(s.namespace(), releaseUnstarted(g))
}

// Fail fails an attempt that cannot be sent to the worker. Unlike a release, it counts as an
// attempt, so the task is not granted again forever. It does not wait for the answer.
func (s *Stream) Fail(g fsm.Grant, e *fsmpb.Error, permanent bool) {
	s.e.enqueue(s.namespace(), &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Error: e, Permanent: permanent,
	}}})
}

// SaveTask stores a checkpoint of a running task. After it returns, every later attempt of the task
// sees it. It queues with the reports, ahead of submissions, because a handler waits for it.
func (e *Engine) SaveTask(ctx context.Context, c *fsmpb.SaveTask) (index uint64, err error) {
	_, index, err = e.executeOne(For(ctx, e.sessions.namespaceOf(c.GetSession())), urgent,
		&fsmpb.Command{Kind: &fsmpb.Command_SaveTask{SaveTask: c}})
	return index, err
}

// AppendStream stores values that a running task appends to output streams. It queues like SaveTask.
func (e *Engine) AppendStream(ctx context.Context, c *fsmpb.AppendStream) (index uint64, err error) {
	_, index, err = e.executeOne(For(ctx, e.sessions.namespaceOf(c.GetSession())), urgent,
		&fsmpb.Command{Kind: &fsmpb.Command_AppendStream{AppendStream: c}})
	return index, err
}

// TellJob stores the attributes or the value that a running task publishes for its job. It queues
// like SaveTask.
func (e *Engine) TellJob(ctx context.Context, c *fsmpb.TellJob) (index uint64, err error) {
	_, index, err = e.executeOne(For(ctx, e.sessions.namespaceOf(c.GetSession())), urgent,
		&fsmpb.Command{Kind: &fsmpb.Command_TellJob{TellJob: c}})
	return index, err
}

// LogTask stores lines that tasks of this session have logged. Later calls of Report follow it in
// the log. It does not wait, and drops the lines if the report queue is full, because results
// matter more.
func (s *Stream) LogTask(tasks []*fsmpb.TaskLines) {
	if len(tasks) == 0 {
		return
	}
	r, err := s.e.newRequest(s.namespace(), []*fsmpb.Command{
		{Kind: &fsmpb.Command_LogTask{LogTask: &fsmpb.LogTask{Session: s.Session(), Tasks: tasks}}},
	}, noReply{})
	if err != nil {
		s.e.cfg.Logger.Error("cannot marshal a command", "error", err)
		return
	}
	if err := s.e.inbox.push(urgent, r); err != nil {
		s.e.cfg.Logger.Debug("task log dropped", "session", s.Session(), "error", err)
	}
}
