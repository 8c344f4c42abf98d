package submit

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// workflowOf returns the name of a submission's workflow, or "" if its graph is invalid.
func workflowOf(t *txn.Tx, hash record.GraphHash, c *fsmpb.SubmitJob) string {
	g, err := t.Graph(hash, c.Graph)
	if err != nil {
		return ""
	}
	return g.Name
}

// answerDuplicateID answers a submission that has the ID of j.
func answerDuplicateID(t *txn.Tx, j *job.Job, hash record.GraphHash, c *fsmpb.SubmitJob) txn.Answer {
	if j.Namespace != c.Namespace || j.Graph != hash && j.Plan.Graph.Name != workflowOf(t, hash, c) || !wasSubmittedWith(t, j, c.Input) {
		return txn.Reject(refusal.CodeConflict, "job %s already exists with another workflow or input; use a new ID only if this is different work", j.ID)
	}
	return txn.Answer{Job: j.ID, Existing: true, State: j.State}
}

// wasSubmittedWith compares an input with the first input of a job. Where that is no longer known,
// the ID alone decides.
func wasSubmittedWith(t *txn.Tx, j *job.Job, input *fsmpb.Value) bool {
	if j.InputChanged || j.Opts.Unique.GetMode() == fsmpb.Unique_DEBOUNCE {
		return true
	}
	if j.Plan.Graph.Again != nil {
		if run := job.ReadRunInfo(t, j.ID); run.Number > 0 {
			return run.FirstInput == [16]byte{} || run.FirstInput == workflow.WorkflowSum("", input)
		}
	}
	return j.InputOf(t, j.ID).Matches(input)
}

// repeatsKey reports whether a submission repeats the one that stored an idempotency key. Keys from
// before VersionRepeats have a sum over the whole graph, which the job still knows unless it was purged.
func repeatsKey(t *txn.Tx, k *IdempotencyKey, hash record.GraphHash, c *fsmpb.SubmitJob) bool {
	name := workflowOf(t, hash, c)
	if k.Sum == workflow.WorkflowSum(name, c.Input) || k.Sum == submissionSum(hash, c.Input) {
		return true
	}
	j := t.Job(k.Job)
	return j != nil && j.Plan.Graph.Name == name && k.Sum == submissionSum(j.Graph, c.Input)
}
