package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A paused job goes on in all but one thing: none of its tasks is in a lane. What runs ends, what comes due becomes PENDING, and a
// signal is taken. The naive way, a state of its own for each task that is held back, needs a way from and to every other state.

// Halt is what a job has that is paused, or will be before a step.
type Halt struct {
	SinceMS int64    // 0: it is not paused
	Reason  string   // for people
	At      string   // the step before which it was to stop, and has
	Before  []uint32 // steps before which it will be paused, ascending
	begin   []uint32 // steps that are jobs, and begin when it goes on
	late    []uint32 // steps whose time to wait is over, and that hear of it then
}

func (h *Halt) encode() []byte {
	e := record.NewEncoder(64 + len(h.Reason) + len(h.At))
	e.Int(h.SinceMS)
	e.Str(h.Reason)
	e.Str(h.At)
	for _, steps := range [][]uint32{h.Before, h.begin, h.late} {
		e.Uint(uint64(len(steps)))
		for _, i := range steps {
			e.Uint(uint64(i))
		}
	}
	return e
}

func decodeHalt(b []byte) *Halt {
	d := record.NewDecoder("halt", b)
	h := &Halt{SinceMS: d.Int(), Reason: d.Str(), At: d.Str()}
	for _, steps := range []*[]uint32{&h.Before, &h.begin, &h.late} {
		for n := d.Uint(); n > 0 && !d.Bad; n-- {
			*steps = append(*steps, d.U32())
		}
	}
	d.End()
	return h
}

// HaltOf reads how a job is paused, or will be; nil: not at all.
func (j *Job) HaltOf(r reader) *Halt {
	if !j.halts {
		return nil
	}
	return decodeHalt(slices.Clone(r.MustGet(record.KeyData(j.ID, record.PartHalt))))
}

func (t *Tx) setHalt(j *Job, h *Halt) {
	j.halts, j.Dirty = true, true
	t.Set(record.KeyData(j.ID, record.PartHalt), h.encode())
}

func (t *Tx) dropHalt(j *Job) {
	if j.halts {
		j.halts, j.Dirty = false, true
		t.Del(record.KeyData(j.ID, record.PartHalt))
	}
}

func insertStep(steps []uint32, i uint32) []uint32 {
	if n, ok := slices.BinarySearch(steps, i); !ok {
		return slices.Insert(steps, n, i)
	}
	return steps
}

// PauseJob pauses a job, now or before a step of it, or lets it go on. Proposed for Client.Pause, Hold and Resume.
//
// Refusals: NOT_FOUND (the job, or the step), CONFLICT (it has ended, or the step has begun), INVALID.
// Again: answers the job's state and changes nothing. To resume a job that is not paused takes back before which steps it was to be.
func PauseJob(t *Tx, c *fsmpb.PauseJob) Answer {
	j := t.Lookup(c.Job)
	switch {
	case !t.Since(VersionSteer):
		return No(CodeInvalid, "pausing a job needs cluster version %d: run `fanfold cluster upgrade finish`", VersionSteer)
	case j == nil:
		return UnknownJob(c.Job)
	case j.State.Ended():
		return No(CodeConflict, "job %s has ended as %s: there is nothing to pause or resume", j.ID, j.State)
	case c.Resume && c.Before != "":
		return No(CodeInvalid, "a job can only be resumed as a whole: omit the step")
	}
	switch {
	case c.Resume && j.State == record.JobPaused:
		t.resume(j)
	case c.Resume:
		t.dropHalt(j)
	case c.Before != "":
		if r := t.holdBefore(j, c); r != nil {
			return Answer{Refusal: r}
		}
	case j.State != record.JobPaused:
		t.pause(j, c.Reason, "")
	}
	t.Saw(j)
	return Answer{Job: j.ID, State: j.State}
}

func (t *Tx) holdBefore(j *Job, c *fsmpb.PauseJob) *Refusal {
	id, ok := j.Plan.Graph.Lookup(c.Before)
	if !ok {
		return Refuse(CodeNotFound, "job %s has no step %.100q: `fanfold job show` lists them", j.ID, c.Before)
	}
	i := uint32(id)
	switch s := &j.Steps[i]; s.State {
	case record.TaskBlocked, record.TaskScheduled:
		h := j.HaltOf(t)
		if h == nil {
			h = new(Halt)
		}
		h.Before = insertStep(h.Before, i)
		if j.State != record.JobPaused {
			h.Reason = Truncate(c.Reason, 1024)
		}
		t.setHalt(j, h)
		return nil
	case record.TaskPending:
		if s.Fence == (record.Fence{}) && j.groupIsNew(t, i) {
			if j.State != record.JobPaused {
				t.pause(j, c.Reason, c.Before)
			}
			return nil
		}
	}
	return Refuse(CodeConflict, "step %s of job %s has already started: `fanfold job pause` stops the job before its next steps", c.Before, j.ID)
}

// groupIsNew reports whether nothing of a map or fold has begun.
func (j *Job) groupIsNew(t *Tx, i uint32) bool {
	if j.Plan.Steps[i].Plain() {
		return true
	}
	g := t.Group(j, i)
	return g.Next == 0 && g.Ok+g.Dead == 0
}

// pause takes the tasks of a job that wait for a worker out of their lanes. at is the step that it was to stop before.
func (t *Tx) pause(j *Job, reason, at string) {
	t.offLanes(j)
	h := j.HaltOf(t)
	if h == nil {
		h = new(Halt)
	}
	h.SinceMS, h.Reason, h.At = t.Now, Truncate(reason, 1024), at
	j.State = record.JobPaused
	if j.limitMS > 0 { // its time stands still: below zero is what is left of it
		t.ClearTimer(j.limitMS, record.DutyJobLimit, record.TaskRef{Job: j.ID})
		j.limitMS = min(t.clockStart(j)-j.limitMS, -1)
	}
	t.setHalt(j, h)
	t.Saw(j)
}

// clockStart is the moment from which the rest of a job's timeout counts: now, or its start time.
func (t *Tx) clockStart(j *Job) int64 {
	if t.Since(VersionFamily) && !j.ByWall {
		return max(t.Now, j.NotBefore)
	}
	return t.Now
}

// resume puts them back, in the places that they had.
func (t *Tx) resume(j *Job) {
	h := j.HaltOf(t)
	j.State, j.Dirty = record.JobRunning, true
	if j.limitMS < 0 {
		j.limitMS = t.clockStart(j) - j.limitMS
		t.SetTimer(j.limitMS, record.DutyJobLimit, record.TaskRef{Job: j.ID})
	}
	if len(h.Before) > 0 {
		t.setHalt(j, &Halt{Before: h.Before, Reason: h.Reason})
	} else {
		t.dropHalt(j)
	}
	t.ontoLanes(j)
	if j.Left == 0 { // it was about to start itself anew
		t.goOnLater(j)
	}
	for _, i := range h.late {
		if s := &j.Steps[i]; s.State == record.TaskWaiting && s.Due == 0 {
			s.Due = t.Now
			j.touch(i)
			t.SetTimer(s.Due, record.DutyLate, j.Ref(i))
		}
	}
	if j.Plan.Graph.Parental() && t.Since(VersionFamily) { // children may have ended meanwhile
		for i := range j.Steps {
			if j.Steps[i].State == record.TaskWaiting && j.Plan.Steps[i].Step.Child() {
				t.AdvanceChildren(j.Ref(uint32(i)))
			}
		}
	}
	for _, i := range h.begin {
		if s := j.Steps[i].State; !j.State.Ended() && (s == record.TaskBlocked || s == record.TaskScheduled) {
			if t.Since(VersionFamily) && j.needless(i) { // it has lost a race meanwhile
				t.skip(j, i)
				continue
			}
			t.activate(j, i)
		}
	}
}

// offLanes takes what of a job waits for a worker out of its lanes.
func (t *Tx) offLanes(j *Job) {
	t.SpendJob(j)
	t.M.Did.Steps += len(j.Steps)
	t.eachGroup(j, func(i uint32, g *Group) {
		t.unqueueGroup(j, i, g)
		t.pending(j, &j.Plan.Steps[i], -int64(g.Waiting()))
	}, t.unqueue)
}

// ontoLanes puts it back, in the places that it had.
func (t *Tx) ontoLanes(j *Job) {
	t.SpendJob(j)
	t.M.Did.Steps += len(j.Steps)
	t.eachGroup(j, func(i uint32, g *Group) {
		t.pending(j, &j.Plan.Steps[i], int64(g.Waiting()))
		t.queueGroup(j, i, g)
	}, func(j *Job, ref record.TaskRef, tk *Task) {
		t.mark(j, ref, tk)
		t.line(j, ref, tk)
	})
}

// eachGroup calls group for the maps and folds of a job that are under way, and task for each task that waits for a worker.
func (t *Tx) eachGroup(j *Job, group func(i uint32, g *Group), task func(j *Job, ref record.TaskRef, tk *Task)) {
	for i := range j.Steps {
		i := uint32(i)
		s := &j.Steps[i]
		switch {
		case j.Plan.Steps[i].Plain():
			if s.State == record.TaskPending {
				task(j, j.Ref(i), &s.Task)
				j.touch(i)
			}
		case s.State == record.TaskPending || s.State == record.TaskStarted:
			g := t.Group(j, i)
			group(i, g)
			t.Spend(int(g.Dead+g.Left) / DeadPerCost)
			t.eachLive(j.ID, i, func(ref record.TaskRef, tk *Task) {
				t.Spend(stepCost)
				if tk.State == record.TaskPending {
					task(j, ref, tk)
				}
			})
		}
	}
}

// stopBefore pauses a job that was to stop before a step, which begins now.
func (t *Tx) stopBefore(j *Job, i uint32) {
	if !j.halts {
		return
	}
	h := j.HaltOf(t)
	n, ok := slices.BinarySearch(h.Before, i)
	if !ok {
		return
	}
	h.Before = slices.Delete(h.Before, n, n+1)
	t.setHalt(j, h)
	if j.State != record.JobPaused {
		t.pause(j, h.Reason, j.Plan.Steps[i].Step.Name)
	}
}

// beginsLater has a step that is a job begin when the job around it goes on.
func (t *Tx) beginsLater(j *Job, i uint32) bool {
	if j.State != record.JobPaused || j.Plan.Steps[i].Step.Kind == dag.StepSignal {
		return false
	}
	h := j.HaltOf(t)
	h.begin = insertStep(h.begin, i)
	t.setHalt(j, h)
	return true
}

// LateLater has a step whose time to wait is over hear of it when its job goes on. Until then it may still get what it waits for.
func (t *Tx) LateLater(j *Job, i uint32) bool {
	if j.State != record.JobPaused {
		return false
	}
	j.Steps[i].Due = 0
	j.touch(i)
	h := j.HaltOf(t)
	h.late = insertStep(h.late, i)
	t.setHalt(j, h)
	return true
}
