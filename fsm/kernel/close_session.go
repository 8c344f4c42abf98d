package kernel

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// CloseSession ends a session: its leases return to PENDING in this entry and are granted elsewhere
// at once. Proposed by the engine when a worker has fallen silent for its TTL (lost: each lease counts
// as a crash), or when a worker says goodbye (its leases are handed back). What a lost worker held beyond its slots
// had not begun there, for it begins tasks in the order of their leases: it is handed back. Else a task that kills its
// workers would take hundreds with it. A worker that has announced isolation gets the finer rules of suspect.go.
//
// Again: a session that is not there has been closed; nothing changes.
func CloseSession(t *Tx, c *fsmpb.CloseSession) Answer {
	s := t.M.sessions[c.Session]
	if s == nil {
		return Answer{Session: c.Session}
	}
	t.loosenAll(func(x *stretch) bool { return x.s == s })
	held := make(map[uint32]uint32) // by queue: looked up only
	fences, suspects := s.fences(), c.Lost && s.isolate
	var verdict loss
	if suspects {
		verdict = t.judge(s, fences)
	}
	for _, f := range fences {
		l := s.leases[f]
		t.op.focus = l.Ref.Job
		t.dropLease(s, f, l)
		if l.Revoked {
			continue
		}
		j := t.Job(l.Ref.Job)
		tk := t.Task(j, l.Ref)
		held[l.Queue]++
		begun := s.Shared > 0 || held[l.Queue] <= s.Group(l.Queue).Slots
		switch {
		case suspects && j.crashLimit(l.Ref) > 1:
			t.suspect(j, l.Ref, tk, s, f, l, verdict)
		case c.Lost && begun:
			t.crashed(j, l.Ref, tk, s, f, l)
		default:
			t.handBack(j, l.Ref, tk, s, f, l)
		}
	}
	t.op.focus, t.op.last = record.JobID{}, record.JobID{}
	t.Del(record.KeySession(s.ID))
	t.M.detach(s)
	if c.Lost {
		t.M.State.SessionsLost++
	}
	t.Result.ClosedSessions = append(t.Result.ClosedSessions, s.ID)
	return Answer{Session: s.ID}
}

// crashed returns a task whose worker was lost to its place in the queue, or declares it dead: a task
// that kills its workers must not wander through the fleet.
func (t *Tx) crashed(j *Job, ref record.TaskRef, tk *Task, s *Session, f record.Fence, l *Lease) {
	t.M.State.Crashes++
	e := &fsmpb.Error{Type: "fanfold.WorkerLost", Message: fmt.Sprintf("the worker %q was lost", s.Worker)}
	if tk.Crashes+1 >= j.Plan.Steps[ref.Step].Retry.CrashLimit {
		t.only(ref, tk, f)
		e.Message = fmt.Sprintf(t.StoredText(
			"the worker crashed %d times while running this task, which is its crash limit (the last worker was %q); see that worker's log",
			"the task lost its worker %d times, its crash limit (the last one was %q); see that worker's log"), tk.Crashes+1, s.Worker)
	}
	t.keepAttempt(ref, tk, s, f, l, EndWorkerLost, e)
	tk.Crashes++
	if g := t.GroupOf(j, ref); g != nil {
		g.Crash, g.dirty = g.Crash+1, true
	}
	if limit := j.Plan.Steps[ref.Step].Retry.CrashLimit; tk.Crashes >= limit {
		t.dead(j, ref, tk, e)
		return
	}
	if t.outlived(j, ref, tk, f) {
		return
	}
	t.unhold(j, ref)
	t.runnable(j, ref, tk)
}

// handBack returns an unfinished task to its place; no attempt is charged.
func (t *Tx) handBack(j *Job, ref record.TaskRef, tk *Task, s *Session, f record.Fence, l *Lease) {
	t.M.State.Releases++
	t.keepAttempt(ref, tk, s, f, l, EndReleased, nil)
	t.noteRelease(j, ref, tk)
	if t.outlived(j, ref, tk, f) {
		return
	}
	t.restartRetryClock(tk, l)
	t.unhold(j, ref)
	t.runnable(j, ref, tk)
}

// unhold counts a task out of its group's leased ones.
func (t *Tx) unhold(j *Job, ref record.TaskRef) {
	if g := t.GroupOf(j, ref); g != nil {
		g.Held--
		g.dirty = true
	}
}

// DrainSession stops grants to a session; what it holds goes on. Proposed when a worker shuts down.
func DrainSession(t *Tx, c *fsmpb.DrainSession) Answer {
	s := t.M.sessions[c.Session]
	if s == nil {
		return No(CodeNotFound, "session %d has ended: open a new one", c.Session)
	}
	s.Draining = true
	t.Set(record.KeySession(s.ID), s.encode())
	return Answer{Session: s.ID}
}
