package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// From VersionRepeats on, a submission repeats an earlier one with the same ID or key if workflow
// name and input are equal. The rest of the graph may differ, because a deploy changes timeouts,
// retry policies and steps between a submission and its repetition.

// workflowSum identifies a submission by its workflow's name and its input.
func workflowSum(workflow string, input *fsmpb.Value) [16]byte {
	e := record.NewEncoder(80 + len(workflow) + len(input.GetInline()))
	e.Raw(make([]byte, len(record.GraphHash{}))) // no graph has this hash, so old sums differ
	e.Str(workflow)
	return sumWithInput(e, input)
}

// workflowOf returns the name of a submission's workflow, or "" if its graph is invalid.
func (t *Tx) workflowOf(hash record.GraphHash, c *fsmpb.SubmitJob) string {
	g, err := t.Graph(hash, c.Graph)
	if err != nil {
		return ""
	}
	return g.Name
}

// repeatsJob answers a submission that has the ID of j.
func (t *Tx) repeatsJob(j *Job, hash record.GraphHash, c *fsmpb.SubmitJob) Answer {
	if j.Namespace != c.Namespace || j.Graph != hash && j.Plan.Graph.Name != t.workflowOf(hash, c) || !t.wasSubmittedWith(j, c.Input) {
		return No(CodeConflict, "job %s already exists with another workflow or input; use a new ID only if this is different work", j.ID)
	}
	return Answer{Job: j.ID, Existing: true, State: j.State}
}

// wasSubmittedWith compares an input with the first input of a job. Where that is no longer known,
// the ID alone decides.
func (t *Tx) wasSubmittedWith(j *Job, input *fsmpb.Value) bool {
	if j.alters || j.Opts.Unique.GetMode() == fsmpb.Unique_DEBOUNCE {
		return true
	}
	if j.Plan.Graph.Again != nil {
		if run := TurnOf(t, j.ID); run.Number > 0 {
			return run.firstInput == [16]byte{} || run.firstInput == workflowSum("", input)
		}
	}
	return j.InputOf(t, j.ID).isThat(input)
}

// inputSum is what a job keeps of its first input when it continues as new.
func (t *Tx) inputSum(j *Job) [16]byte {
	v := j.InputOf(t, j.ID)
	if v.Blob != nil {
		return workflowSum("", &fsmpb.Value{Blob: &fsmpb.Blob{Size: v.Blob.size, Sha256: v.Blob.sum[:]}})
	}
	return workflowSum("", &fsmpb.Value{Inline: v.Inline})
}

// repeatsKey reports whether a submission repeats the one that stored an idempotency key. Keys from
// before VersionRepeats have a sum over the whole graph, which the job still knows unless it was purged.
func (t *Tx) repeatsKey(k *userKey, hash record.GraphHash, c *fsmpb.SubmitJob) bool {
	workflow := t.workflowOf(hash, c)
	if k.sum == workflowSum(workflow, c.Input) || k.sum == submissionSum(hash, c.Input) {
		return true
	}
	j := t.Job(k.job)
	return j != nil && j.Plan.Graph.Name == workflow && k.sum == submissionSum(j.Graph, c.Input)
}
