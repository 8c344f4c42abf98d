package view

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// RetryPlanWithInput is RepairPlan for a corrected input of the job.
func (v View) RetryPlanWithInput(
	id record.JobID, input []byte,
) (plan []RerunStep, partial bool, warnings []string, err error) {
	return v.RepairPlan(id, job.Repair{Input: input})
}

// records reads the families of jobs for package manage.
type records struct {
	manage.StoredAncestry
	disk job.Committed
}

func (r records) Ascend(low, high []byte, limit int, f func(key, value []byte)) {
	r.disk.Ascend(low, high, limit, f)
}

func (v View) records() records { return records{v.Ancestry(), v.Disk} }

// RepairPlan is RetryPlan for a repair. Its warnings are additional to those of RetryEffects.
func (v View) RepairPlan(
	id record.JobID, repair job.Repair,
) (plan []RerunStep, partial bool, warnings []string, err error) {
	defer record.Catch(&err)
	family := v.records()
	j := family.Job(id)
	if j == nil {
		return nil, false, nil, txn.UnknownJob(id[:]).Refusal
	}
	change, warnings, r := v.planRepair(j, repair)
	if r != nil {
		return nil, false, nil, r
	}
	planner := retryPlanner{v: v, left: maxChildSteps}
	plan = planner.plan(j)
	if change == nil {
		return plan, planner.partial, nil, nil
	}
	for i, step := range plan {
		switch {
		case change.Changed[i] && change.Actions[i] == dag.RerunResume && step.Resumes:
			plan[i].Why = "its input changes; it keeps what has succeeded, and the rest gets new keys"
			plan[i].Steps = nil // those of a plain retry
		case change.Changed[i]:
			plan[i] = RerunStep{Name: step.Name, Action: change.Actions[i], Why: v.whyChanged(j, uint32(i))}
		case change.Outdated[i] && step.Action == dag.RerunKeep:
			plan[i].Why = "it succeeded, with the old input"
		}
	}
	warnings = append(outdatedWarnings("retry", family, j, change), warnings...)
	if len(repair.Input) > 0 && manage.ReplacesJobInput(family, j, repair.Step) {
		if missing := v.missingMembers(j, repair.Input); missing != "" {
			warnings = append(warnings, "the new input replaces the whole old one, and lacks its members "+missing)
		}
	}
	return plan, planner.partial, warnings, nil
}

// planRepair decides as the retry would at the cluster's version. The change is nil for a plain retry.
func (v View) planRepair(j *job.Job, repair job.Repair) (*manage.InputChange, []string, *refusal.Refusal) {
	family := v.records()
	root, r := manage.RepairRoot(family, j, repair)
	if r == nil {
		r = v.MayRetry(root.ID)
	}
	if r != nil {
		return nil, nil, r
	}
	if !family.Since(meta.VersionRepair) {
		change, r := manage.PlanInputChangeV10(family, j, repair.Input, uncertaineffect.List(v.Disk, j, j.Plan.Graph))
		return change, nil, r
	}
	plan, r := manage.PlanRepair(family, j, repair)
	return plan.Change, plan.Warnings, r
}

// RepairHint says which input reaches the step that has failed an existing job. It returns nil if none
// can be corrected.
func (v View) RepairHint(id record.JobID) (hint *manage.RepairHint, err error) {
	defer record.Catch(&err)
	family := v.records()
	if !family.Since(meta.VersionRepair) || v.MayRetry(id) != nil {
		return nil, nil
	}
	return manage.SuggestRepair(family, family.Job(id)), nil
}

// RefuseChange returns the questions about a new input of an unfinished job, or of its named step.
func (v View) RefuseChange(
	id record.JobID, step string, given *fsmpb.Answers,
) (q manage.Questions, r *refusal.Refusal, err error) {
	defer record.Catch(&err)
	family := v.records()
	if j := family.Job(id); j != nil && !j.State.Ended() {
		var repeated []uint32
		repeated, q, r = manage.AdmitChange(family, j, step, given, func(uint32) *refusal.Refusal { return nil })
		if len(repeated) > 0 && !family.Since(meta.VersionAnswers) {
			r = refusal.New(refusal.CodeConflict, "a change can give a step a new key only after "+
				"`fanfold cluster upgrade finish`")
		}
	}
	return q, r, nil
}

// whyChanged is the reason for a step whose input changes. It quotes the error from which the retry
// concludes that the step had no effect, because only the operator can tell whether that is true.
func (v View) whyChanged(j *job.Job, i uint32) string {
	if !j.Steps[i].OnlyRejected() {
		return "its input changes"
	}
	message := refusal.Truncate(wording.Failure(v.lastError(j.Ref(i))), errorPrefixBytes)
	return fmt.Sprintf("its input changes; it gets a new key, because %q is taken to mean that it had no effect",
		message)
}

// missingMembers names the members of a job's input that a new one lacks, as when someone passes
// only the corrected field. It returns "" unless the old input is an object.
func (v View) missingMembers(j *job.Job, input []byte) string {
	var before, after map[string]json.RawMessage
	stored := unwrapInput(j, j.InputOf(v.Disk, j.ID).Inline)
	if bytes.HasPrefix(stored, []byte(dag.EncodedMark)) || json.Unmarshal(stored, &before) != nil {
		return ""
	}
	_ = json.Unmarshal(input, &after) // any other value lacks them all
	var missing namedList
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if after[name] == nil {
			missing.add(maxEffectsNamed, fmt.Sprintf("%.64q", name))
		}
	}
	return missing.String()
}

// outdatedWarnings names the results and the branch decisions that stay although they come from the
// old input. action is "retry" or "fork".
func outdatedWarnings(action string, family manage.Ancestry, j *job.Job, c *manage.InputChange) (warnings []string) {
	g := j.Plan.Graph
	var results, decided namedList
	for i, outdated := range c.Outdated {
		receivesAgain := action == "retry" && c.Actions[i].Runs()
		if outdated && (c.Actions[i] == dag.RerunKeep || receivesAgain) {
			results.add(maxEffectsNamed, "step "+g.Steps[i].Name)
		}
	}
	for _, d := range j.Decisions(family, g, family.History(j)) {
		outdated := false
		d.Of.EachStep(func(i dag.StepID) { outdated = outdated || c.Outdated[i] })
		if outdated {
			decided.add(maxEffectsNamed, g.Step(d.Steps[0]).Name)
		}
	}
	if names := results.String(); names != "" {
		warnings = append(warnings, "this "+action+" keeps results that were made from the old input: "+names)
	}
	if names := decided.String(); names != "" {
		warnings = append(warnings, "those results, and not the new input, decide whether these steps run: "+names)
	}
	return warnings
}
