package kernel

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// stepHistory is what a step remembers across retries. Its state alone is not enough: SKIPPED
// covers a branch that was not taken, the loser of a race and a step that was never reached.
//
// It is zero below VersionRerun, and for a plain task in its first run, where it takes no space.
type stepHistory struct {
	marks    stepMarks
	epoch    uint32 // how often the step has started clean; part of its idempotency key
	delayDue int64  // when its delay ends or ended, in elapsed time; 0: the delay has not started
}

// stepMarks are stored: append only.
type stepMarks uint16

const (
	markBegan         stepMarks = 1 << iota // for steps that no lease or group shows to have begun
	markTaken                               // its conditions held
	markNotTaken                            // one of them did not
	markCompensated                         // see dag.StepHistory
	markLosersHandled                       // of a race, and of each of its losers: handed to compensation
	markMissedItems                         // of a streaming fold: its map continued without it
	markDelay                               // only in the record: delayDue follows
	markPassedOver                          // it failed, and a race went on without it
	markLeftRunning                         // see dag.Graph.LeftRunning
)

// The history shares a varint with Step.Waiting, which has the low 31 bits.
const (
	leftRunningBit = 1 << 31 // markLeftRunning, which does not fit into the byte of the other marks
	marksShift     = 32
	epochShift     = 40
	maxEpoch       = 1<<(64-epochShift) - 1
)

func (s *Step) encodeWaiting(e *record.Encoder) {
	marks := s.marks
	if s.delayDue != 0 {
		marks |= markDelay
	}
	n := uint64(s.Waiting) | uint64(uint8(marks))<<marksShift | uint64(s.epoch)<<epochShift
	if s.marked(markLeftRunning) {
		n |= leftRunningBit
	}
	e.Uint(n)
	if s.delayDue != 0 {
		e.Int(s.delayDue)
	}
}

func (s *Step) decodeWaiting(d *record.Decoder) {
	n := d.Uint()
	marks := stepMarks(uint8(n >> marksShift))
	if n&leftRunningBit != 0 {
		n, marks = n&^leftRunningBit, marks|markLeftRunning
	}
	s.Waiting, s.marks, s.epoch = uint32(n), marks&^markDelay, uint32(n>>epochShift)
	if marks&markDelay != 0 {
		s.delayDue = d.Int()
	}
}

func (s *Step) marked(m stepMarks) bool { return s.marks&m != 0 }

// Compensated reports whether the step's effects were compensated and it has not run since.
func (s *Step) Compensated() bool { return s.marked(markCompensated) }

// Decided reports whether the step's conditions were evaluated, and whether they held.
func (s *Step) Decided() (taken, decided bool) {
	return s.marked(markTaken), s.marked(markTaken | markNotTaken)
}

// markStep records a fact about a step, from the version that stores such facts.
func (t *Tx) markStep(j *Job, i uint32, m stepMarks) {
	if t.Since(VersionRerun) {
		j.Steps[i].marks |= m
		j.touch(i)
	}
}

// History reads what dag.Graph.Rerun needs to know about a job, whose graph is g.
func (j *Job) History(r reader, g *dag.Graph) []dag.StepHistory {
	src := source{carried: j.carried, r: r, id: j.ID, graph: g}
	var u *Undoing
	if g.Undoable() {
		u = UndoingOf(r, j.ID)
	}
	history := make([]dag.StepHistory, len(j.Steps))
	for i := range history {
		s, step, h := &j.Steps[i], g.Step(dag.StepID(i)), &history[i]
		h.Succeeded = j.succeeded(src, uint32(i))
		h.Began = h.Succeeded || j.began(src, uint32(i))
		h.Compensated = s.Compensated() || u.compensatedUnmarked(j, uint32(i))
		h.NotTaken = s.marked(markNotTaken)
		if h.Succeeded && step.Kind == dag.StepSome && !step.Options.LetRun {
			h.Winners = winners(src, j.Ref(uint32(i)))
		}
	}
	return history
}

// history is Job.History within an entry.
func (t *Tx) history(j *Job) []dag.StepHistory {
	t.flushGroups(j)
	t.SpendJob(j)
	t.M.Did.Steps += len(j.Steps)
	return j.History(t, j.Plan.Graph)
}

// succeeded reports whether a step has its result. UNDONE may follow SUCCESS or CANCELED.
func (j *Job) succeeded(src source, i uint32) bool {
	state, step := j.Steps[i].State, src.graph.Step(dag.StepID(i))
	switch {
	case state != record.TaskUndone:
		return state == record.TaskSuccess
	case step.Single():
		return j.ResultOf(src.r, j.Ref(i)) != nil
	}
	g := src.group(i)
	missing := g.Dead
	if step.Options.RunAll { // it tolerates no dead items
		missing = g.Discarded
	}
	return g.Ok >= step.Options.EnoughOf(g.Total) || g.Ok+missing == g.Total
}

// began reports whether a step was started since it last started clean.
func (j *Job) began(src source, i uint32) bool {
	s := &j.Steps[i]
	if s.marked(markBegan) || s.Fence != (record.Fence{}) {
		return true
	}
	switch step := src.graph.Step(dag.StepID(i)); {
	case !step.Single():
		return src.r.Get(record.KeyGroup(j.ID, i)) != nil
	case step.Child(): // it may have begun before there were marks
		return src.r.Get(record.KeyChild(j.Ref(i))) != nil || src.r.Get(record.KeyChild(record.TaskRef{Job: j.ID, Step: i, Shard: 1})) != nil
	}
	return false
}

// winners reads which values a race took from the end of its result, {"values":[...],"of":[...]}.
func winners(src source, race record.TaskRef) (positions []int) {
	const member = `"of":`
	doc := src.value(DecodeResult(src.ResultOf(src.r, race)).Value)
	tail := make([]byte, min(doc.Size(), int64(len(member)+len("[]}")+len("999,")*dag.MaxSome)))
	_, err := doc.ReadAt(tail, doc.Size()-int64(len(tail)))
	if at := bytes.LastIndex(tail, []byte(member)); err == nil && at >= 0 {
		err = json.Unmarshal(tail[at+len(member):len(tail)-1], &positions)
	}
	if len(positions) == 0 {
		panic(fmt.Sprintf("fsm: the result of race %s names no winner (%v)", race, err))
	}
	return positions
}
