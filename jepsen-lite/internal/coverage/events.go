package coverage

import (
	"cmp"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

// The log shows that an attempt lost its lease, but not why: every aimed fault is an ordinary
// release. Aimed supplies the reason. Nor does the log show which step of a function was running,
// until the attempt or a newer one reports that step.

// Aimed is what a run knows about the faults that it has aimed.
type Aimed struct {
	// Spares reports whether a task must not be repeated.
	Spares func(fsm.TaskRef) bool
	// Evictions has the fault of each attempt whose lease was taken before a step.
	Evictions map[fsm.Fence]diagnosis.Kind
	Kills     []Kill
	// Drains has the attempts that were drained, each after its journal write with that number.
	Drains map[fsm.Fence]uint64
	// Stops has the random faults that stop workers, in their order.
	Stops []Stop
}

// Kill is a kill that was aimed at an attempt after its journal write with the number Sequence.
type Kill struct {
	Fence    fsm.Fence // zero if the kill came too late
	Sequence uint64
	Sessions []uint64 // all that were killed
	At       time.Time
	// After is set instead of Fence for a kill just after the success of that task and step.
	After *[2]string
}

// cut is the loss of an attempt's lease.
type cut struct {
	diagnosis.Event
	at       time.Time
	order    int  // of the attempt
	resolved bool // Step is known
	aimed    bool // a kill that has hit the step that it was meant for
}

func (c *counter) addCut(a *attempt, kind diagnosis.Kind) {
	c.end(a)
	if kind == diagnosis.Move { // ran sees whether the job has moved
		return
	}
	a.cut = &cut{Job: a.Task.Job, Kind: kind, Task: a.Kind, order: a.order}
	a.cut.at = c.entry.AppendedAt
	hit := func(k Kill) bool { return k.Fence == a.Fence && k.Sequence == a.sequence }
	a.cut.aimed = kind == diagnosis.Kill && slices.ContainsFunc(c.aimed.Kills, hit)
	c.cuts = append(c.cuts, a.cut)
	c.noteEnding(a, "", false)
	c.unresolved[a.Task] = append(c.unresolved[a.Task], a.cut)
	c.lastCut[a.Task] = a.cut
}

// end notes that an attempt no longer holds its lease.
func (c *counter) end(a *attempt) {
	if s := c.sessions[a.Session]; s != nil {
		delete(s.leases, a.Fence)
	}
}

func (c *counter) release(a *attempt, unstarted bool) {
	if unstarted {
		c.end(a)
		return
	}
	own := diagnosis.Released // the worker's own release
	if _, drained := c.aimed.Drains[a.Fence]; drained {
		own = diagnosis.Drained
	}
	c.addCut(a, cmp.Or(c.aimed.Evictions[a.Fence], own))
	stalls := a.cut != nil && a.cut.Kind != own && a.cut.Kind != diagnosis.Kill
	if s := c.sessions[a.Session]; s != nil && stalls {
		s.stalled = append(s.stalled, a)
	}
}

// succeededInDrain reports whether a success is the first that an attempt reports after its drain,
// and tells of it.
func (c *counter) succeededInDrain(a *attempt, step string) bool {
	sequence, drained := c.aimed.Drains[a.Fence]
	isEarlierStep := step != "" && a.sequence <= sequence
	if !drained || isEarlierStep || a.drained {
		return false
	}
	a.drained = true
	c.tell(diagnosis.Event{Job: a.Task.Job, Kind: diagnosis.DrainedSuccess, Task: a.Kind, Step: step})
	return true
}

// tell adds an event that is complete.
func (c *counter) tell(e diagnosis.Event) { c.cuts = append(c.cuts, &cut{Event: e}) }

// lose cuts the attempts of a session that has closed.
func (c *counter) lose(id uint64, s *session, lost bool) {
	kind := diagnosis.Released
	if lost {
		kind = diagnosis.Lost
	}
	if slices.ContainsFunc(c.aimed.Kills, func(k Kill) bool { return slices.Contains(k.Sessions, id) }) {
		kind = diagnosis.Kill
	}
	if lost {
		c.loseStalled(s)
	}
	var attempts []*attempt
	for fence := range s.leases {
		attempts = append(attempts, c.attempts[fence])
	}
	slices.SortFunc(attempts, func(a, b *attempt) int { return cmp.Compare(a.order, b.order) })
	used := map[string]uint32{} // by queue
	for _, a := range attempts {
		if used[a.Queue]++; used[a.Queue] > s.slots[a.Queue] && s.slots[a.Queue] > 0 {
			continue // it was only prefetched
		}
		c.addCut(a, kind)
	}
	c.tellOfStop(id, s, lost)
}

// loseStalled tells of the stalled attempts that may have died with their worker. They hold no lease,
// and an interrupted one never reports, so the log shows only that the worker fell silent soon after.
func (c *counter) loseStalled(s *session) {
	const runTime, lateStall = time.Second, 3 * time.Second
	for _, a := range s.stalled {
		if a.cut == nil {
			continue // it has reported
		}
		end := a.cut.at.Add(runTime)
		if a.cut.Kind == diagnosis.LateStall {
			end = end.Add(lateStall)
		}
		if s.heard.Before(end) && c.entry.AppendedAt.Before(end.Add(s.ttl)) {
			lost := *a.cut
			lost.Kind = diagnosis.LostStall
			c.cuts = append(c.cuts, &lost)
		}
	}
}

// resolve notes that an attempt has reported a step, which is "" for anything but a function's step.
func (c *counter) resolve(a *attempt, step string) {
	if s := c.sessions[a.Session]; s != nil {
		s.heard = c.entry.AppendedAt
	}
	if own := a.cut; own != nil {
		a.cut = nil
		own.Step = step
		own.resolved = true
		own.aimed = false // the step had ended
		switch own.Kind {
		case diagnosis.Released, diagnosis.Drained: // a worker that gives up a task does not report it
			own.Kind = diagnosis.Repeat
		case diagnosis.Lost:
			own.Kind = diagnosis.Frozen
		}
	}
	for _, earlier := range c.unresolved[a.Task] {
		if earlier.order < a.order && !earlier.resolved {
			earlier.Step = step
			earlier.resolved = true
		}
	}
	c.unresolved[a.Task] = slices.DeleteFunc(c.unresolved[a.Task], func(x *cut) bool { return x.resolved })
}

func (c *counter) addMove(a *attempt, step string) {
	if a.previous != nil && a.previous.differs(c.sessions[a.Session]) {
		c.tell(diagnosis.Event{Job: a.Task.Job, Kind: diagnosis.Move, Task: a.Kind, Step: step})
	}
}

// finishEvents lists the events, and counts the kills and the drains that ended in a release.
func (c *counter) finishEvents() {
	for _, k := range c.aimed.Kills { // the run may have ended before the cluster noticed
		for _, id := range k.Sessions {
			if s := c.sessions[id]; s != nil && s.closed == 0 {
				s.closed = c.entry.Index
				c.lose(id, s, true)
			}
		}
	}
	for task := range c.functions { // Order-independent: each has its own row.
		own := c.row(task, "")
		own.Killed.Applies = false
		own.KilledAfter.Applies = false
		own.Drained.Applies = own.Drained.Count > 0
	}
	for _, k := range c.aimed.Kills {
		if k.After != nil {
			c.row(k.After[0], k.After[1]).KilledAfter.add(true, true)
		}
	}
	for _, x := range c.cuts {
		x.Function = c.functions[x.Task]
		c.Events = append(c.Events, x.Event)
		if x.aimed {
			c.row(x.Task, x.Step).Killed.add(true, true)
		}
		if x.Kind == diagnosis.Drained {
			c.row(x.Task, x.Step).Drained.add(true, true)
		}
	}
}
