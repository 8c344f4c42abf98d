package job

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// StepHistory is what a step remembers across retries. Its state alone is not enough: SKIPPED
// covers a branch that was not taken, the loser of a race and a step that was never reached.
//
// It is zero below VersionRerun, and for a plain task in its first run, where it takes no space.
type StepHistory struct {
	Marks    StepMarks
	Epoch    uint32 // how often the step has started clean; part of its idempotency key
	DelayDue int64  // when its delay ends or ended, in elapsed time; 0: the delay has not started
}

// StepMarks are stored: append only.
type StepMarks uint16

const (
	MarkBegan         StepMarks = 1 << iota // for steps that no lease or group shows to have begun
	MarkTaken                               // its conditions held
	MarkNotTaken                            // one of them did not
	MarkCompensated                         // see dag.StepHistory
	MarkLosersHandled                       // of a race, and of each of its losers: handed to compensation
	MarkMissedItems                         // of a streaming fold: its map continued without it
	markDelay                               // only in the record: DelayDue follows
	MarkPassedOver                          // it failed, and a race went on without it
	MarkLeftRunning                         // see dag.Graph.LeftRunning
)

// The history shares a varint with Step.Waiting, which has the low 31 bits.
const (
	leftRunningBit = 1 << 31 // MarkLeftRunning, which does not fit into the byte of the other marks
	marksShift     = 32
	epochShift     = 40
	MaxEpoch       = 1<<(64-epochShift) - 1
)

func (s *Step) encodeWaiting(e *record.Encoder) {
	marks := s.Marks
	if s.DelayDue != 0 {
		marks |= markDelay
	}
	n := uint64(s.Waiting) | uint64(uint8(marks))<<marksShift | uint64(s.Epoch)<<epochShift
	if s.Marked(MarkLeftRunning) {
		n |= leftRunningBit
	}
	e.Uint(n)
	if s.DelayDue != 0 {
		e.Int(s.DelayDue)
	}
}

func (s *Step) decodeWaiting(d *record.Decoder) {
	n := d.Uint()
	marks := StepMarks(uint8(n >> marksShift))
	if n&leftRunningBit != 0 {
		n, marks = n&^leftRunningBit, marks|MarkLeftRunning
	}
	s.Waiting, s.Marks, s.Epoch = uint32(n), marks&^markDelay, uint32(n>>epochShift)
	if marks&markDelay != 0 {
		s.DelayDue = d.Int()
	}
}

func (s *Step) Marked(m StepMarks) bool { return s.Marks&m != 0 }

// Compensated reports whether the step's effects were compensated and it has not run since.
func (s *Step) Compensated() bool { return s.Marked(MarkCompensated) }

// Decided reports whether the step's conditions were evaluated, and whether they held.
func (s *Step) Decided() (taken, decided bool) {
	return s.Marked(MarkTaken), s.Marked(MarkTaken | MarkNotTaken)
}

// History reads what dag.Graph.Rerun needs to know about a job, whose graph is g.
func (j *Job) History(r Reader, g *dag.Graph) []dag.StepHistory {
	src := Source{InlineValues: j.InlineValues, R: r, ID: j.ID, Graph: g}
	var u *Compensation
	if g.Undoable() {
		u = ReadCompensation(r, j.ID)
	}
	history := make([]dag.StepHistory, len(j.Steps))
	for i := range history {
		s, step, h := &j.Steps[i], g.Step(dag.StepID(i)), &history[i]
		h.Succeeded = j.succeeded(src, uint32(i))
		h.Began = h.Succeeded || j.Began(src, uint32(i))
		h.Compensated = s.Compensated() || u.compensatedUnmarked(j, uint32(i))
		h.NotTaken = s.Marked(MarkNotTaken)
		if h.Succeeded && step.Kind == dag.StepSome && !step.Options.LetRun {
			h.Winners = Winners(src, j.Ref(uint32(i)))
		}
	}
	return history
}

// succeeded reports whether a step has its result. UNDONE may follow SUCCESS or CANCELED.
func (j *Job) succeeded(src Source, i uint32) bool {
	state, step := j.Steps[i].State, src.Graph.Step(dag.StepID(i))
	switch {
	case state != record.TaskUndone:
		return state == record.TaskSuccess
	case step.Single():
		return j.ResultOf(src.R, j.Ref(i)) != nil
	}
	g := src.group(i)
	missing := g.Dead
	if step.Options.RunAll { // it tolerates no dead items
		missing = g.Discarded
	}
	return g.Ok >= step.Options.EnoughOf(g.Total) || g.Ok+missing == g.Total
}

// Began reports whether a step was started since it last started clean.
func (j *Job) Began(src Source, i uint32) bool {
	s := &j.Steps[i]
	if s.Marked(MarkBegan) || s.Fence != (record.Fence{}) {
		return true
	}
	switch step := src.Graph.Step(dag.StepID(i)); {
	case !step.Single():
		return src.R.Get(record.KeyGroup(j.ID, i)) != nil
	case step.Child(): // it may have begun before there were marks
		return src.R.Get(record.KeyChild(j.Ref(i))) != nil || src.R.Get(record.KeyChild(record.TaskRef{Job: j.ID, Step: i, Shard: 1})) != nil
	}
	return false
}

// Winners reads which values a race took from the end of its result, {"values":[...],"of":[...]}.
func Winners(src Source, race record.TaskRef) (positions []int) {
	const member = `"of":`
	doc := src.Value(DecodeResult(src.ResultOf(src.R, race)).Value)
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
