package worker

import (
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The limits on what one session may declare.
const (
	maxQueues = 1_000
	maxKinds  = 10_000
	maxLabels = 64
	minTTLMS  = 1_000
	maxTTLMS  = 3_600_000
)

// OpenSession registers a worker that has connected. The same entry can already lease tasks to it.
//
// Refusals: INVALID, TOO_LARGE (the cluster would have too many queue or task names), TYPE_MISMATCH
// (a task of that name is in use with other types).
//
// If repeated: the same nonce returns the existing session.
func OpenSession(t *txn.Tx, c *fsmpb.OpenSession) txn.Answer {
	if r := checkSession(t, c); r != nil {
		return txn.Answer{Refusal: r}
	}
	if s := t.Env.SessionByNonce(c.Nonce); s != nil {
		return txn.Answer{Session: s.ID}
	}
	var queues, kinds []string
	for _, q := range c.Queues {
		queues = append(queues, q.Queue)
	}
	for _, k := range c.Kinds {
		kinds = append(kinds, k.Name)
	}
	if r := t.Env.CheckNames(c.Namespace, queues, kinds); r != nil {
		return txn.Answer{Refusal: r}
	}
	announces := t.Since(meta.VersionAnnounce)
	defaults, r := parseDefaults(t, c.Announce)
	if r != nil && announces {
		return txn.Answer{Refusal: r}
	}
	s := t.Env.AddSession(c)
	for _, k := range c.Kinds {
		t.Env.RecordTypes(t.Env.Names.EnsureKind(c.Namespace, k.Name), k.Types)
	}
	if announces {
		announce(t, s, c.Announce, defaults)
	}
	t.Env.SaveSession(s)
	t.Env.State.SessionsOpened++
	return txn.Answer{Session: s.ID}
}

func checkSession(t *txn.Tx, c *fsmpb.OpenSession) *refusal.Refusal {
	switch {
	case !refusal.ValidName(c.Namespace):
		return refusal.New(refusal.CodeInvalid, "the namespace is 1 to 255 bytes without control characters")
	case len(c.Worker) > 255:
		return refusal.New(refusal.CodeInvalid, "a worker name must be at most 255 bytes")
	case c.Version != "" && !refusal.ValidName(c.Version):
		return refusal.New(refusal.CodeInvalid, "a worker version must be at most 255 bytes, without control characters")
	case len(c.Nonce) != 16:
		return refusal.New(refusal.CodeInvalid, "a session's nonce has 16 bytes")
	case len(c.Queues) == 0 || len(c.Queues) > maxQueues:
		return refusal.New(refusal.CodeInvalid, "a worker must serve 1 to %d queues", maxQueues)
	case len(c.Kinds) == 0 || len(c.Kinds) > maxKinds:
		return refusal.New(refusal.CodeInvalid, "a worker must offer 1 to %d tasks: register them before Run", maxKinds)
	case len(c.Labels) > maxLabels:
		return refusal.New(refusal.CodeInvalid, "a worker can have at most %d labels", maxLabels)
	case c.TtlMs < minTTLMS || c.TtlMs > maxTTLMS:
		return refusal.New(refusal.CodeInvalid, "the lease TTL must be from %d to %d ms", minTTLMS, maxTTLMS)
	}
	var slots uint64
	seen := make(map[string]bool)
	for _, q := range c.Queues {
		if !refusal.ValidName(q.Queue) || q.Slots == 0 || seen["q"+q.Queue] {
			return refusal.New(refusal.CodeInvalid, "queue %q must be listed once, with at least one slot", q.Queue)
		}
		if c.Slots > 0 && q.Slots > dispatch.MaxWeight {
			return refusal.New(refusal.CodeInvalid, "queue %q: with shared slots, each queue needs a weight from 1 to %d", q.Queue, dispatch.MaxWeight)
		}
		seen["q"+q.Queue] = true
		slots += uint64(q.Slots)
	}
	if c.Slots > 0 {
		slots = uint64(c.Slots)
	}
	if slots > dispatch.MaxSlots {
		return refusal.New(refusal.CodeInvalid, "a worker can have at most %d slots: start more workers", dispatch.MaxSlots)
	}
	for _, k := range c.Kinds {
		if !refusal.ValidName(k.Name) || seen["k"+k.Name] {
			return refusal.New(refusal.CodeInvalid, "task %q must be registered once, with a name of 1 to 255 bytes", k.Name)
		}
		seen["k"+k.Name] = true
		if r := t.Env.CheckTypes(c.Namespace, k.Name, k.Types); r != nil {
			return r
		}
	}
	return nil
}

// DrainSession stops grants to the session of a worker that is shutting down. Its leases stay
// valid.
//
// Refusals: NOT_FOUND (the session has ended).
//
// If repeated: nothing changes.
func DrainSession(t *txn.Tx, c *fsmpb.DrainSession) txn.Answer {
	s := t.Env.Session(c.Session)
	if s == nil {
		return unknownSession(c.Session)
	}
	s.Stopped = s.Stopped || (c.Stopped && t.Since(meta.VersionWorkerLoss))
	t.Env.DrainSession(s)
	return txn.Answer{Session: s.ID}
}

// SetPrefetch sets how many tasks of a queue a session may hold beyond its slots. A worker raises
// the number when its tasks finish faster than new ones arrive, and lowers it when they no longer
// do. Lowering it revokes nothing: the worker releases the tasks that it has not started. The command can
// also change the slots themselves, for tasks that lend theirs while they wait.
//
// Refusals: NOT_FOUND (the session has ended, or does not serve that queue), INVALID (its queues
// share slots, or its slots and prefetched tasks would exceed dispatch.MaxSlots).
//
// If repeated: nothing changes.
func SetPrefetch(t *txn.Tx, c *fsmpb.SetPrefetch) txn.Answer {
	s := t.Env.Session(c.Session)
	if s == nil {
		return unknownSession(c.Session)
	}
	var total uint64
	var group *dispatch.SlotGroup
	for _, g := range s.Slots {
		if t.Env.Names.Queues[g.Queue].Name == c.Queue {
			group = g
			total += uint64(c.Tasks)
		} else {
			total += uint64(g.Prefetch)
		}
		total += uint64(g.Slots)
	}
	switch {
	case group == nil:
		return txn.Reject(refusal.CodeNotFound, "session %d does not take tasks from queue %q", c.Session, c.Queue)
	case c.Slots > 0 && t.Since(meta.VersionExtraSlots):
		t.Env.SetSlots(group, c.Slots)
		return txn.Answer{Session: s.ID}
	case s.Shared > 0:
		return txn.Reject(refusal.CodeInvalid, "the queues of session %d share its slots, so it cannot prefetch", c.Session)
	case total > dispatch.MaxSlots && c.Tasks > group.Prefetch:
		return txn.Reject(refusal.CodeInvalid, "%d slots and prefetched tasks exceed the limit of %d", total, dispatch.MaxSlots)
	}
	t.Env.SetPrefetch(group, c.Tasks)
	return txn.Answer{Session: s.ID}
}

// CloseSession ends a session and requeues its tasks, which the same entry can grant to other
// workers. If the worker has shut down gracefully, the tasks are released.
//
// If it is lost, because it sent no heartbeat for its TTL, each task that it had started counts a
// crash. A worker starts tasks in the order of their leases, so those beyond its slots were only
// prefetched, and are released; otherwise a task that crashes its workers would kill hundreds of
// others. For a worker that has announced isolation, the rules of crash_isolation.go apply instead.
// A worker that is lost while it drains has not crashed: its supervisor has stopped waiting for it.
//
// If repeated: closing an unknown session succeeds and changes nothing.
func CloseSession(t *txn.Tx, c *fsmpb.CloseSession) txn.Answer {
	s := t.Env.Session(c.Session)
	if s == nil {
		return txn.Answer{Session: c.Session}
	}
	t.SplitRanges(func(x *txn.LeaseRange) bool { return x.Session == s })
	held := make(map[uint32]uint32) // leases seen so far, by queue; never iterated
	killed := c.Lost && s.Draining && t.Since(meta.VersionWorkerLoss)
	fences, isolate := s.Fences(), c.Lost && s.Isolates() && !killed
	var verdict sessionLoss
	var report lossReport
	if isolate {
		verdict = analyzeLoss(t, s, fences)
	}
	for _, f := range fences {
		l := s.Lease(f)
		t.Op.Focus = l.Ref.Job
		lease.Drop(t, s, f, l)
		if l.Revoked {
			continue
		}
		j := t.Job(l.Ref.Job)
		tk := t.Task(j, l.Ref)
		held[l.Queue]++
		begun := s.Shared > 0 || held[l.Queue] <= s.Group(l.Queue).Slots
		switch {
		case isolate && j.CrashLimit(l.Ref) > 1:
			retrySuspect(t, j, l.Ref, tk, s, f, l, verdict)
		case j.AtMostOnce(l.Ref) && !c.Unstarted:
			giveUpInterrupted(t, j, l.Ref, tk, s, f, l)
		// A kill during a drain counts as a crash only for a task with a crash limit of 1, and only
		// before the worker has reported that the drain is over.
		case killed && begun && (s.Stopped || j.CrashLimit(l.Ref) > 1):
			requeueReleased(t, j, l.Ref, tk, s, f, l, shutdownError(s))
			report.addInterrupted(j, l.Ref, t.Env.Names.Kinds[l.Kind].Name, countShutdowns(t, l.Ref, tk))
		case c.Lost && begun:
			countCrash(t, j, l.Ref, tk, s, f, l)
		default:
			requeueReleased(t, j, l.Ref, tk, s, f, l, nil)
		}
		report.add(j, l.Ref, tk, t.Env.Names.Kinds[l.Kind].Name)
	}
	t.Op.Focus, t.Op.LastJob = record.JobID{}, record.JobID{}
	t.Env.RemoveSession(s)
	t.Env.Meters.EndStreaks(s.ID)
	if c.Lost {
		t.Env.State.SessionsLost++
		report.file(t, s)
	}
	t.Result.ClosedSessions = append(t.Result.ClosedSessions, s.ID)
	return txn.Answer{Session: s.ID}
}

// countCrash counts a crash for a task whose worker was lost, and returns the task to its position
// in the queue. At its crash limit the task dies instead, so that it cannot crash one worker after
// another.
func countCrash(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease) {
	t.Env.State.Crashes++
	e := &fsmpb.Error{Type: "fanfold.WorkerLost", Message: portable.Sprintf("the worker %q was lost", s.Worker)}
	if tk.Crashes+1 >= j.Plan.Steps[ref.Step].Retry.CrashLimit {
		lease.CancelOtherAttempt(t, ref, tk, f)
		e.Message = portable.Sprintf(t.StoredText(
			"the worker crashed %d times while running this task, which is its crash limit (the last worker was %q); see that worker's log",
			"the task lost its worker %d times, its crash limit (the last one was %q); see that worker's log"), tk.Crashes+1, s.Worker)
	}
	lease.RecordAttempt(t, ref, tk, s, f, l, job.EndWorkerLost, e)
	tk.Crashes++
	if g := t.GroupOf(j, ref); g != nil {
		g.Crash, g.Dirty = g.Crash+1, true
	}
	if limit := j.Plan.Steps[ref.Step].Retry.CrashLimit; tk.Crashes >= limit {
		markDead(t, j, ref, tk, e)
		return
	}
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, f) {
		return
	}
	lease.DecrementLeased(t, j, ref)
	lease.MakePending(t, j, ref, tk)
}

func unknownSession(id uint64) txn.Answer {
	return txn.Reject(refusal.CodeNotFound, "session %d has ended: open a new one", id)
}
