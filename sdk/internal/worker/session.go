package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// session is a worker's state across reconnects. It holds the running attempts, and passes the
// leader's messages to its parts, each of which has one duty.
//
// One mutex guards the session and its parts, except for their channels and atomics: a task passes
// through most of them, and a message needs a consistent view of all.
type session struct {
	worker *Worker
	client Client
	log    *slog.Logger
	base   context.Context // parent of the tasks' contexts: Run's values without its cancellation
	life   context.Context // ends with the session, which can be after Run has returned
	end    context.CancelFunc
	over   chan struct{} // closed when the session has ended

	knownIdentity  atomic.Pointer[clusterIdentity] // nil unless a task has used package outbox
	clusterVersion atomic.Uint32                   // as of the latest assignment

	mu        sync.Mutex // guards what follows
	id        uint64
	link      *workLink // the link that was welcomed last, or nil
	connected bool      // that link has not ended
	running   map[fence]*Attempt
	stats     map[string]*taskStats // by task, for Metrics; the map itself never changes

	// Staying connected.
	handshake handshake
	announcer announcer
	lease     lease
	shutdown  shutdown

	// Running attempts.
	scheduler scheduler
	extra     extraSlots
	pool      goroutinePool
	watchdog  watchdog

	// Delivering their output.
	sender    sender
	reports   reportQueue
	journal   journalQueue
	logs      logBuffer
	appends   appendCounts
	oversized oversizedParts
	uploader  uploader
}

// workerKey marks the contexts of a session and its tasks.
type workerKey struct{}

// InSession reports whether a context is that of a session or of one of its tasks.
func InSession(ctx context.Context) bool { return ctx.Value(workerKey{}) != nil }

func newSession(ctx context.Context, w *Worker) *session {
	s := &session{
		worker: w, client: w.Client, log: w.Logger.With("worker", w.Name),
		base:    context.WithValue(context.WithoutCancel(ctx), workerKey{}, w),
		over:    make(chan struct{}),
		running: map[fence]*Attempt{},
		stats:   make(map[string]*taskStats, len(w.Tasks)),
	}
	s.life, s.end = context.WithCancel(s.base)
	for name := range w.Tasks {
		s.stats[name] = new(taskStats)
	}
	s.handshake = handshake{session: s, joining: make(chan struct{}, 1), nonce: newNonce()}
	s.announcer = announcer{session: s}
	s.lease = lease{session: s}
	s.shutdown = shutdown{
		session: s, stopping: ctx.Done(), changed: make(chan struct{}, 1), disconnected: make(chan struct{}),
	}
	s.scheduler = newScheduler(s)
	s.extra = extraSlots{session: s}
	s.pool = goroutinePool{session: s, work: make(chan *Attempt)}
	s.watchdog = watchdog{session: s, giveUp: make(chan error, 1)}
	s.sender = sender{session: s, wake: make(chan struct{}, 1), progress: map[fence]*apiv1.Progress{}}
	s.reports = reportQueue{
		session: s, all: map[fence]*apiv1.Report{},
		finalLogs: map[fence]*apiv1.TaskLog{}, failures: map[fence]*apiv1.Assignment{},
	}
	s.journal = journalQueue{session: s, all: map[fence]*journalWrite{}}
	s.logs = logBuffer{session: s, all: map[fence]*logLines{}}
	s.oversized = oversizedParts{session: s, all: map[fence]oversized{}}
	s.uploader = uploader{session: s, window: newWindow(), all: map[fence]*upload{}, inline: map[fence]int{}}
	return s
}

// run is Worker.Run.
func (s *session) run(ctx context.Context) (err error) {
	d := &s.shutdown
	go func() {
		defer close(d.disconnected)
		c := &connector{session: s, client: s.client}
		d.err = c.run(s.life)
	}()
	select {
	case <-d.disconnected:
		d.finish()
		return d.err
	case <-ctx.Done():
	case err = <-s.watchdog.giveUp:
	}
	return errors.Join(err, d.drain())
}

// key returns the key of the leader's session, or 0 before the first welcome.
func (s *session) key() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id
}

func (s *session) attempts() []*Attempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*Attempt, 0, len(s.running))
	for _, a := range s.running {
		all = append(all, a)
	}
	return all
}

// runs reports whether an attempt has not ended. Precondition: mu is held.
func (s *session) runs(a *Attempt) bool {
	if a.partOf != nil {
		return a.partOf.current == a
	}
	return s.running[a.fence] == a
}

// batchOf returns the running batch that contains the lease f, or nil. Precondition: mu is held.
func (s *session) batchOf(f fence) *itemBatch {
	for _, a := range s.running {
		if b := a.batch; b != nil && f.index == a.fence.index && f.pos >= a.fence.pos && f.pos < a.fence.pos+uint32(len(b.inputs)) {
			return b
		}
	}
	return nil
}

// held lists the attempts that are running, prefetched, or reported but not acknowledged.
// Precondition: mu is held.
func (s *session) held() (all []*apiv1.Fence) {
	for _, r := range s.reports.all {
		all = append(all, r.Fence)
		for i := range r.Items[min(1, len(r.Items)):] {
			all = append(all, fenceOf(r.Fence).after(i+1).proto())
		}
	}
	for f, a := range s.running {
		if a.batch != nil {
			all = append(all, a.batch.held()...)
		} else if !a.leaseLost.Load() {
			all = append(all, f.proto())
		}
	}
	return all
}

// assign starts the attempts that the leader has dispatched. It ignores known ones, which the
// leader repeats after a reconnect. Precondition: mu is held.
func (s *session) assign(assignments []*apiv1.Assignment) {
	stale := len(assignments) > 0 && s.lease.unconfirmed() // other workers may have the tasks by now
	if s.lease.beatsPaused {
		s.sender.wakeUp()
	}
	for _, m := range assignments {
		f := fenceOf(m.Fence)
		switch {
		case s.running[f] != nil, s.reports.all[f] != nil:
		case s.shutdown.draining, stale:
			for i := range 1 + len(m.Items) {
				s.reports.post(f.after(i), unstarted(f.after(i).proto(), taskAfter(m.Task, i)))
			}
		default:
			a := &Attempt{session: s, msg: m, fence: f}
			a.ctx, a.cancel = context.WithCancelCause(context.WithValue(s.base, attemptKey{}, a))
			if len(m.Items) > 0 {
				a.batch = newItemBatch(a)
			}
			s.scheduler.place(a)
		}
	}
}

func (s *session) stopTimers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease.timer != nil {
		s.lease.timer.Stop()
	}
	if s.sender.flushTimer != nil {
		s.sender.flushTimer.Stop()
	}
	for _, l := range s.scheduler.lanes {
		if l.timer != nil {
			l.timer.Stop()
		}
	}
}

// receive handles one message from the leader.
func (s *session) receive(m *apiv1.WorkResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ack := range m.Acks {
		s.oversized.noteAnswered(ack)
		if !ack.Accepted && isTransient(ack.Code) {
			s.uploader.noteWait()
		}
		if ack.JournalWrite != 0 {
			s.journal.acknowledge(ack)
		} else {
			s.reports.acknowledge(ack)
		}
	}
	for _, r := range m.Revokes {
		if r.Cause == causeDrain {
			s.shutdown.drainOne(fenceOf(r.Fence))
			continue
		}
		s.revoke(fenceOf(r.Fence), revokeCause(r.Cause, r.Reason))
	}
	if m.Heartbeat {
		s.lease.noteAnswer()
	}
	if m.ClusterVersion != 0 {
		s.clusterVersion.Store(m.ClusterVersion)
	}
	s.scheduler.fillVacated()
	s.assign(m.Assignments)
	s.shutdown.noteChange()
}

// finish ends an attempt and queues its report, if r is not nil. It returns the attempt that
// inherits the slot, if any, which the caller must run.
func (s *session) finish(a *Attempt, r *apiv1.Report, took time.Duration) (next *Attempt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, a.fence)
	delete(s.sender.progress, a.fence)
	if c := s.stats[a.msg.Kind]; c != nil {
		c.add(a.outcomeOf(r), took)
	}
	if r != nil {
		s.reports.post(a.fence, r)
	}
	next = s.scheduler.freeSlot(a, took)
	s.shutdown.noteChange()
	return next
}

// revokeCause returns the context cause of a revoked attempt, including the canceler's reason.
func revokeCause(cause, reason string) error {
	err := sdkerr.ErrLeaseLost
	switch cause {
	case "TIMEOUT": // HardTimeout, HeartbeatTimeout
		return context.DeadlineExceeded
	case "JOB_CANCELED", "JOB_EXPIRED":
		err = sdkerr.ErrJobCanceled
	case "JOB_FAILED":
		err = sdkerr.ErrJobFailed
	}
	if reason != "" {
		return fmt.Errorf("%w: %s", err, reason)
	}
	return err
}

// revoke cancels an attempt. Precondition: mu is held.
func (s *session) revoke(f fence, cause error) {
	s.oversized.drop(f)
	s.uploader.drop(f)
	if b := s.batchOf(f); b != nil {
		b.revoke(f, cause)
		return
	}
	a := s.running[f]
	if a == nil {
		return
	}
	lost := errors.Is(cause, sdkerr.ErrLeaseLost)
	switch {
	case !s.scheduler.withdraw(a):
		if lost {
			a.leaseLost.Store(true)
			s.scheduler.vacate(a)
		}
		a.revoked.Store(true)
		a.cancel(cause)
		s.watchdog.watch(a)
	case lost:
		s.scheduler.dismiss(a, cause)
	default:
		s.scheduler.releaseUnstarted(a) // the leader counts its slot until it is reported
	}
}

// request returns the SendWork request for a message. Precondition: mu is held.
func (s *session) request(m *apiv1.WorkRequest) *apiv1.SendWorkRequest {
	return &apiv1.SendWorkRequest{Session: s.id, Namespace: s.client.Namespace(), Work: m}
}

// check evaluates a condition that needs mu.
func (s *session) check(condition func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return condition()
}
