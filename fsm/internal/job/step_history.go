package job

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// StepHistory records what has happened to a step, across retries. The step's state alone is not
// enough: SKIPPED can mean a branch that was not taken, the loser of a race, or a step that was
// never reached.
//
// It is zero before VersionRerun, and for a plain task in its first run. A zero history takes no
// space.
type StepHistory struct {
	Marks    StepMarks
	Epoch    uint32 // how often a retry has reset the step; part of its idempotency key
	DelayDue int64  // when its delay ends or ended, in elapsed time; 0: the delay has not started
}

// StepMarks is a set of facts about a step. The bits are on disk: append only.
type StepMarks uint16

const (
	MarkBegan         StepMarks = 1 << iota // it has started, and has no lease or group to show that
	MarkTaken                               // its conditions held
	MarkNotTaken                            // one of its conditions did not hold
	MarkCompensated                         // its effects were compensated, and it has not run since
	MarkLosersHandled                       // on a race and its losers: passed to compensation
	MarkMissedItems                         // on a streaming fold: its map continued without it
	markDelay                               // only in the encoding: DelayDue follows
	MarkPassedOver                          // it failed, and a race continued without it
	MarkLeftRunning                         // see dag.Graph.LeftRunning

	// These two describe the leases of a single task since it was last compensated, from
	// meta.VersionRetryInput on. The attempt history cannot: it omits snoozes, and does not say
	// which errors were permanent.
	MarkRejected     // the latest lease ended in a rejection (package uncertaineffect)
	MarkMayHaveActed // an earlier lease ended in another way
)

// The history shares a varint with Step.Waiting, which has the low 20 bits.
const (
	otherTypesBit    = 1 << 22
	lacksDefaultsBit = 1 << 21
	v12RulesBit      = 1 << 20
	outcomeMarks     = MarkRejected | MarkMayHaveActed
	outcomeShift     = 19      // moves outcomeMarks to bits 28 and 29
	placeBit         = 1 << 30 // Step.Place follows
	leftRunningBit   = 1 << 31 // encodes MarkLeftRunning, which does not fit in the byte of marks
	marksShift       = 32
	epochShift       = 40
	MaxEpoch         = 1<<(64-epochShift) - 1
)

func (s *Step) encodeWaiting(e *record.Encoder) {
	marks := s.Marks
	if s.DelayDue != 0 {
		marks |= markDelay
	}
	n := uint64(s.Waiting) | uint64(uint8(marks))<<marksShift | uint64(s.Epoch)<<epochShift
	n |= uint64(marks&outcomeMarks) << outcomeShift
	if s.Marked(MarkLeftRunning) {
		n |= leftRunningBit
	}
	if s.V12Rules {
		n |= v12RulesBit
	}
	if s.LacksDefaults {
		n |= lacksDefaultsBit
	}
	if s.OtherTypes {
		n |= otherTypesBit
	}
	if s.Place.Exists() {
		e.Uint(n | placeBit)
		s.Place.encode(e)
	} else {
		e.Uint(n)
	}
	if s.DelayDue != 0 {
		e.Int(s.DelayDue)
	}
}

func (s *Step) decodeWaiting(d *record.Decoder) {
	n := d.Uint()
	if n&placeBit != 0 {
		n &^= placeBit
		s.Place = decodePlace(d)
	}
	s.V12Rules = n&v12RulesBit != 0
	s.LacksDefaults = n&lacksDefaultsBit != 0
	s.OtherTypes = n&otherTypesBit != 0
	n &^= v12RulesBit | lacksDefaultsBit | otherTypesBit
	marks := StepMarks(uint8(n >> marksShift))
	marks |= StepMarks(n>>outcomeShift) & outcomeMarks
	n &^= uint64(outcomeMarks) << outcomeShift
	if n&leftRunningBit != 0 {
		n, marks = n&^leftRunningBit, marks|MarkLeftRunning
	}
	s.Waiting, s.Marks, s.Epoch = uint32(n), marks&^markDelay, uint32(n>>epochShift)
	if marks&markDelay != 0 {
		s.DelayDue = d.Int()
	}
}

// Marked reports whether the step has any of the marks in m.
func (s *Step) Marked(m StepMarks) bool { return s.Marks&m != 0 }

// Compensated reports whether the step's effects were compensated and it has not run since.
func (s *Step) Compensated() bool { return s.Marked(MarkCompensated) }

// ForgetLease is called before the Fence of the step's single task is replaced or cleared.
func (s *Step) ForgetLease() {
	if s.Fence != (record.Fence{}) && !s.Marked(MarkRejected) {
		s.Marks |= MarkMayHaveActed
	}
	s.Marks &^= MarkRejected
}

// OnlyRejected reports whether every lease of the step's single task has ended in a rejection.
func (s *Step) OnlyRejected() bool { return s.Marks&outcomeMarks == MarkRejected }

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

// succeeded reports whether step i produced its result. The state UNDONE does not tell, because it
// can follow either SUCCESS or CANCELED.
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
	if step.Options.RunAll { // with RunAll, only discarded items may be missing
		missing = g.Discarded
	}
	return g.Ok >= step.Options.EnoughOf(g.Total) || g.Ok+missing == g.Total
}

// Began reports whether step i has started since it was last reset.
func (j *Job) Began(src Source, i uint32) bool {
	s := &j.Steps[i]
	if s.Marked(MarkBegan) || s.Fence != (record.Fence{}) {
		return true
	}
	switch step := src.Graph.Step(dag.StepID(i)); {
	case !step.Single():
		return src.R.Get(record.KeyGroup(j.ID, i)) != nil
	case step.Child(): // it may have started before VersionRerun, without a mark
		return src.R.Get(record.KeyChild(j.Ref(i))) != nil || src.R.Get(record.KeyChild(record.TaskRef{Job: j.ID, Step: i, Shard: 1})) != nil
	}
	return false
}

// Winners returns the positions of the values that won a race. It reads them from the end of the
// race's result, which has the form {"values":[...],"of":[...]}.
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
