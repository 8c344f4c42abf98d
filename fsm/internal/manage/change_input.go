package manage

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// ChangeInput replaces the input of an unfinished job, or of one of its tasks that is not running.
// Later attempts get the new input, and finished steps keep their results. It implements
// sdk.Client.ChangeInput.
//
// Refusals: NOT_FOUND (the job, the step or a blob), TOO_LARGE, INVALID (the step is not a single
// task), CONFLICT (the job or step has ended, or mayChangeInput refuses for a step that reads the
// input).
//
// If repeated: it sets the same input again and returns the job's state.
func ChangeInput(t *txn.Tx, c *fsmpb.ChangeInput) txn.Answer {
	j, r := findJob(t, c.Job, meta.VersionManageJobs, "changing an input needs")
	switch {
	case r != nil:
		return txn.Answer{Refusal: r}
	case j.State.Ended():
		return txn.Answer{Refusal: refuseEnded(t, j)}
	}
	input, r := payload.CheckValue(t, c.Input, j.ID)
	var repeated []uint32
	if r == nil && t.Since(meta.VersionAnswers) {
		t.SpendSteps(j)
		repeated, _, r = AdmitChange(t, j, c.Step, c.Answers, func(i uint32) *refusal.Refusal {
			return mayChangeInput(t, j, i)
		})
	}
	switch {
	case r != nil:
	case c.Step != "":
		r = changeTaskInput(t, j, c.Step, input)
	default:
		r = changeJobInput(t, j, input)
	}
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	for _, i := range repeated {
		giveNewKey(t, j, i)
	}
	j.InputChanged, j.Dirty = true, true
	updateDerivedFromInput(t, j, c.Step)
	t.MarkChanged(j)
	return txn.Answer{Job: j.ID, State: j.State}
}

// refuseEnded says how a job that has ended can get another input.
func refuseEnded(t *txn.Tx, j *job.Job) *refusal.Refusal {
	advice := "use `fanfold job fork` to start a new job with another input"
	if j.State != record.JobSuccess && t.Since(meta.VersionRetryInput) {
		advice = "use `fanfold job retry --input` to retry it with another input"
	}
	return refusal.New(refusal.CodeConflict, "job %s has ended as %s: %s", j.ID, j.State, advice)
}

// changeTaskInput stores an input for one task that overrides the input expression in its graph.
func changeTaskInput(t *txn.Tx, j *job.Job, name string, input job.Value) *refusal.Refusal {
	i, r := findStep(j, name)
	if r != nil {
		return r
	}
	switch s := j.Plan.Steps[i].Step; {
	case s.Kind != dag.StepTask:
		return refusal.New(refusal.CodeInvalid,
			"step %s is a %s, and only a single task can have its own input: change the job's input instead", name, s.Kind)
	case input.Blob != nil:
		return refusal.New(refusal.CodeTooLarge, "a changed task input is limited to %d bytes: pass a reference to large values", job.MaxInline)
	case j.Steps[i].State.Ended():
		return refusal.New(refusal.CodeConflict,
			"step %s of job %s is %s: `fanfold job fork --from %s` runs it again in a new job", name, j.ID, j.Steps[i].State, name)
	}
	if r := mayChangeInput(t, j, i); r != nil {
		return r
	}
	t.Set(job.KeyInputOverride(j.ID, i), job.EncodeValue(input))
	return nil
}

// A fork would repeat the work that has succeeded, so the refusals advise these instead.
const (
	adviseItemAlone = "if an item fails without an effect, submit the corrected one as a job of its own"
	adviseRepair    = "cancel the job, and then correct it with `fanfold job retry --input`"
)

// mayChangeInput refuses to change the input of a step that still depends on its current one: the
// step is running, has begun to process it as a list, waits for a signal whose subject comes from
// it, or may have to be compensated with it.
func mayChangeInput(t *txn.Tx, j *job.Job, i uint32) *refusal.Refusal {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	begun := s.Attempts+s.Crashes > 0
	switch s.State {
	case record.TaskStarted:
		return refusal.New(refusal.CodeConflict,
			"step %s of job %s is running with its current input: `fanfold job pause` lets it finish and starts nothing else", sp.Step.Name, j.ID)
	case record.TaskSuccess:
		begun = true
	case record.TaskPending:
		if !groupIsNew(t, j, i) {
			return refusal.New(refusal.CodeConflict,
				"step %s of job %s is processing its list, which cannot change: "+adviseItemAlone, sp.Step.Name, j.ID)
		}
	case record.TaskWaiting:
		if sp.Opts.Subject != "" {
			return refusal.New(refusal.CodeConflict,
				"step %s of job %s is waiting for a signal whose subject comes from its input: "+adviseRepair,
				sp.Step.Name, j.ID)
		}
		if sp.Step.Kind == dag.StepJobs {
			return refusal.New(refusal.CodeConflict,
				"step %s of job %s is processing its list, which cannot change: "+adviseItemAlone, sp.Step.Name, j.ID)
		}
	}
	if t.Since(meta.VersionRerun) && !s.Compensated() {
		t.FlushGroups(j)
		began := j.Began(t.SourceFor(j, t), i)
		readsList := !sp.Plain() || sp.Step.Kind == dag.StepJobs
		tookItems := readsList && began && (s.State != record.TaskPending || emptyFoldRan(t, j, i))
		if tookItems && s.State != record.TaskSuccess {
			// The step has lost a race or is waiting to resume after a retry, and may still
			// continue with its list.
			return refusal.New(refusal.CodeConflict,
				"step %s of job %s has processed a part of its list, so the list cannot change: "+adviseItemAlone,
				sp.Step.Name, j.ID)
		}
		recorded := sp.Step.Function() && job.ReadJournal(t, j.Ref(i)).Count > 0 // a retry keeps the journal
		mayHaveActed := begun || recorded || (began && sp.Plain())
		if sp.Step.Compensable() && mayHaveActed {
			return refusal.New(refusal.CodeConflict,
				"step %s of job %s may have to be compensated with the input that it had: "+adviseRepair,
				sp.Step.Name, j.ID)
		}
	}
	if begun && sp.Step.Undo != nil {
		return refusal.New(refusal.CodeConflict,
			"step %s of job %s may have to be compensated with the input that it had: "+adviseRepair,
			sp.Step.Name, j.ID)
	}
	return nil
}

// emptyFoldRan reports whether the one task of a pending fold over an empty list has had an
// attempt. The group's counters do not show it.
func emptyFoldRan(t *txn.Tx, j *job.Job, i uint32) bool {
	if j.Plan.Steps[i].Step.Kind != dag.StepFold {
		return false
	}
	tk := t.Task(j, record.TaskRef{Job: j.ID, Step: i, Shard: dag.Node{Level: 1}.Shard()})
	return tk != nil && tk.Fence != (record.Fence{})
}

// changeJobInput replaces a job's input. Maps and folds over it that have not started an item count
// their lists again, and steps that wait for a date from it read the date again.
func changeJobInput(t *txn.Tx, j *job.Job, input job.Value) *refusal.Refusal {
	t.SpendSteps(j)
	var lists, dates []uint32
	for i := range j.Steps {
		i := uint32(i)
		if !readsInput(t, j, i) {
			continue
		}
		if r := mayChangeInput(t, j, i); r != nil {
			return r
		}
		switch {
		case j.Steps[i].State == record.TaskPending && !j.Plan.Steps[i].Plain():
			lists = append(lists, i)
		case j.Delayed(i) && j.Plan.Steps[i].Step.Until != nil && t.Get(j.DelayKey(i)) != nil:
			dates = append(dates, i)
		}
	}
	if t.Since(meta.VersionRerun) {
		if j.Opts.ForkTakes {
			var r *refusal.Refusal
			if input, r = forkInput(t, j, input); r != nil {
				return r
			}
		}
		payload.FreezeDecisions(t, j)
		j.InputChanged = true
	}
	for _, i := range lists {
		for _, d := range j.Plan.Graph.Dependents(dag.StepID(i)) {
			if workflow.IsStreamingFold(t, j, uint32(d)) && j.Steps[d].State == record.TaskPending {
				resetGroup(t, j, uint32(d))
			}
		}
		resetGroup(t, j, i)
	}
	payload.ReplaceInput(t, j, input)
	j.Memo = nil
	payload.CloseLists(t, j)
	for _, i := range dates {
		workflow.DropDelay(t, j, i)
		j.Steps[i].Due = 0
		if !j.State.Ended() && !workflow.Delay(t, j, i) {
			workflow.Activate(t, j, i)
		}
	}
	for _, i := range lists {
		if !j.State.Ended() {
			workflow.Activate(t, j, i)
		}
	}
	return nil
}

// readsInput reports whether a step depends on the job's input.
func readsInput(t *txn.Tx, j *job.Job, i uint32) bool {
	s := j.Plan.Steps[i].Step
	if j.Opts.ForkTakes && t.Since(meta.VersionRerun) {
		return s.ReadsForkInput()
	}
	return s.Reads(dag.OpInput)
}

// resetGroup deletes the group of a map or fold that has not started any task, and returns the step
// to BLOCKED.
func resetGroup(t *txn.Tx, j *job.Job, i uint32) {
	g := t.Group(j, i)
	if t.Since(meta.VersionRerun) {
		lease.CancelGroup(t, j, i, g, job.CauseNotNeeded) // a fold over an empty list has already queued a task
		clearGroup(t, j, i)
	} else {
		lease.DequeueGroup(t, j, i, g)
		lease.AddPending(t, j, &j.Plan.Steps[i], -int64(g.Waiting()))
		clearStep(t, j, i)
	}
	j.Steps[i].SetState(j.Ref(i), record.TaskBlocked)
	j.Touch(i)
}

// updateDerivedFromInput updates what tasks have derived from an input that has just changed:
// checkpoints and fairness keys. step names the task whose own input changed; "" stands for the
// job's input.
func updateDerivedFromInput(t *txn.Tx, j *job.Job, step string) {
	if !t.Since(meta.VersionQueueRules) || j.State.Ended() {
		return
	}
	deadlines := lease.QueueDeadlines(t, j)
	for n := range j.Steps {
		i, tk, sp := uint32(n), &j.Steps[n].Task, &j.Plan.Steps[n]
		usesJobInput := func() bool { return readsInput(t, j, i) && t.Get(job.KeyInputOverride(j.ID, i)) == nil }
		changed := sp.Step.Name == step || (step == "" && usesJobInput())
		if !changed || sp.Step.Kind != dag.StepTask || tk.State.Ended() {
			continue
		}
		ref := j.Ref(i)
		payload.DropCheckpoints(t, ref, tk)
		t.MarkTask(j, ref, tk)
		if tk.State == record.TaskPending && sp.Opts.PartitionBy != "" {
			lease.DequeueTask(t, j, ref, tk)
			tk.Part = 0
			lease.EnqueueTask(t, j, ref, tk)
		}
	}
	lease.RestoreQueueDeadlines(t, j, deadlines)
}

// DropTaskInputs deletes the input overrides of the tasks that would otherwise read the job's
// input.
func DropTaskInputs(t *txn.Tx, j *job.Job) {
	for i := uint32(0); j.InputChanged && int(i) < len(j.Steps); i++ {
		if key := job.KeyInputOverride(j.ID, i); readsInput(t, j, i) && t.Get(key) != nil {
			t.Del(key)
		}
	}
}

// MaxForkBytes limits the total size of the input and results that a forked job copies from the
// original, because each of its steps reads them.
const MaxForkBytes = 4 << 20

// forkInput returns the new stored input of a forked job. That document holds both the job's input
// and the results copied from the original job (dag.Graph.Fork); only the input is replaced.
func forkInput(t *txn.Tx, j *job.Job, input job.Value) (job.Value, *refusal.Refusal) {
	src := t.SourceFor(j, t)
	stored, err := job.ReadAll(src.Value(j.InputOf(t, j.ID)))
	if err != nil {
		return job.Value{}, refusal.New(refusal.CodeInvalid, "the input of job %s cannot be read: %v", j.ID, err)
	}
	var old struct{ Steps json.RawMessage }
	if json.Unmarshal(stored, &old) != nil || old.Steps == nil {
		return job.Value{}, refusal.New(refusal.CodeConflict, "job %s has lost the results that it took over: fork the original job again", j.ID)
	}
	if size := input.Size() + uint64(len(old.Steps)); size > MaxForkBytes {
		return job.Value{}, refusal.New(refusal.CodeTooLarge,
			"the input and the results that job %s took over would have %d bytes; the limit is %d MiB", j.ID, size, MaxForkBytes>>20)
	}
	given, err := job.ReadAll(src.Value(input))
	if err != nil {
		return job.Value{}, refusal.New(refusal.CodeInvalid, "the new input cannot be read: %v", err)
	}
	doc := fmt.Appendf(nil, `{"%s":%s,"%s":%s}`, dag.ForkInput, given, dag.ForkSteps, old.Steps)
	t.Spend(len(doc) / txn.WriteBytesPerCost)
	return payload.NewValue(t, j, doc, func() record.JobID {
		return job.DerivedID(t.Wall, "fork input", string(j.ID[:]), strconv.FormatUint(t.NextSeq(), 10))
	})
}
