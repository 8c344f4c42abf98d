package uncertaineffect

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// evidence is what the records of a task that has run without success say about its effect.
type evidence struct {
	ref         record.TaskRef
	task        *job.Task    // nil for a settled or discarded item, whose record is deleted
	last        *job.Attempt // nil if the task has only snoozed
	interrupted bool         // in the job's current round, which every cluster version compensates
}

// evidenceOf returns the evidence of a step's tasks that have run, and have not succeeded.
func (in *Inference) evidenceOf(j *job.Job, step *dag.Step, i uint32) (all []evidence) {
	if step.Single() {
		return in.appendEvidence(nil, j, j.Ref(i), &j.Steps[i].Task)
	}
	if g := in.group(j.ID, i); g.Ok >= g.Next {
		return nil
	}
	seen := map[record.TaskRef]bool{}
	for _, part := range []byte{record.PartTask, record.PartAttempt} {
		prefix := record.BigEndian.AppendUint32(record.KeyData(j.ID, part), i)
		in.disk.Scan(prefix, record.PrefixEnd(prefix), func(key, value []byte) bool {
			ref := record.ParseTaskPart(key)
			if part == record.PartTask {
				all = in.appendEvidence(all, j, ref, job.DecodeTask(value))
			} else if !seen[ref] {
				all = in.appendEvidence(all, j, ref, nil)
			}
			seen[ref] = true
			return in.spend()
		})
	}
	return all
}

func (in *Inference) appendEvidence(all []evidence, j *job.Job, ref record.TaskRef, tk *job.Task) []evidence {
	if tk != nil && tk.Fence == (record.Fence{}) {
		return all
	}
	if result := j.ResultOf(in.disk, ref); result != nil && !job.DecodeResult(result).Dead {
		return all
	}
	e := evidence{ref: ref, task: tk}
	in.disk.Scan(record.KeyAttempts(ref), record.KeyAttempt(ref, job.StepErrorNumber), func(_, value []byte) bool {
		e.last = job.DecodeAttempt(bytes.Clone(value))
		e.interrupted = e.interrupted || e.last.InterruptedIn(j.Round)
		return true
	})
	if tk == nil && e.last == nil { // the key was that of the step's own error
		return all
	}
	return append(all, e)
}

// group returns the counters of a map, which are zero if it has not started.
func (in *Inference) group(id record.JobID, step uint32) *job.Group {
	if value := in.disk.Get(record.KeyGroup(id, step)); value != nil {
		return job.DecodeGroup(value)
	}
	return new(job.Group)
}

// judge returns the outcome of an ended task, or 0 if it was rejected. The history does not record
// whether an error was permanent, so sure is false if the task may have been rejected after all.
func (in *Inference) judge(j *job.Job, step *dag.Step, e evidence) (o Outcome, sure bool) {
	if e.interrupted || e.last == nil {
		return Unknown, true
	}
	snoozed := e.task != nil && e.task.Fence != e.last.Fence
	notRejected := snoozed || e.last.Number > 1 || e.last.Why.Interrupted() || !Rejects(e.last.Err)
	if e.stopped(j, step) {
		return Unknown, notRejected || (e.last.Round == j.Round && !in.endedAfterFailure(j, e.last))
	}
	retry := step.Options.WithDefaults().Retry.WithDefaults()
	mayBeExhausted := e.last.Why != job.EndDiscarded && (retry.MaxAttempts == 1 || retry.DeadlineMS > 0)
	if notRejected || mayBeExhausted {
		return Failed, notRejected
	}
	return 0, true
}

// stopped reports whether a task was ended from outside, rather than by its last attempt.
func (e evidence) stopped(j *job.Job, step *dag.Step) bool {
	passedOver := step.Single() && j.Steps[e.ref.Step].Marked(job.MarkPassedOver)
	if e.task == nil || e.last.Why == job.EndDiscarded || passedOver {
		return false
	}
	return e.task.State != record.TaskDead && e.task.State != record.TaskSuccess // the latter if it is settled
}

// endedAfterFailure reports whether an attempt ended no earlier than the one that failed its job.
// Its task can then be canceled although it was rejected: see workflow.CancelIfJobFailing.
func (in *Inference) endedAfterFailure(j *job.Job, a *job.Attempt) (after bool) {
	if !j.Failed {
		return false
	}
	prefix := record.KeyAttempts(j.FailedAt)
	in.disk.Scan(prefix, record.PrefixEnd(prefix), func(_, value []byte) bool {
		after = a.Ended >= job.DecodeAttempt(value).Ended
		return after
	})
	return after
}
