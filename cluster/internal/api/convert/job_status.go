package convert

import (
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// JobStatus converts a job and its steps.
func JobStatus(j *fsm.JobView) *apiv1.JobStatus {
	out := &apiv1.JobStatus{
		Id: j.ID.String(), Namespace: j.Namespace, Workflow: j.Workflow, State: j.State.String(), Key: j.Key,
		CreatedMs: j.CreatedMS, FinishedMs: j.FinishedMS, Error: taskError(j.Error), CancelReason: wording.Reason(j.CancelReason),
		Schedule: j.Schedule, TickMs: j.TickMS, TickZone: j.TickZone, Headers: j.Headers, StartsMs: j.StartsMS,
	}
	out.Unique = uniqueStatus(j.Unique)
	if !j.Batch.IsZero() {
		out.Batch = j.Batch.String()
	}
	out.Undo, out.Pause = undoStatus(j), pauseStatus(j.Halt)
	out.Runs, out.RunSinceMs = j.Run, j.RunSinceMS
	out.BufferedSignals = j.Signals
	out.BufferedSignalNames = j.SignalNames
	if !j.Next.IsZero() {
		out.NextJob = j.Next.String()
	}
	out.Version, out.Attributes = j.Version, j.Attributes
	if !j.ForkOf.IsZero() {
		out.ForkOf, out.ForkStep = j.ForkOf.String(), j.ForkStep
		out.InputWrapped = j.InputWrapped
	}
	for _, fork := range j.Forks {
		out.Forks = append(out.Forks, fork.String())
	}
	if !j.ReplacedBy.IsZero() {
		out.ReplacedBy = j.ReplacedBy.String()
	}
	if !j.PartOf.IsZero() {
		out.PartOf, out.PartStep, out.PartItem = j.PartOf.String(), j.PartStep, j.PartItem
	}
	if !j.UndoOf.IsZero() {
		out.UndoOf = j.UndoOf.String()
	}
	for i := range j.Steps {
		out.Steps = append(out.Steps, stepStatus(&j.Steps[i]))
	}
	return out
}

func stepStatus(s *fsm.StepView) *apiv1.StepStatus {
	out := &apiv1.StepStatus{
		Name: s.Name, Kind: s.Kind, Task: s.Task, State: s.State.String(), Attempts: s.Attempts, Crashes: s.Crashes,
		Total: s.Total, Succeeded: s.Succeeded, Dead: s.Dead, Discarded: s.Discarded, Started: s.Started,
		Retrying: s.Retrying, Pending: s.Pending,
		Worker: s.Worker, DueMs: s.DueMS, Error: taskError(s.Error), After: s.After,
		MaxParallel: s.MaxParallel, Tolerate: s.Tolerate, Function: s.Function, Wait: s.Wait,
	}
	if s.Session != 0 {
		out.Session, out.Fence = s.Session, fenceTo(s.Fence)
	}
	return out
}

func undoStatus(j *fsm.JobView) *apiv1.UndoStatus {
	u := j.Undo
	if u == nil {
		return nil
	}
	out := &apiv1.UndoStatus{
		State: u.State.String(), Reason: wording.Text(u.Why),
		FinallyOnly: j.UndoScope.FinallyOnly, KeepsEarlierRuns: j.UndoScope.EarlierRuns,
	}
	if !u.By.IsZero() {
		out.Id = u.By.String()
	}
	return out
}

// TaskStatus converts a task.
func TaskStatus(t *fsm.TaskView) *apiv1.TaskStatus {
	out := &apiv1.TaskStatus{
		Step: t.Step, Shard: t.Shard, State: t.State.String(), Attempts: t.Attempts, Crashes: t.Crashes,
		Session: t.Session, Worker: t.Worker, DueMs: t.DueMS, Error: taskError(t.Error),
		SavedBytes: t.Saved,
	}
	if t.State == fsm.TaskStarted {
		out.Fence = fenceTo(t.Fence)
	}
	return out
}

func taskError(e *fsm.TaskError) *apiv1.TaskError {
	if e == nil {
		return nil
	}
	return &apiv1.TaskError{
		Type: e.Err.GetType(), Message: wording.Failure(e.Err), Stack: e.Err.GetStack(), Step: e.Step, Shard: e.Shard,
		Details: e.Err.GetDetails(), Cause: e.Err.GetCause(),
	}
}

func pauseStatus(h *fsm.HaltView) *apiv1.PauseStatus {
	if h == nil {
		return nil
	}
	return &apiv1.PauseStatus{SinceMs: h.SinceMS, Reason: h.Reason, At: h.At, Before: h.Before}
}

// AddActivity adds what a job is doing to its status. It prefers the active steps that have the
// given queue and task; "" matches any.
func AddActivity(to *apiv1.JobStatus, v *fsm.View, id fsm.JobID, queue, task string) error {
	a, err := v.Activity(id, queue, task)
	to.Queue, to.Partition = a.Queue, ValidUTF8(a.Partition)
	if err != nil || a.Activity == 0 {
		return err
	}
	to.Activity = &apiv1.Activity{
		State: a.Activity.String(), Detail: ValidUTF8(a.Detail), Step: a.Step, Task: a.Task, Queue: a.Queue,
		Partition: to.GetPartition(),
		Attempt:   a.Attempt, MaxAttempts: a.MaxAttempts, SinceMs: a.SinceMS, UntilMs: a.UntilMS,
		Signal: a.Signal, Worker: a.Worker, LastError: ValidUTF8(a.LastError),
	}
	if a.Limit != nil {
		to.Activity.Limit = Limit(a.Limit)
	}
	if !a.Job.IsZero() {
		to.Activity.Job = a.Job.String()
	}
	return nil
}

// Attempt converts one attempt of a task.
func Attempt(a *fsm.AttemptView) *apiv1.Attempt {
	state := a.Why.String()
	if a.Why == 0 {
		state = fsm.TaskStarted.String()
	}
	var warning string
	if a.Compensated {
		warning = "compensated before the job was retried"
	}
	return &apiv1.Attempt{
		Step: a.Step, Shard: a.Ref.Shard, Number: a.Number, Round: a.Round, Run: a.Run, State: state, Worker: a.Worker, Session: a.Session,
		FenceIndex: a.Fence.Index, FencePos: a.Fence.Pos, BeganMs: a.BeganMS, EndedMs: a.EndedMS,
		ErrorType: a.Error.GetType(), ErrorMessage: wording.Failure(a.Error), ErrorStack: a.Error.GetStack(),
		Warning: warning,
	}
}

// Reason converts one reason of an explanation.
func Reason(r *fsm.Reason) *apiv1.Reason {
	out := &apiv1.Reason{
		Code: string(r.Why), Text: r.Text, UntilMs: r.UntilMS, SinceMs: r.SinceMS, Queue: r.Queue, Position: r.Position,
		Worker: r.Worker, Session: r.Session, Steps: r.Steps, Shard: r.Shard,
	}
	if !r.Job.IsZero() {
		out.Job = r.Job.String()
	}
	if r.Why == fsm.WhyRetry {
		out.Subcode = cmp.Or(r.Subcode, subcode.Other)
	}
	if r.Why == fsm.WhyRunning && r.Session != 0 {
		out.Fence = fenceTo(r.Fence)
	}
	return out
}

// Blockers converts a chain of explanations.
func Blockers(chain []fsm.Explanation) []*apiv1.Blocker {
	all := make([]*apiv1.Blocker, len(chain))
	for i, e := range chain {
		all[i] = &apiv1.Blocker{Id: e.Job.String(), Workflow: e.Workflow, JobState: e.JobState.String(), Step: e.Step, State: e.State.String()}
		for _, r := range e.Reasons {
			all[i].Reasons = append(all[i].Reasons, Reason(&r))
		}
	}
	return all
}

func RerunSteps(plan []fsm.RerunStep) []*apiv1.RerunStep {
	steps := make([]*apiv1.RerunStep, len(plan))
	for i, s := range plan {
		steps[i] = &apiv1.RerunStep{
			Name: s.Name, Action: rerunAction(s), Reason: s.Why,
			Items: s.Items, ItemsKept: s.ItemsKept, Steps: RerunSteps(s.Steps),
		}
		if !s.Child.IsZero() {
			steps[i].ChildJob = s.Child.String()
		}
	}
	return steps
}

func rerunAction(s fsm.RerunStep) string {
	switch {
	case s.Action == dag.RerunKeep:
		return "KEEP"
	case s.Action == dag.RerunOmit:
		return "SKIP"
	case s.Resumes:
		return "RESUME"
	}
	return "RUN"
}

// Batch converts the status of a batch.
func Batch(b *fsm.BatchView) *apiv1.Batch {
	out := &apiv1.Batch{
		Id: b.ID.String(), Namespace: b.Namespace, Name: b.Name, State: b.State.String(), Total: b.Total, Live: b.Live,
		Succeeded: b.Succeeded, Failed: b.Failed, Canceled: b.Canceled, CreatedMs: b.CreatedMS, ExpiresMs: b.ExpiresMS,
		FinishedMs: b.FinishedMS, CancelReason: b.CancelReason, CallbackError: wording.Text(b.CallbackError),
	}
	for _, made := range []struct {
		id fsm.JobID
		to *string
	}{{b.SuccessJob, &out.SuccessJob}, {b.CompleteJob, &out.CompleteJob}, {b.DeathJob, &out.DeathJob}} {
		if !made.id.IsZero() {
			*made.to = made.id.String()
		}
	}
	return out
}
