package coverage

import (
	"slices"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
)

var (
	kindStep         = uint32(fsm.ParseJournalEntryKind("step"))
	kindMarker       = uint32(fsm.ParseJournalEntryKind("marker"))
	kindCompensation = uint32(fsm.ParseJournalEntryKind("compensation"))
)

// nondeterminism has the error types of code that a replay does not repeat faithfully.
var nondeterminism = []string{"fanfold.JournalMismatch", "fanfold.InvalidFunction"}

// counter builds a Table, entry by entry.
type counter struct {
	Table
	aimed Aimed
	entry *committedlog.Entry

	rows     map[string][]*Row // by task; the first is its own
	graphs   map[string]bool
	sessions map[uint64]*session
	attempts map[fsm.Fence]*attempt
	granted  int
	runs     map[taskID]map[stepID]*stepRuns // of the unfinished tasks
	latest   map[fsm.JobID]*session          // where the job last made progress
	held     map[fsm.JobID]bool

	functions  map[string]bool // tasks
	cuts       []*cut
	unresolved map[fsm.TaskRef][]*cut
	lastCut    map[fsm.TaskRef]*cut // until the next grant
}

func newCounter(aimed Aimed) *counter {
	return &counter{
		aimed:    aimed,
		rows:     map[string][]*Row{},
		graphs:   map[string]bool{},
		sessions: map[uint64]*session{},
		attempts: map[fsm.Fence]*attempt{},
		runs:     map[taskID]map[stepID]*stepRuns{},
		latest:   map[fsm.JobID]*session{},
		held:     map[fsm.JobID]bool{},

		functions:  map[string]bool{},
		unresolved: map[fsm.TaskRef][]*cut{},
		lastCut:    map[fsm.TaskRef]*cut{},
	}
}

type session struct {
	worker         string
	ttl            time.Duration
	opened, closed uint64 // log indexes; closed is 0 while it is open
	leases         map[fsm.Fence]bool
	slots          map[string]uint32 // by queue; empty if the queues share them
	stalled        []*attempt
	heard          time.Time // its latest report
	openedAt       time.Time
	recent         []ending // see noteEnding
}

// differs reports whether two sessions are known to belong to different workers. One that has lost
// its session opens another, under the same name.
func (s *session) differs(other *session) bool {
	precedes := func(a, b *session) bool { return a.closed != 0 && a.closed <= b.opened }
	concurrent := s != other && !precedes(s, other) && !precedes(other, s)
	return s.worker != other.worker || concurrent
}

// taskID and stepID have the parts of an idempotency key.
type taskID struct {
	ref    fsm.TaskRef
	undone uint32
}

type stepID struct {
	name       string // "" for the task itself
	occurrence uint64
}

type stepRuns struct {
	succeeded bool
	newest    int // the highest attempt.order
}

type attempt struct {
	*fsm.Grant
	order     int
	runs      map[stepID]*stepRuns // shared by the task's attempts
	previous  *session             // of the step before the current one; nil if there is none
	exclusive bool
	cut       *cut // set from the loss of its lease to its next report
	// A worker may send a message again, which is not another run.
	sequence uint64
	reported bool
	drained  bool // it has reported a step since its drain
}

func (c *counter) read(e *committedlog.Entry) {
	if e.Result == nil {
		return
	}
	c.entry = e
	for i, cmd := range e.Commands {
		if answer := e.Result.Answers[i]; !answer.Again {
			c.readReport(cmd, answer.Refusal == nil && !answer.Duplicate)
			if answer.Refusal == nil {
				c.readAccepted(cmd, answer)
			}
		}
	}
	grants := fsm.EachGrant(e.Result.Grants)
	for i := range grants {
		c.grant(&grants[i])
	}
	for _, revoked := range e.Result.Revokes {
		if a := c.attempts[revoked.Fence]; a != nil {
			c.end(a)
		}
	}
}

func (c *counter) readAccepted(cmd *fsmpb.Command, answer fsm.Answer) {
	switch k := cmd.Kind.(type) {
	case *fsmpb.Command_SubmitJob:
		c.Requested = true
		c.addTasks(k.SubmitJob.Graph)
	case *fsmpb.Command_SetSchedule:
		c.addTasks(k.SetSchedule.Graph)
	case *fsmpb.Command_ReceiveWebhook, *fsmpb.Command_TriggerSchedule:
		c.Requested = true
	case *fsmpb.Command_SendSignal:
		c.Requested = true
		c.Signaled = c.Signaled || k.SendSignal.Sum == 0
	case *fsmpb.Command_OpenSession:
		if c.sessions[answer.Session] == nil {
			ttl := time.Duration(k.OpenSession.TtlMs) * time.Millisecond
			c.sessions[answer.Session] = &session{
				ttl: ttl, worker: k.OpenSession.Worker, opened: c.entry.Index, leases: map[fsm.Fence]bool{},
				slots: slotsOf(k.OpenSession), openedAt: c.entry.AppendedAt,
			}
		}
		for _, kind := range k.OpenSession.Kinds {
			c.row(kind.Name, "")
		}
	case *fsmpb.Command_ReleaseTask:
		if a := c.attempts[fsm.FenceOf(k.ReleaseTask.Fence)]; a != nil && !answer.Duplicate {
			c.release(a, k.ReleaseTask.Unstarted)
		}
	case *fsmpb.Command_CloseSession:
		if s := c.sessions[k.CloseSession.Session]; s != nil {
			s.closed = c.entry.Index
			c.lose(k.CloseSession.Session, s, k.CloseSession.Lost)
			if k.CloseSession.Lost {
				c.Expiries = append(c.Expiries, Expiry{c.entry.AppendedAt, s.ttl})
			}
		}
	}
}

func slotsOf(open *fsmpb.OpenSession) map[string]uint32 {
	slots := map[string]uint32{}
	if open.Slots == 0 {
		for _, q := range open.Queues {
			slots[q.Queue] = q.Slots
		}
	}
	return slots
}

func (c *counter) addTasks(encoded []byte) {
	if c.graphs[string(encoded)] {
		return
	}
	c.graphs[string(encoded)] = true
	graph, err := dag.Decode(encoded)
	if err != nil {
		return // the command has none
	}
	for _, step := range graph.Steps {
		for _, task := range []string{step.Task, step.Merge} {
			if task != "" {
				c.row(task, "")
			}
		}
	}
}

func (c *counter) row(task, step string) *Row {
	if c.rows[task] == nil {
		c.rows[task] = []*Row{{Task: task, Ran: Cell{Applies: true}}}
	}
	rows := c.rows[task]
	if i := slices.IndexFunc(rows, func(r *Row) bool { return r.Step == step }); i >= 0 {
		return rows[i]
	}
	if len(rows) > maxSteps && step != otherSteps {
		return c.row(task, otherSteps)
	}
	row := &Row{Task: task, Step: step}
	c.rows[task] = append(rows, row)
	return row
}

func (c *counter) grant(g *fsm.Grant) {
	id := taskID{g.Task, g.Undone}
	if c.runs[id] == nil {
		c.runs[id] = map[stepID]*stepRuns{}
	}
	c.granted++
	if s := c.sessions[g.Session]; s != nil {
		s.leases[g.Fence] = true
	}
	if earlier := c.lastCut[g.Task]; earlier != nil {
		earlier.Again = true
		delete(c.lastCut, g.Task)
	}
	c.attempts[g.Fence] = &attempt{
		Grant: g, order: c.granted, runs: c.runs[id], previous: c.latest[g.Task.Job], exclusive: !g.MayOverlap,
	}
}

func (c *counter) readReport(cmd *fsmpb.Command, accepted bool) {
	switch k := cmd.Kind.(type) {
	case *fsmpb.Command_CompleteTask:
		if a := c.attempts[fsm.FenceOf(k.CompleteTask.Fence)]; a != nil {
			c.complete(a, accepted)
		}
	case *fsmpb.Command_CompleteItems:
		fence := fsm.FenceOf(k.CompleteItems.Fence)
		for range k.CompleteItems.Results {
			if a := c.attempts[fence]; a != nil {
				c.complete(a, accepted)
			}
			fence.Pos++
		}
	case *fsmpb.Command_FailTask:
		if a := c.attempts[fsm.FenceOf(k.FailTask.Fence)]; a != nil {
			c.fail(a, k.FailTask, accepted)
		}
	case *fsmpb.Command_WriteJournal:
		if a := c.attempts[fsm.FenceOf(k.WriteJournal.Fence)]; a != nil {
			c.write(a, k.WriteJournal, accepted)
		}
	}
}

func (c *counter) complete(a *attempt, accepted bool) {
	if !a.reported {
		c.ran(a, stepID{}, true)
	}
	a.reported = true
	if accepted {
		c.end(a)
		c.latest[a.Task.Job] = c.sessions[a.Session]
		delete(c.runs, taskID{a.Task, a.Undone})
	}
}

func (c *counter) fail(a *attempt, f *fsmpb.FailTask, accepted bool) {
	switch job := a.Task.Job; {
	case f.HeldAt == 0 && !a.reported:
		c.ran(a, stepID{f.Step.GetName(), f.Step.GetOccurrence()}, false)
	case f.HeldAt > 0 && accepted && !c.held[job]:
		c.held[job] = true
		c.resolve(a, "")
		c.addMove(a, "")
		c.row(a.Kind, "").Held.add(true, true)
		c.Holds = append(c.Holds, Hold{
			Job: job, Task: a.Kind, Entry: f.HeldAt, Reason: f.Error.GetMessage(),
			Nondeterministic: slices.Contains(nondeterminism, f.Error.GetType()),
		})
	}
	a.reported = true
	if accepted {
		c.end(a)
	}
}

func (c *counter) write(a *attempt, w *fsmpb.WriteJournal, accepted bool) {
	c.functions[a.Kind] = true
	own := c.row(a.Kind, "")
	own.Held.add(w.Strict, false)
	own.Ran.Applies = own.Ran.Count > 0 // it has run, and may be meant never to return
	isNew := w.Sequence > a.sequence
	a.sequence = max(a.sequence, w.Sequence)
	for _, r := range w.Records {
		c.addTasks(r.Graph)
		a.exclusive = a.exclusive || r.Kind == kindCompensation
		if r.Kind == kindStep && isNew {
			c.ran(a, stepID{r.Name, r.Occurrence}, r.Error == nil)
		}
		departs := accepted && !w.Strict && r.Added && r.Kind != kindMarker
		if departs && !slices.Contains(c.Departed, a.Kind) {
			c.Departed = append(c.Departed, a.Kind)
		}
	}
	if isNew && len(w.Records) > 0 {
		c.resolve(a, "") // unless one of the records was a step
	}
	if accepted {
		c.latest[a.Task.Job] = c.sessions[a.Session]
	}
	if accepted && (w.Suspend || w.NextInput != nil) {
		c.end(a)
	}
	if accepted && w.NextInput != nil {
		delete(c.runs, taskID{a.Task, a.Undone})
	}
}

// ran counts one run of a step.
func (c *counter) ran(a *attempt, step stepID, succeeded bool) {
	if a.runs[step] == nil {
		a.runs[step] = new(stepRuns)
	}
	earlier := a.runs[step]
	here := c.sessions[a.Session]
	repeatable := !a.AtMostOnce && !c.aimed.Spares(a.Task)
	follows := a.previous != nil

	row := c.row(a.Kind, step.name)
	row.Succeeded = row.Succeeded || succeeded
	row.Ran.add(true, true)
	row.Repeated.add(repeatable, earlier.succeeded)
	row.Moved.add(repeatable && follows, follows && a.previous.differs(here))
	row.Stalled.add(repeatable && !a.exclusive, earlier.newest > a.order)
	row.Killed.add(repeatable, false) // finishEvents counts them
	row.KilledAfter.add(repeatable && succeeded, false)
	row.Drained.add(repeatable, succeeded && c.succeededInDrain(a, step.name))
	c.noteEnding(a, step.name, succeeded && a.cut == nil)
	c.resolve(a, step.name)
	c.addMove(a, step.name)

	earlier.succeeded = earlier.succeeded || succeeded
	earlier.newest = max(earlier.newest, a.order)
	a.previous = here
	if a.Schedule != "" {
		c.LastScheduled = c.entry.AppendedAt
	} else {
		c.LastUnscheduled = c.entry.AppendedAt
	}
}
