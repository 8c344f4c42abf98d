package manage

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// AdmitChange checks a new input for an unfinished job, or for its named step. A service that has seen the
// old input ignores the new one under the same key, so a step that was tried needs an answer. It returns the
// steps that get a new key. mayChange has the refusals of a step that no answer lifts.
func AdmitChange(
	a Records, j *job.Job, step string, given *fsmpb.Answers, mayChange func(i uint32) *refusal.Refusal,
) (repeated []uint32, questions Questions, r *refusal.Refusal) {
	reader := newEffectsReader(a)
	given = withoutEpochs(given)
	output := dag.Step{Input: j.Plan.Graph.Output}
	isRead := step != "" || output.Reads(dag.OpInput) || j.Plan.Graph.Again != nil
	for n, h := range a.History(j) {
		i := uint32(n)
		s := j.Plan.Steps[i].Step
		readsIt := s.Name == step || (step == "" && readsJobInput(a, j, i))
		if !readsIt {
			continue
		}
		if r := mayChange(i); r != nil {
			return nil, questions, r
		}
		if j.Steps[i].State.Ended() || (s.Child() && h.Began) { // a child has a copy of the old one
			continue
		}
		isRead = true
		for _, e := range reader.ofStep(j, i, h, scope{sameKeys: true}) {
			if e.Certain || e.isEarlier || e.job.ID != j.ID {
				continue
			}
			e.mayKeepKey = true
			e.Why = "it was tried with the old input, and " + e.Why
			questions.Ask([]Effect{e}, given)
			if !e.repeatsBy(given) || e.keepsKeyBy(given) {
				continue
			}
			if s.Function() {
				return nil, questions, refusal.New(refusal.CodeConflict,
					"a change cannot give step %s a new key: "+adviseRepair, e.Label)
			}
			repeated = append(repeated, i)
		}
	}
	if !isRead {
		return nil, questions, refusal.New(refusal.CodeConflict,
			"no remaining step of job %s reads its input, so nothing "+
				"was changed: change the input of one step with --step, or that of its child job", j.ID)
	}
	return repeated, questions, questions.Refusal("change", j)
}

// readsJobInput is readsInput for any reader. A step with an input of its own no longer reads the job's.
func readsJobInput(a Records, j *job.Job, i uint32) bool {
	s := j.Plan.Steps[i].Step
	switch {
	case j.InputChanged && a.Get(job.KeyInputOverride(j.ID, i)) != nil:
		return false
	case j.Opts.ForkTakes:
		return s.ReadsForkInput()
	}
	return s.Reads(dag.OpInput)
}

// giveNewKey makes a task that is not running do its work again.
func giveNewKey(t *txn.Tx, j *job.Job, i uint32) {
	s := &j.Steps[i]
	s.Epoch = min(s.Epoch+1, job.MaxEpoch)
	payload.DropCheckpoints(t, j.Ref(i), &s.Task)
	j.Touch(i)
}
