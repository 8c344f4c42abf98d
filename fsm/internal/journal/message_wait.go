package journal

import (
	"cmp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// A message that meets a quota or a full inbox is tried again later, without a slot and without
// counting an attempt. Two rules keep that from lasting forever: QuotaExemption, and awaitedBy.

const (
	// errorMessageWaits is the type of the error with which a worker snoozes for such a message.
	errorMessageWaits = "fanfold.MessageWaits"

	minMessageDelayMS = 250
	maxMessageDelayMS = 30_000
	// maxCycleJobs limits the jobs that the search for a deadlock follows.
	maxCycleJobs = 32
)

// FailOrWait is FailTask, and also handles the report that a message has met a limit. If waiting is
// of no use, that is a failed attempt of the message's step.
func FailOrWait(t *txn.Tx, c *fsmpb.FailTask) txn.Answer {
	if !c.Snooze || c.Error.GetType() != errorMessageWaits || !t.Since(meta.VersionMessages) {
		return FailTask(t, c)
	}
	ref, fence, s, l, _ := worker.FindReported(t, c.Session, c.Fence, c.Task)
	if l == nil || l.Revoked {
		return FailTask(t, c)
	}
	a := attempt{function{t, t.Job(ref.Job), ref}, s, fence, l}
	h := a.header()
	if !a.j.Plan.Steps[ref.Step].Plain() || a.promote(h) != nil { // it can never have a journal
		return FailTask(t, c)
	}
	cause := worker.TruncateError(t, c.Error)
	inbox, timeoutMS := parseLimit(cause.Details)
	wait := &job.MessageWait{Reason: cause.Message, Inbox: inbox, SinceMS: t.Now}
	if before := h.Messages.Wait; before != nil {
		wait.SinceMS = before.SinceMS
	}
	waited := t.Now - wait.SinceMS
	if (timeoutMS > 0 && waited >= timeoutMS) || a.awaitedBy(inbox) {
		failure := proto.CloneOf(c)
		failure.Snooze = false
		failure.RetryAfterMs = 0
		return FailTask(t, failure)
	}
	backoff := dag.Retry{
		FirstMS:     min(max(waited/4, minMessageDelayMS), maxMessageDelayMS),
		FactorMilli: 1000, CapMS: maxMessageDelayMS, JitterPercent: 30,
	}
	wait.DueMS = t.Now + backoff.DelayMS(1, record.BigEndian.Uint64(ref.Job[8:])+t.Index)
	h.Messages.Wait = wait
	h.ID = cmp.Or(h.ID, fence.Index)
	a.unlist(h)
	a.save(h)
	a.end()
	a.task().Crashes = 0 // a long wait must not add up the losses of unrelated workers
	lease.EnterRetry(t, a.j, ref, a.task(), wait.DueMS)
	return txn.Answer{Job: ref.Job, State: a.j.State}
}

// parseLimit reads the details of errorMessageWaits. What is missing or malformed is zero.
func parseLimit(details string) (inbox record.JobID, timeoutMS int64) {
	if details == "" {
		return inbox, 0
	}
	if id, err := record.ParseJobID(dag.PartitionOf([]byte(details), "/inbox")); err == nil {
		inbox = id
	}
	timeoutMS, _ = strconv.ParseInt(string(dag.Part([]byte(details), "/timeout_ms")), 10, 64)
	return inbox, timeoutMS
}

// awaitedBy reports whether the job with a full inbox waits for this function, directly or through
// others. It would then never make room.
func (f function) awaitedBy(inbox record.JobID) bool {
	found := []record.JobID{inbox}
	for i := 0; i < len(found) && i < maxCycleJobs && !slices.Contains(found, f.j.ID); i++ {
		if j := f.t.Lookup(found[i][:]); j != nil && j.Namespace == f.j.Namespace && !j.State.Ended() {
			found = append(found, f.awaitedJobs(j)...)
		}
	}
	return slices.Contains(found, f.j.ID)
}

// awaitedJobs returns jobs without which j cannot continue.
func (f function) awaitedJobs(j *job.Job) (all []record.JobID) {
	isAncestor := manage.Descends(f.t, f.j.ID, j.ID)
	if isAncestor && len(j.Steps) > len(j.Plan.Graph.FunctionSteps()) { // a graph may wait in many ways
		all = append(all, f.j.ID)
	}
	each(f.t, j, func(other function) {
		h := other.header()
		if w := h.Messages.Wait; w != nil {
			all = append(all, w.Inbox)
		}
		if other.task().State != record.TaskWaiting {
			return
		}
		awaitsOnlyCalls := func() bool {
			return len(other.awaitedCalls(h)) > 0 && job.WaitOf(f.t, other.ref).Signal == ""
		}
		if isAncestor && (h.LacksRoom() || awaitsOnlyCalls()) {
			all = append(all, f.j.ID)
		}
		for _, n := range h.Awaited[:min(len(h.Awaited), maxCycleJobs)] {
			if e := other.entry(n); !e.Finished() && e.DueMS == 0 && !e.Child.IsZero() {
				all = append(all, e.Child)
			}
		}
	})
	return all
}

// QuotaExemption decides whether a function's message may start a job beyond a quota. If so, it
// returns a function to call with that job's ID, and otherwise nil.
//
// Suppose that a quota allows 100 jobs, and that 100 functions each wait to start another job. None
// could end, so the quota would never have room. Each sender may therefore exceed the quota by one
// job at a time, as with calls. A job that it has started and that is itself waiting does not count
// as that one, because it may be waiting for its sender.
func QuotaExemption(t *txn.Tx, namespace string, o *fsmpb.JobOptions) (use func(record.JobID)) {
	if len(o.WaitingSender) == 0 || !t.Since(meta.VersionMessages) {
		return nil
	}
	sender := t.Lookup(o.WaitingSender)
	if sender == nil || sender.Namespace != namespace {
		return nil
	}
	each(t, sender, func(f function) {
		m := f.header().Messages
		if m.Wait == nil || f.task().State != record.TaskStarted || endsByItself(t, t.Lookup(m.Excess[:])) {
			return
		}
		use = func(id record.JobID) {
			h := f.header()
			h.Messages.Excess = id
			f.save(h)
		}
	})
	return use
}

// endsByItself reports whether j, which may be nil, is unfinished and waits for no other job.
func endsByItself(t *txn.Tx, j *job.Job) bool {
	if j == nil || j.State.Ended() {
		return false
	}
	t.SpendSteps(j)
	for i := range j.Steps {
		tk := &j.Steps[i].Task
		if tk.State != record.TaskWaiting {
			continue
		}
		sleeps := tk.Due != 0 && j.Plan.Steps[i].Step.Function() && job.WaitOf(t, j.Ref(uint32(i))).Signal == ""
		if !sleeps {
			return false
		}
	}
	return true
}
