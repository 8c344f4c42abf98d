package submit

import (
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// answerDuplicate answers a submission whose job ID or idempotency key is already known: with the
// existing job if it repeats the earlier submission, and otherwise with CONFLICT. It returns false
// if both are new.
func answerDuplicate(t *txn.Tx, id record.JobID, hash record.GraphHash, c *fsmpb.SubmitJob) (txn.Answer, bool) {
	var j *job.Job
	if !t.Env.RecentIDs.IsNew(id) {
		j = t.Job(id)
	}
	if j == nil {
		return answerDuplicateKey(t, hash, c)
	}
	if t.Since(meta.VersionRepeats) {
		return answerDuplicateID(t, j, hash, c), true
	}
	same := j.Graph == hash && j.Namespace == c.Namespace
	// The stored input cannot be compared if ChangeInput or a later debounced submission may have
	// replaced it.
	changed := j.InputChanged || j.Opts.Unique.GetMode() == fsmpb.Unique_DEBOUNCE
	if !same || (!changed && !j.InputOf(t, j.ID).Matches(c.Input)) {
		return txn.Reject(refusal.CodeConflict, "job %s exists with this id and another graph or input: choose a new one", j.ID), true
	}
	return txn.Answer{Job: j.ID, Existing: true, State: j.State}, true
}

// answerDuplicateID answers a submission that has the ID of j.
func answerDuplicateID(t *txn.Tx, j *job.Job, hash record.GraphHash, c *fsmpb.SubmitJob) txn.Answer {
	isOtherWorkflow := func() bool { return j.Graph != hash && j.Plan.Graph.Name != workflowOf(t, hash, c) }
	if j.Namespace != c.Namespace || isOtherWorkflow() || !wasSubmittedWith(t, j, c.Input) {
		r := refusal.New(refusal.CodeConflict,
			"job %s already exists with another workflow or input; use a new ID only if this is different work", j.ID)
		r.Job = j.ID.String()
		return txn.Answer{Refusal: r.WithSubcode(subcode.IDReused)}
	}
	return txn.Answer{Job: j.ID, Existing: true, State: j.State}
}

// wasSubmittedWith reports whether input equals the input that a job was first submitted with. It
// returns true if that input is no longer known.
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

// answerDuplicateKey is the part of answerDuplicate that handles idempotency keys.
func answerDuplicateKey(t *txn.Tx, graph record.GraphHash, c *fsmpb.SubmitJob) (txn.Answer, bool) {
	if c.Key == "" {
		return txn.Answer{}, false
	}
	k := readKey(t, KeyHash(c.Namespace, c.Key))
	if k == nil {
		return txn.Answer{}, false
	}
	if t.Since(meta.VersionRepeats) {
		if !repeatsKey(t, k, graph, c) {
			r := refusal.New(refusal.CodeConflict,
				"the idempotency key %q was used within 24 hours for job %s, with another workflow or input; use a new key only if this is different work",
				c.Key, k.Job)
			r.Job = k.Job.String()
			return txn.Answer{Refusal: r.WithSubcode(subcode.KeyReused)}, true
		}
	} else if k.Sum != submissionSum(graph, c.Input) {
		return txn.Reject(refusal.CodeConflict,
			"the idempotency key %q was used within 24 hours for job %s, with another graph or input: choose a new one", c.Key, k.Job), true
	}
	if jobIDReused(t, k) {
		return txn.Reject(refusal.CodeConflict,
			"the idempotency key %q was used within 24 hours for job %s, which was purged; another job has its ID now", c.Key, k.Job), true
	}
	return AnswerExisting(t, k.Job), true
}

// repeatsKey reports whether a submission repeats the one that stored an idempotency key. A key
// from before VersionRepeats has a sum over the graph's hash, so the sum is also tried with the
// graph of the key's job, unless that job was purged.
func repeatsKey(t *txn.Tx, k *IdempotencyKey, hash record.GraphHash, c *fsmpb.SubmitJob) bool {
	name := workflowOf(t, hash, c)
	if k.Sum == workflow.WorkflowSum(name, c.Input) || k.Sum == submissionSum(hash, c.Input) {
		return true
	}
	j := t.Job(k.Job)
	if j == nil || j.Plan.Graph.Name != name {
		return false
	}
	if retaken := k.Sum == [16]byte{}; retaken {
		return wasSubmittedWith(t, j, c.Input)
	}
	return k.Sum == submissionSum(j.Graph, c.Input)
}

// AnswerExisting answers a submission with an existing job. If that job has been purged, the answer
// has no state.
func AnswerExisting(t *txn.Tx, id record.JobID) txn.Answer {
	a := txn.Answer{Job: id, Existing: true}
	if j := t.Job(id); j != nil {
		a.State = j.State
	}
	return a
}

// workflowOf returns the name of a submission's workflow, or "" if its graph is invalid.
func workflowOf(t *txn.Tx, hash record.GraphHash, c *fsmpb.SubmitJob) string {
	g, err := t.Graph(hash, c.Graph)
	if err != nil {
		return ""
	}
	return g.Name
}
