package manage

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// maxSurveyReads limits the steps and records that one Survey examines.
const maxSurveyReads = 5_000

// Survey examines a family on behalf of newer work that it holds up: a scheduled run, or a debounced
// job. A family that is too large to examine gets the answer that leaves it running.
type Survey struct {
	t     *txn.Tx
	reads int
	// Backoffs has the tasks that OnlyBacksOff has found.
	Backoffs []record.TaskRef
}

// NewSurvey returns a Survey for the current entry.
func NewSurvey(t *txn.Tx) *Survey { return &Survey{t: t} }

// spend charges for n reads, and reports whether they are within the limit.
func (s *Survey) spend(n int) bool {
	s.t.Spend(n * txn.KeyCost)
	s.reads += n
	return s.reads <= maxSurveyReads
}

// OnlyBacksOff reports whether j and its descendants wait for the backoffs of failed attempts, and
// for nothing else.
func (s *Survey) OnlyBacksOff(j *job.Job) bool {
	if j == nil || j.State != record.JobRunning || !s.spend(len(j.Steps)) {
		return false
	}
	if u := job.ReadCompensation(s.t, j.ID); u != nil && u.State == job.CompensationRunning {
		return false
	}
	found := len(s.Backoffs)
	for i := range j.Steps {
		if !j.Steps[i].State.Ended() && !s.stepIsIdle(j, uint32(i)) {
			return false
		}
	}
	return len(s.Backoffs) > found
}

// stepIsIdle reports whether an unfinished step waits only for backoffs or for other steps.
func (s *Survey) stepIsIdle(j *job.Job, i uint32) bool {
	step := &j.Steps[i]
	sp := &j.Plan.Steps[i]
	switch {
	case step.State == record.TaskBlocked:
		return step.Waiting > 0 || sp.Step.Finally
	case !sp.Plain():
		return s.groupIsIdle(j, i)
	case sp.Step.Function():
		return s.functionIsIdle(j, i)
	case sp.Step.Child() && step.State == record.TaskWaiting:
		found := len(s.Backoffs)
		return s.everyChild(j.Ref(i), s.childIsIdle) && len(s.Backoffs) > found
	}
	return s.backsOff(j.Ref(i), &step.Task)
}

// backsOff adds a task to Backoffs if it is in one. A snooze has the same state, but leaves no record.
func (s *Survey) backsOff(ref record.TaskRef, tk *job.Task) bool {
	if tk.State != record.TaskRetry || !s.spend(1) {
		return false
	}
	if last, ok := job.ReadAttempt(s.t, ref, tk.Tries); !ok || last.Fence != tk.Fence {
		return false
	}
	s.Backoffs = append(s.Backoffs, ref)
	return true
}

func (s *Survey) groupIsIdle(j *job.Job, i uint32) bool {
	g := s.t.Group(j, i)
	if g == nil || g.Queued || g.Live != g.Retry {
		return false
	}
	if g.Retry == 0 { // a streaming fold waits for its map
		return j.Steps[i].Waiting > 0
	}
	refs := s.t.TaskPage(j.Ref(i), maxSurveyReads)
	if !s.spend(len(refs)) {
		return false
	}
	for _, ref := range refs {
		if tk := s.t.Task(j, ref); !tk.State.Ended() && !s.backsOff(ref, tk) {
			return false
		}
	}
	return true
}

func (s *Survey) functionIsIdle(j *job.Job, i uint32) bool {
	ref := j.Ref(i)
	h := job.ReadJournal(s.t, ref)
	switch tk := &j.Steps[i].Task; {
	case h.Hold != nil:
		return false
	case tk.State == record.TaskWaiting:
		if len(h.Running) == 0 || !s.awaitsOnlyCalls(ref, h) {
			return false
		}
	case !s.backsOff(ref, tk):
		return false
	}
	for _, n := range h.Running {
		call := record.TaskRef{Job: j.ID, Step: i, Shard: n}
		if !s.OnlyBacksOff(workflow.Child(s.t, call)) {
			return false
		}
	}
	return true
}

// awaitsOnlyCalls reports whether no timer, signal or answer can wake a suspended function.
func (s *Survey) awaitsOnlyCalls(ref record.TaskRef, h *job.Journal) bool {
	isOther := func(c job.Case) bool { return c.Signal != "" || !h.Runs(c.Entry) }
	for _, n := range h.Awaited {
		e := job.ReadEntry(s.t, ref, n)
		racesCalls := e.Kind == job.EntryFirst && !slices.ContainsFunc(e.Cases, isOther)
		if !s.spend(1) || !(e.Finished() || h.Runs(n) || racesCalls) {
			return false
		}
	}
	return true
}

func (s *Survey) childIsIdle(child *job.Job) bool {
	return child == nil || !child.Active(s.t) || s.OnlyBacksOff(child)
}

// everyChild reports whether f is true of each child job of a step. f gets nil for a purged one.
func (s *Survey) everyChild(step record.TaskRef, f func(*job.Job) bool) bool {
	all := true
	workflow.EachChild(s.t, step, func(at record.TaskRef) bool {
		if at.Step != step.Step {
			return false
		}
		all = s.spend(1) && f(workflow.Child(s.t, at))
		return all
	})
	return all
}

// NothingToCompensate reports whether no effect of j or its descendants would be reversed if j failed
// now. Finally steps do not count, because they run in any case.
func (s *Survey) NothingToCompensate(j *job.Job) bool {
	if j == nil { // a purged child may have had an effect
		return false
	}
	if !j.Plan.Graph.Compensable() {
		return true
	}
	if !s.spend(len(j.Steps)) {
		return false
	}
	for i := range j.Steps {
		mayNeedIt := j.Plan.Steps[i].Step.Compensable() && !j.Steps[i].Compensated()
		if mayNeedIt && !s.stepIsClean(j, uint32(i)) {
			return false
		}
	}
	return true
}

// stepIsClean is NothingToCompensate for one compensable step.
func (s *Survey) stepIsClean(j *job.Job, i uint32) bool {
	ref := j.Ref(i)
	switch sp := &j.Plan.Steps[i]; {
	case sp.Step.Function():
		return s.journalIsClean(ref)
	case sp.Step.Child():
		return s.everyChild(ref, s.NothingToCompensate)
	case !sp.Plain():
		return s.t.Group(j, i) == nil
	}
	effect, _ := workflow.HadEffect(s.t, j, ref)
	return !effect
}

func (s *Survey) journalIsClean(ref record.TaskRef) bool {
	h := job.ReadJournal(s.t, ref)
	left := h.Undoable + uint64(len(h.Running))
	for n := h.Count; n > 0 && left > 0 && !h.Reverted; n-- {
		if !s.spend(1) {
			return false
		}
		e := job.ReadEntry(s.t, ref, n)
		if !e.Undoable && !h.Runs(n) {
			continue
		}
		left--
		call := record.TaskRef{Job: ref.Job, Step: ref.Step, Shard: n}
		isCleanCall := e.Kind == job.EntryCall && s.NothingToCompensate(workflow.Child(s.t, call))
		if !isCleanCall && !e.Spent {
			return false
		}
	}
	return true
}
