package kernel

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A job may start itself anew when its steps are done. The naive way, a job that submits the next one, loses the signals that come between the
// two, and whoever knows its id. So it stays the same job: with another input, and without anything of before but signals and links.

// againMS is the minimum interval between the starts of two runs, unless the first consumed a signal.
// It keeps a loop that waits for nothing from filling the log; senders pace a loop over signals.
const againMS = 100

// Turn is how often a job has started itself anew.
type Turn struct {
	Number  uint64 // from 1; the first has no record
	SinceMS int64  // elapsed time
	round   uint32 // Job.Round at its beginning

	firstInput [16]byte // inputSum of the first run; zero if that ended before VersionRepeats
}

func (r *Turn) encode() []byte {
	e := record.NewEncoder(24)
	e.Uint(r.Number)
	e.Int(r.SinceMS)
	e.Uint(uint64(r.round))
	if r.firstInput != [16]byte{} {
		e.Raw(r.firstInput[:])
	}
	return e
}

// TurnOf reads it; zero: it is the first.
func TurnOf(r reader, id record.JobID) (run Turn) {
	if b := r.Get(record.KeyData(id, record.PartRun)); b != nil {
		d := record.NewDecoder("run", b)
		run = Turn{Number: d.Uint(), SinceMS: d.Int(), round: d.U32()}
		if len(d.B) > 0 {
			copy(run.firstInput[:], d.Raw(len(run.firstInput)))
		}
		d.End()
	}
	return run
}

// succeed ends a job whose steps are all done. One that may continue as new does so by a timer,
// because the callers may still be looking at the steps of this run.
func (t *Tx) succeed(j *Job) {
	switch {
	case j.Plan.Graph.Again == nil:
		t.End(j, record.JobSuccess)
	case t.Since(VersionPromptAgain):
		t.SetPromptTimer(record.DutyBegin, record.TaskRef{Job: j.ID})
	default:
		t.goOnLater(j)
	}
}

// turn starts such a job anew, or ends it.
func (t *Tx) turn(j *Job) {
	input, yes, err := t.next(j)
	switch {
	case err != nil:
		t.fail(j, j.Ref(uint32(len(j.Steps)-1)), &fsmpb.Error{Type: "fanfold.BadAgain", Message: t.StoredText("the job cannot continue as new: ", "the job cannot start itself anew: ") + err.Error()})
	case yes && j.Plan.Graph.Races() && t.Since(VersionNestedSagas) && awaitsCompensation(t, j.ID):
		// The next run would delete the record of what is still to be compensated.
		t.fail(j, j.Ref(uint32(len(j.Steps)-1)), &fsmpb.Error{Type: "fanfold.CompensationStuck",
			Message: "the job cannot continue as new, because the compensation of a losing branch is stuck: " + UndoingOf(t, j.ID).Why})
	case yes:
		t.startAnew(j, input)
	default:
		t.End(j, record.JobSuccess)
	}
}

// next decides whether a job starts itself anew, and with what.
func (t *Tx) next(j *Job) (input Value, yes bool, err error) {
	a := j.Plan.Graph.Again
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	t.flushGroups(j)
	for i := range a.When {
		t.Spend(KeyCost)
		if a.When[i].Of.Lacks(skipped) {
			return input, false, nil
		}
		if yes, err := a.When[i].Holds(j.source(t.M, t)); err != nil || !yes {
			return input, false, err
		}
	}
	if a.Input.Lacks(skipped) {
		return input, false, nil
	}
	w := &limited{max: BlobMax}
	if err := dag.Render(w, &a.Input, j.source(t.M, t)); err != nil {
		if w.over {
			err = fmt.Errorf("its next input has more than %d MiB", BlobMax>>20)
		}
		return input, false, err
	}
	t.Spend(len(w.buf) / ReadPerCost)
	if len(w.buf) <= InlineMax {
		return Value{Inline: w.buf}, true, nil
	}
	p, r := t.upload(DerivedID(t.Wall, "again", string(j.ID[:]), fmt.Sprint(j.Round)), w.buf)
	if r == nil {
		input, r = t.CheckValue(p, j.ID)
	}
	if r != nil {
		return input, false, r
	}
	return input, true, nil
}

// startAnew replaces a finished run by the next one.
func (t *Tx) startAnew(j *Job, input Value) {
	run := TurnOf(t, j.ID)
	if run.Number == 0 && t.Since(VersionRepeats) {
		run.firstInput = t.inputSum(j)
	}
	t.SpendJob(j)
	t.M.Did.Steps += len(j.Steps)
	t.TallyOut(j)
	consumed := t.Since(VersionPromptAgain) && t.M.features.RunEnded(t, j)
	byRange := t.leaveRun(j)
	if j.limitMS > 0 {
		t.ClearTimer(j.limitMS, record.DutyJobLimit, record.TaskRef{Job: j.ID})
		j.limitMS = 0
	}
	if t.Since(VersionPromptAgain) {
		t.clearStartBy(j) // it is for the first run only
	}
	j.Round++
	last := run.SinceMS
	if run.Number == 0 {
		last = j.CreatedMS
	}
	switch j.ByWall = false; {
	case !consumed:
		j.NotBefore = max(last+againMS, t.Now+1)
	case byRange: // what a range tombstone covers can still be read in this entry
		j.NotBefore = t.Now + 1
	default:
		j.NotBefore = t.Now
	}
	run = Turn{Number: run.Number + 1, SinceMS: j.NotBefore, round: j.Round, firstInput: run.firstInput}
	t.Set(record.KeyData(j.ID, record.PartRun), run.encode())

	t.Claim(input, j)
	t.SetInput(j, input)
	j.Bytes = input.Size()
	t.TallyIn(j)

	j.Left = uint32(len(j.Steps))
	for i := range j.Steps {
		s := &j.Steps[i]
		*s = Step{Waiting: uint32(len(j.Plan.Graph.Dependencies(dag.StepID(i))))}
		s.set(j.Ref(uint32(i)), record.TaskBlocked)
		j.touch(uint32(i))
	}
	t.LimitTime(j)
	t.Saw(j)
	t.Start(j)
}

// leaveRun deletes the data of a run, and reports whether that took range tombstones. Buffered
// signals and links stay.
func (t *Tx) leaveRun(j *Job) (byRange bool) {
	if j.Blobs > 0 {
		t.Scan(record.KeyData(j.ID, record.PartBlob), func(k, _ []byte) bool {
			t.DropBlob(record.BlobID(k[18:34]))
			return true
		})
	}
	if t.small(j) {
		for i := range j.Steps {
			t.dropResult(j, j.Ref(uint32(i)))
			t.dropAttempts(j.Ref(uint32(i)), &j.Steps[i].Task)
		}
		t.DropInput(j)
	} else if byRange = !t.Since(VersionPromptAgain) || !t.dropRunKeys(j); byRange {
		for _, part := range record.PartsOfRun {
			t.DropPrefix(record.KeyData(j.ID, part))
		}
		t.dropData(j.ID, false)
	}
	for i := range j.Steps {
		t.M.lists.Delete(j.Ref(uint32(i)))
	}
	j.carried, j.groups, j.known = carried{}, nil, nil
	j.Blobs, j.Logged, j.Dirty = 0, false, true
	j.Failed, j.FailedAt = false, record.TaskRef{}
	return byRange
}

// anew reports whether a job runs for the first time, or for the first time since it started itself anew: delays are for these alone.
func (t *Tx) anew(j *Job) bool {
	return j.Round == 0 || j.Plan.Graph.Again != nil && TurnOf(t, j.ID).round == j.Round
}
