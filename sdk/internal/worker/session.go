package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// session is a worker's state across reconnects: its running attempts, its unacknowledged reports,
// and the expiry of its leases. connection.go connects it to the leader, and
// shutdown.go ends it.
type session struct {
	worker         *Worker
	client         Client
	log            *slog.Logger
	base           context.Context // parent of the tasks' contexts: Run's values without its cancellation
	life           context.Context // ends with the session, which can be after Run has returned
	end            context.CancelFunc
	stopping       <-chan struct{} // closed when the context of Run is done
	slots          int
	work           chan *Attempt // passes an attempt to an idle goroutine
	idlers         atomic.Int32
	over           chan struct{} // closed when the session has ended
	wake           chan struct{} // capacity 1; tells the sender that there is something to send
	clusterVersion atomic.Uint32 // 0 until the first assignment
	announced      atomic.Uint64 // the key of the last session for which announce was started
	// changed, capacity 1, tells a drain that an attempt has ended or a report was answered.
	changed chan struct{}
	giveUp  chan error    // capacity 1; the worker is stuck and must exit
	joining chan struct{} // capacity 1; full while a hello awaits its welcome

	failureLog    failureLog
	knownIdentity atomic.Pointer[clusterIdentity] // nil unless a task has used package outbox

	mu      sync.Mutex // guards what follows
	id      uint64
	nonce   []byte    // identifies the next session to open
	hellos  uint64    // how many have been sent
	link    *workLink // the link that was welcomed last, or nil
	running map[fence]*Attempt
	lanes   map[string]*lane // by queue; nil if the queues share slots
	extra   extraSlots
	vacant  []*lane // lanes in which the current message has vacated a slot
	// reports holds all unacknowledged reports. Those in waiting have not been sent on the current
	// stream. Those in later were rejected temporarily, and are sent again with the next heartbeat.
	reports        map[fence]*apiv1.Report
	waiting, later []*apiv1.Report
	oversized      map[fence]oversized
	revokedReports map[fence]*apiv1.Report // see noteRevokedReport
	resentSince    map[fence]time.Time     // of the large reports that the last link began with
	uploads        map[fence][]byte        // the large results among the reports
	progress       map[fence]*apiv1.Progress
	journals       journalQueue
	appends        appendCounts
	logs           logBuffer                // unsent task logs
	finalLogs      map[fence]*apiv1.TaskLog // final lines of finished tasks, resent with their reports until acknowledged
	draining       bool                     // accept no more tasks
	stopped        bool                     // the drain is over, but some tasks keep their leases
	drainSent      bool                     // the current stream has been told about the drain
	leaving        bool                     // send a goodbye once all reports are sent
	goodbyeSent    bool                     // the goodbye has been sent
	stale          int                      // reports rejected because their lease had expired
	connected      bool                     // the leader has welcomed the current stream
	stats          map[string]*taskStats    // by task, for Metrics; the map itself never changes

	// failures holds the assignment of each unacknowledged failure, so that the task can be logged
	// if the acknowledgment says that it is dead.
	failures map[fence]*apiv1.Assignment
	stuck    int // running attempts that are stuck

	ttl, beat time.Duration
	beatSent  time.Time // of the unacknowledged heartbeat, or zero
	// leaseUntil is the earliest time at which the leader may reassign this session's tasks: the
	// send time of the last acknowledged heartbeat plus the TTL.
	leaseUntil   time.Time
	lease        *time.Timer // fires at leaseUntil
	beatsPaused  bool        // see pauseHeartbeats
	stalledUntil time.Time   // see noteStall; zero once the stall is over

	slow       slowUpload
	copies     reportCopies
	background *backgroundUpload // nil unless one is under way

	outage outage
}

// workerKey marks the contexts of a session and its tasks.
type workerKey struct{}

// InSession reports whether a context is that of a session or of one of its tasks.
func InSession(ctx context.Context) bool { return ctx.Value(workerKey{}) != nil }

func newSession(ctx context.Context, w *Worker) *session {
	s := &session{
		worker: w, client: w.Client, log: w.Logger.With("worker", w.Name),
		base:     context.WithValue(context.WithoutCancel(ctx), workerKey{}, w),
		stopping: ctx.Done(),
		work:     make(chan *Attempt),
		over:     make(chan struct{}),
		wake:     make(chan struct{}, 1),
		changed:  make(chan struct{}, 1),
		giveUp:   make(chan error, 1),
		joining:  make(chan struct{}, 1),
		failures: map[fence]*apiv1.Assignment{},
		nonce:    newNonce(),
		running:  map[fence]*Attempt{}, reports: map[fence]*apiv1.Report{}, progress: map[fence]*apiv1.Progress{},
		uploads: map[fence][]byte{}, oversized: map[fence]oversized{}, stats: make(map[string]*taskStats, len(w.Tasks)),
		revokedReports: map[fence]*apiv1.Report{},
	}
	s.life, s.end = context.WithCancel(s.base)
	for name := range w.Tasks {
		s.stats[name] = new(taskStats)
	}
	for _, n := range w.Queues {
		s.slots += n
	}
	if w.Slots > 0 {
		s.slots = w.Slots // the queues share the slots by weight
		return s
	}
	s.lanes = make(map[string]*lane, len(w.Queues))
	for q, n := range w.Queues {
		s.lanes[q] = &lane{queue: q, slots: n, limit: max(0, min(w.Prefetch, (MaxSlots-s.slots)/len(w.Queues)))}
	}
	return s
}

func newNonce() []byte {
	b := make([]byte, 16)
	rand.Read(b)
	return b
}

// wakeUp tells the sender that there is something to send. Precondition: mu is held.
func (s *session) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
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

// assign starts the attempts that the leader has dispatched. It ignores known ones, which the
// leader repeats after a reconnect. Precondition: mu is held.
func (s *session) assign(assignments []*apiv1.Assignment) {
	stale := len(assignments) > 0 && s.unconfirmed() // other workers may have the tasks by now
	if s.beatsPaused {
		s.wakeUp()
	}
	for _, m := range assignments {
		f := fenceOf(m.Fence)
		switch {
		case s.running[f] != nil, s.reports[f] != nil:
		case s.draining, stale:
			for i := range 1 + len(m.Items) {
				s.post(f.after(i), unstarted(f.after(i).proto(), taskAfter(m.Task, i)))
			}
		default:
			a := &Attempt{session: s, msg: m, fence: f}
			a.ctx, a.cancel = context.WithCancelCause(context.WithValue(s.base, attemptKey{}, a))
			if len(m.Items) > 0 {
				a.batch = newItemBatch(a)
			}
			s.place(a)
		}
	}
}

// post queues a report. Precondition: mu is held.
func (s *session) post(f fence, r *apiv1.Report) {
	s.reports[f] = r
	s.waiting = append(s.waiting, r)
	s.wakeUp()
}

func (s *session) stopLease() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lease != nil {
		s.lease.Stop()
	}
	if s.logs.timer != nil {
		s.logs.timer.Stop()
	}
	for _, l := range s.lanes {
		if l.timer != nil {
			l.timer.Stop()
		}
	}
}

// receive handles one message from the leader.
func (s *session) receive(m *apiv1.WorkResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slow.note(m)
	s.apply(m)
}

// apply is the part of receive that also holds for a response beside the link. Precondition: mu is held.
func (s *session) apply(m *apiv1.WorkResponse) {
	for _, ack := range m.Acks {
		s.acknowledge(ack)
	}
	for _, r := range m.Revokes {
		if r.Cause == causeDrain {
			s.drainOne(fenceOf(r.Fence))
			continue
		}
		cause := revokeCause(r.Cause, r.Reason)
		s.revoke(fenceOf(r.Fence), cause)
		if !errors.Is(cause, sdkerr.ErrLeaseLost) { // that can also mean that the report has just been accepted
			s.noteRevokedReport(fenceOf(r.Fence))
		}
	}
	if m.Heartbeat && !s.beatSent.IsZero() {
		s.confirm(s.beatSent)
		s.beatSent = time.Time{}
		if s.unconfirmed() {
			s.wakeUp()
		}
	}
	if m.ClusterVersion != 0 {
		s.clusterVersion.Store(m.ClusterVersion)
	}
	s.fillVacated()
	s.assign(m.Assignments)
	s.noteChange()
}

// acknowledge handles the response to a report. Precondition: mu is held.
func (s *session) acknowledge(ack *apiv1.Ack) {
	s.noteAnswered(ack)
	if ack.JournalWrite != 0 {
		s.acknowledgeWrite(ack)
		return
	}
	f := fenceOf(ack.Fence)
	r := s.reports[f]
	if r == nil {
		return // the report was sent twice
	}
	if !ack.Accepted && isTransient(ack.Code) {
		s.later = append(s.later, r)
		return
	}
	if result, uploaded := s.uploads[f]; uploaded && ack.Code == "NOT_FOUND" {
		if result != nil { // otherwise the upload is under way
			s.uploads[f] = nil
			go s.uploadAgain(r, result)
		}
		return
	}
	delete(s.uploads, f)
	delete(s.revokedReports, f)
	delete(s.reports, f)
	delete(s.finalLogs, f)
	if failure := r.GetFailure(); failure != nil {
		if m := s.failures[f]; m != nil && ack.Dead {
			s.failureLog.dead(s.log, m, failure)
		}
		delete(s.failures, f)
	}
	switch {
	case ack.Accepted:
	case ack.Code == "STALE" && r.GetFailure().GetTimeout(): // the cluster had timed it out already
	case ack.Code == "STALE":
		s.stale++
		s.log.Warn("report rejected: the lease had expired", "fence", f.String(), "step", r.Task.GetStep(),
			"shard", r.Task.GetShard(), "message", ack.Message, "refused", s.stale)
	case ack.Code == "CANCELED":
		s.log.Debug("report rejected: the job had already finished", "fence", f.String(), "message", ack.Message)
	case r.Items != nil:
		s.splitReport(r)
	default:
		s.log.Warn("report rejected", "fence", f.String(), "code", ack.Code, "message", ack.Message)
		s.replace(r, ack)
	}
}

// isTransient reports whether a rejection is temporary, so that the same request can be sent again.
func isTransient(code string) bool {
	return code == "OVERLOADED" || code == "NO_LEADER" || code == "NOT_LEADER" || code == "OUTCOME_UNKNOWN"
}

// replace substitutes a rejected report, so that the task does not stay leased forever. A result
// becomes a permanent failure, and a failure becomes a release.
func (s *session) replace(r *apiv1.Report, ack *apiv1.Ack) {
	next := released(r.Fence, r.Task)
	switch r.Outcome.(type) {
	case *apiv1.Report_Result:
		if ack.Code == "NOT_FOUND" { // the second upload has expired too; not the task's fault
			next.LeaseLost = true
			break
		}
		next.Outcome = &apiv1.Report_Failure{Failure: &apiv1.Failure{
			Error:     &apiv1.TaskError{Type: "sdk.Refused", Message: sdkerr.Clip("the result was refused: "+ack.Code+": "+ack.Message, sdkerr.MaxMessage)},
			Permanent: true,
		}}
	case *apiv1.Report_Release:
		return
	}
	s.post(fenceOf(r.Fence), next)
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
	s.dropOversized(f)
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
	case !s.withdraw(a):
		if lost {
			a.leaseLost.Store(true)
			s.vacate(a)
		}
		a.cancel(cause)
		s.watch(a)
	case lost:
		s.dismiss(a, cause)
	default:
		s.releaseUnstarted(a) // the leader counts its slot until it is reported
	}
}
