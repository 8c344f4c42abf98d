package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A remedy gets an entry past an operation that panics. The least harmful one is found by trial,
// with one run of the entry for each step:
//
//  1. Quarantine the job that the operation is about, and leave the operation out.
//  2. If the operation is about no single job, or if that quarantine panics in another job,
//     quarantine the job in which the panic occurred and let the operation run. Suspects are tried
//     alone first and then together, so a job that was only nearby is spared.
//  3. If a part of a quarantine keeps panicking, omit that part and start over.
//  4. Quarantine nothing, and only leave the operation out: reject the command, drop the timer, or
//     remove the task from its queue.
//  5. For dispatch, pause the queue.
//
// If all of that fails the node stops, and `fanfold debug skip` is what remains.
//
// The order is part of what an entry does: changing it needs a new cluster version.

const (
	// maxSuspects limits the jobs that are quarantined for one operation, such as the end of a
	// session that holds tasks of many broken jobs. suspectsAlone of them are first tried alone.
	maxSuspects   = 256
	suspectsAlone = 3
	// remediesPerEntry is after how many faulty operations an entry leaves its remaining timers,
	// grants and deferrable commands to the next entry, so that other jobs get their turn.
	remediesPerEntry = 8
)

// recovery holds the remedies of one entry, in the order in which they were found.
type recovery struct {
	remedies  []*remedy
	maxGrants int // valid if limited
	limited   bool
}

type remedy struct {
	site
	cause   *failure
	what    string       // the operation, as incidents name it
	subject record.JobID // the job that it is about; zero if there is none
	hunts   bool         // it must not be lost, so the jobs that it touches are suspects
	place   lanePlace    // phaseGrant

	// What the next run does.

	jobs  []record.JobID // are quarantined first
	omit  []string       // parts that their quarantines leave out
	skip  bool           // the operation is left out
	pause bool           // the queue is paused

	// The state of the search.

	suspects  []record.JobID // newest first
	together  bool
	badPart   string // the part of a quarantine that has panicked last
	exhausted bool   // no job is quarantined any more
}

// find returns the remedy of an operation, or nil. It may be called on a nil recovery.
func (r *recovery) find(s site) *remedy {
	if r == nil {
		return nil
	}
	for _, one := range r.remedies {
		if one.site == s {
			return one
		}
	}
	return nil
}

// escalate decides what the next run does about f. It returns false if nothing is left to try.
func (r *recovery) escalate(f *failure, e *fsmpb.Entry) bool {
	one := r.find(f.op.site)
	switch {
	case f.op.phase == phaseEntry:
		return false
	case one != nil:
	case f.op.phase == phaseGrant && !r.limited && r.count(phaseGrant) >= remediesPerEntry:
		r.maxGrants, r.limited = f.op.granted, true
		return true
	default:
		one = newRemedy(f, e)
		r.remedies = append(r.remedies, one)
	}
	return one.escalate(f)
}

func (r *recovery) count(p phase) (n int) {
	for _, one := range r.remedies {
		if one.phase == p {
			n++
		}
	}
	return n
}

// stopsGrants reports whether the entry has given as many leases as it may.
func (r *recovery) stopsGrants(granted int) bool {
	return r != nil && r.limited && granted >= r.maxGrants
}

func newRemedy(f *failure, e *fsmpb.Entry) *remedy {
	r := &remedy{site: f.op.site, cause: f, what: "dispatch"}
	switch r.phase {
	case phaseCommand:
		c := e.Commands[r.n]
		r.what, r.subject = describeCommand(c)
		switch c.Kind.(type) {
		case *fsmpb.Command_SubmitJob: // a job that has this ID already is not at fault
			r.subject = record.JobID{}
		case *fsmpb.Command_CloseSession, *fsmpb.Command_SendSignal, *fsmpb.Command_UseLink:
			r.hunts = true
		}
	case phaseTimer:
		var owner timerOwner
		if r.what, owner = describeTimer(f.op.duty); owner != ownerOther {
			r.subject = r.ref.Job
		}
		r.hunts = true
	case phaseGrant:
		l := f.op.lane
		r.subject, r.place = r.ref.Job, lanePlace{l.queue, l.kind, l.partID(), l.prio, r.n}
	case phaseCopy:
		r.subject = r.ref.Job
	case phaseChoose:
		r.place.queue, r.exhausted = uint32(r.n), true
	}
	return r
}

func (r *remedy) escalate(f *failure) bool {
	if r.exhausted {
		if r.pause || r.phase != phaseGrant && r.phase != phaseChoose {
			return false
		}
		r.skip, r.pause = false, true
		return true
	}
	if f.op.part != "" {
		r.badPart = f.op.part
	}
	switch id := r.suspect(f); {
	case !id.IsZero() && !slices.Contains(r.suspects, id) && len(r.suspects) < maxSuspects:
		r.suspects = slices.Insert(r.suspects, 0, id)
		r.together = r.together || len(r.suspects) > suspectsAlone
	case !r.together && len(r.suspects) > 1:
		r.together = true
	case r.badPart != "" && !slices.Contains(r.omit, r.badPart):
		r.omit, r.badPart = append(r.omit, r.badPart), ""
		r.suspects, r.together = r.suspects[len(r.suspects)-1:], false
	default:
		r.jobs, r.skip, r.exhausted = nil, true, true
		return true
	}
	if r.jobs = r.suspects; !r.together {
		r.jobs = r.suspects[:1]
	}
	r.skip = slices.Contains(r.jobs, r.subject)
	return true
}

// suspect returns the job that a panic points to; zero if there is none.
func (r *remedy) suspect(f *failure) record.JobID {
	switch {
	case f.op.part != "":
		return f.op.last
	case !r.subject.IsZero() || !r.hunts:
		return r.subject
	case !f.op.focus.IsZero():
		return f.op.focus
	}
	return f.op.last
}

// quarantineFor quarantines the jobs of a remedy, and reports whether its subject was among them.
func (t *Tx) quarantineFor(r *remedy) (subject bool) {
	for _, id := range r.jobs {
		if t.quarantine(id, r) {
			t.noteIncident(ActionQuarantined, r.what, "job "+id.String(), r.cause)
			subject = subject || id == r.subject
		}
	}
	t.enter(r.site)
	return subject
}

// remedyCommand applies the remedy of a command. If done is false, the command still runs.
func (t *Tx) remedyCommand(r *remedy, c *fsmpb.Command) (a Answer, done bool) {
	quarantined := t.quarantineFor(r)
	t.cost += EntryCost / remediesPerEntry
	if !r.skip {
		return a, false
	}
	a = No(CodeInternal, "internal error: %s was not applied; the log of any node has the details", r.what)
	switch {
	case quarantined:
		a = No(CodeInternal, "internal error: %s was not applied and job %s was quarantined; the log of any node has the details", r.what, r.subject)
	case r.subject.IsZero():
		t.noteIncident(ActionRejected, r.what, "", r.cause)
	default:
		t.noteIncident(ActionRejected, r.what, "job "+r.subject.String(), r.cause)
	}
	if r.exhausted {
		return a, true
	}
	// A worker lets go of a revoked lease with its report. Nothing else would free the slot.
	switch k := c.Kind.(type) {
	case *fsmpb.Command_CompleteTask:
		a = t.rejectReport(k.CompleteTask.Session, k.CompleteTask.Fence, k.CompleteTask.Task)
	case *fsmpb.Command_FailTask:
		a = t.rejectReport(k.FailTask.Session, k.FailTask.Fence, k.FailTask.Task)
	case *fsmpb.Command_ReleaseTask:
		a = t.rejectReport(k.ReleaseTask.Session, k.ReleaseTask.Fence, k.ReleaseTask.Task)
	case *fsmpb.Command_CompleteItems:
		ref, _ := record.TaskRefOf(k.CompleteItems.Task)
		a = apart(ref)
	}
	return a, true
}

// rejectReport answers a report as for any job that has ended.
func (t *Tx) rejectReport(session uint64, f *fsmpb.Fence, task *fsmpb.TaskRef) Answer {
	ref, fence, s, l, _ := t.Reported(session, f, task)
	if l == nil {
		return t.stale(ref, fence)
	}
	t.dropLease(s, fence, l)
	return t.withdrawn(ref, fence, l)
}

// remedyTimer applies the remedy of the timer with the given key, and reports whether the timer
// still fires.
func (t *Tx) remedyTimer(r *remedy, key []byte) (fires bool) {
	quarantined := t.quarantineFor(r)
	t.cost += EntryCost / remediesPerEntry
	if !r.skip {
		return t.Get(key) != nil // a quarantine may have removed it
	}
	t.dropTimer(key)
	switch {
	case quarantined:
	case r.subject.IsZero():
		t.noteIncident(ActionDisabled, r.what, t.M.features.TimerSubject(t, r.cause.op.duty, r.ref), r.cause)
	default:
		t.noteIncident(ActionDropped, r.what, "job "+r.subject.String(), r.cause)
	}
	return false
}

// remedyDispatch applies the remedies of the entry's grants, before any task is granted.
func (t *Tx) remedyDispatch() {
	if t.recovery == nil {
		return
	}
	for _, r := range t.recovery.remedies {
		if r.phase == phaseTimer || r.phase == phaseCommand {
			continue
		}
		t.enter(r.site)
		quarantined := t.quarantineFor(r)
		switch {
		case r.pause:
			q := t.M.Names.Queues[r.place.queue]
			q.Paused = true
			t.M.Names.TouchQueue(q)
			t.noteIncident(ActionPaused, r.what, q.Describe(), r.cause)
			continue
		case !r.skip:
			continue
		case r.phase == phaseGrant:
			t.dropRunnable(r.place, r.ref)
		case r.phase == phaseCopy:
			t.slow = slices.DeleteFunc(t.slow, func(ref record.TaskRef) bool { return ref == r.ref })
		}
		if !quarantined {
			t.noteIncident(ActionDropped, r.what, "job "+r.subject.String(), r.cause)
		}
	}
	t.enter(site{})
}
