package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Stream is one connection of a session. It has an outbox, which the loop fills and the
// connection's goroutine empties in one step, so it never blocks the loop. The outbox is limited:
// grants by the session's slots and prefetch (a grant holds one until the worker reports),
// revocations by the grants, and acknowledgments by Report, which blocks if the worker does not
// read them.
//
// The end of a stream does not end its session. After Detach, another stream may resume it.
type Stream struct {
	e       *Engine
	ready   chan struct{} // capacity 1
	session atomic.Pointer[session]
	ttl     time.Duration // of the session to open
	grace   time.Duration // see Hello.Grace
	wait    time.Duration // see Hello.Wait
	slots   int
	owner   owner
	scope   scope  // of the session to open
	key     uint64 // of the session to open

	polls    bool   // see Hello.Polls
	sequence uint64 // see Hello.Sequence
	sendOnly bool   // see OpenSender
	dirty    bool   // owned by the loop: the outbox changed in this iteration
	created  bool   // owned by the loop: this stream's hello created the session

	// The loop sets these fields when it connects the stream; see catchUp.
	connectedIndex uint64      // the grants of later entries arrive in the outbox
	inherited      []fsm.Grant // earlier grants that no stream has taken

	mu      sync.Mutex // guards the fields below
	out     Outgoing
	input   int           // bytes of out.Grants' inputs
	unacked int           // accepted reports whose acknowledgments have not been taken
	room    chan struct{} // closed when unacked falls; nil if nobody waits
	ended   error
}

// Outgoing is what must be sent to a worker.
type Outgoing struct {
	Grants  []fsm.Grant
	Acks    []Acks
	Revokes []fsm.Revoke
}

// Acks are the answers to the reports of one message: Answers[i] to Fences[i].
type Acks struct {
	Fences  []fsm.Fence
	Answers []fsm.Answer
	Writes  []uint64 // nil for reports; for journal writes, their sequence numbers
}

func (o *Outgoing) empty() bool { return len(o.Grants)+len(o.Acks)+len(o.Revokes) == 0 }

func (o *Outgoing) reset() {
	clear(o.Grants)
	clear(o.Acks)
	clear(o.Revokes)
	o.Grants, o.Acks, o.Revokes = o.Grants[:0], o.Acks[:0], o.Revokes[:0]
}

// inputMax limits the input bytes in an outbox. Beyond it, a grant is queued without its input,
// which is read when the grant is sent.
const inputMax = 4 << 20

// grant puts a lease into the outbox.
func (s *Stream) grant(g *fsm.Grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := len(g.Input)
	for _, in := range g.Items {
		size += len(in)
	}
	if s.input+size > s.e.cfg.Machine.CacheSize(inputMax) {
		for _, item := range fsm.EachGrant([]fsm.Grant{*g}) {
			item.Input = nil
			s.out.Grants = append(s.out.Grants, item)
		}
		return
	}
	s.input += size
	s.out.Grants = append(s.out.Grants, *g)
}

// takeUnsent removes the grants from the outbox, and returns those that no other stream has had.
func (s *Stream) takeUnsent() []fsm.Grant {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.out.Grants
	s.out.Grants, s.input = nil, 0
	return slices.DeleteFunc(all, func(g fsm.Grant) bool { return g.Fence.Index <= s.connectedIndex })
}

// minUnacked is how many acknowledgments may be pending for any worker. One with many slots may
// have more.
const minUnacked = 1024

// Session returns the session's ID.
func (s *Stream) Session() uint64 { return s.session.Load().id }

// namespace returns the lane for the session's commands. They share one lane, and so keep their
// order.
func (s *Stream) namespace() string { return s.session.Load().namespace }

// SpansReconnect returns the value of fsmpb.ReleaseTask.AfterReconnect for an attempt.
func (s *Stream) SpansReconnect(f fsm.Fence) bool {
	return f.Index <= s.session.Load().resumedIndex.Load()
}

// Ready is signaled when there may be something to take, and when the stream has ended.
func (s *Stream) Ready() <-chan struct{} { return s.ready }

// Take moves everything that waits into o, whose earlier content is overwritten. It returns an
// error once everything has been taken and the stream has ended: ErrSessionClosed,
// ErrStreamReplaced or ErrNotLeader.
func (s *Stream) Take(o *Outgoing) error {
	o.reset()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out.empty() {
		return s.ended
	}
	*o, s.out = s.out, *o
	s.input = 0
	for _, a := range o.Acks {
		s.unacked -= len(a.Fences)
	}
	if s.room != nil {
		close(s.room)
		s.room = nil
	}
	if s.ended != nil {
		s.signal() // so that the next Take returns the error
	}
	return nil
}

// Drain stops grants to the session. Its running tasks continue.
func (s *Stream) Drain(ctx context.Context) error { return s.drain(ctx, false) }

// EndDrain is Drain for a worker that has stopped waiting for its tasks. Losing it releases them.
func (s *Stream) EndDrain(ctx context.Context) error { return s.drain(ctx, true) }

func (s *Stream) drain(ctx context.Context, stopped bool) error {
	_, _, err := s.e.executeOne(For(ctx, s.namespace()), urgent, &fsmpb.Command{Kind: &fsmpb.Command_DrainSession{
		DrainSession: &fsmpb.DrainSession{Session: s.Session(), Stopped: stopped}}})
	if sess := s.session.Load(); err == nil {
		sess.drainedOnce.Do(func() { close(sess.drained) })
	}
	return err
}

// DrainStarts returns a channel that is closed when the session starts to drain. Afterwards it
// returns nil, because a closed channel would end every poll at once while the last tasks run.
func (s *Stream) DrainStarts() <-chan struct{} {
	drained := s.session.Load().drained
	select {
	case <-drained:
		return nil
	default:
		return drained
	}
}

// Announce stores the worker's description (fsmpb.Announce) for a session that was opened before
// cluster version 5, when OpenSession could not carry it.
func (s *Stream) Announce(ctx context.Context, c *fsmpb.Announce) error {
	c.Session = s.Session()
	_, _, err := s.e.executeOne(For(ctx, s.namespace()), urgent, &fsmpb.Command{Kind: &fsmpb.Command_Announce{Announce: c}})
	return err
}

// prefetchMax limits the queues of one Prefetch.
const prefetchMax = 1000

// Prefetch sets how many tasks of each queue the session may hold beyond its slots. Like Report, it
// returns once the commands are queued, and later reports follow them in the log. A rejection, as
// for a queue that the session does not serve, changes nothing. Queues after the first 1,000 are
// ignored.
func (s *Stream) Prefetch(ctx context.Context, tasks []QueueTasks) error {
	if len(tasks) == 0 {
		return nil
	}
	tasks = tasks[:min(len(tasks), prefetchMax)]
	cmds := make([]*fsmpb.Command, len(tasks))
	for i, q := range tasks {
		cmds[i] = &fsmpb.Command{Kind: &fsmpb.Command_SetPrefetch{
			SetPrefetch: &fsmpb.SetPrefetch{Session: s.Session(), Queue: q.Queue, Tasks: q.Tasks, Slots: q.Slots}}}
	}
	r, err := s.e.newRequest(s.namespace(), cmds, noReply{})
	if err != nil {
		return err
	}
	return s.pushWait(ctx, r)
}

// QueueTasks is a number of tasks of a queue.
type QueueTasks struct {
	Queue string
	Tasks uint32
	Slots uint32 // if positive, the queue's slots are set instead
}

// Goodbye closes the session. Its remaining tasks are requeued, which does not count as an attempt.
// Earlier reports are applied first. The stream then ends with ErrSessionClosed.
func (s *Stream) Goodbye(ctx context.Context) error { return s.Leave(ctx, false) }

// Leave is Goodbye for a worker that can tell whether all of the remaining tasks are unstarted. Only
// then do those that run at most once survive.
func (s *Stream) Leave(ctx context.Context, unstarted bool) error {
	_, _, err := s.e.executeOne(For(ctx, s.namespace()), urgent, closeCommand(s.Session(), false, unstarted))
	return err
}

func (s *Stream) signal() {
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

// end makes Take return err once the outbox is empty.
func (s *Stream) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended == nil {
		s.ended = err
	}
	if s.room != nil {
		close(s.room)
		s.room = nil
	}
	s.signal()
}
