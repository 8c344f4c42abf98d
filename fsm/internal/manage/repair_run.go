package manage

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// A function that continues as new carries its state in its input, such as the month to bill. A repair
// replaces the input of the current run, so one that was made from an earlier run's input repeats the
// runs since then. The cluster keeps only the first input and the present one, and takes whatever
// differs between those for state.

const checkRunSource = ": check that the correction was made from the input of the current run, since " +
	"an earlier one repeats runs"

// addressRun turns the input for a job that is one continued function into that of its current run.
func (p *planner) addressRun(asked job.Repair) (job.Repair, *refusal.Refusal) {
	j := p.top
	if len(asked.Input) > 0 && asked.Step == "" && !ReplacesJobInput(p.a, j, "") {
		asked.Step = j.Plan.Steps[0].Step.Name
	}
	i, unknown := findStep(j, asked.Step)
	if unknown != nil || !p.hasContinued(j, i) {
		return asked, nil
	}
	present := p.presentInput(j, i)
	if present == nil || isEncoded(present) || isEncoded(asked.Input) {
		return asked, p.ruleOut(j, []Effect{runCheck(j, i, "the cluster cannot read the input")})
	}
	diff := compareRunInputs(p.graphInput(j, i), present, asked.Input)
	if diff.stale != "" {
		r := refusal.New(refusal.CodeConflict,
			"job %s has continued as new, and this input could repeat its earlier runs, because %s", j.ID, diff.stale)
		return asked, p.adviseTarget(r, repairTarget{job: j, step: asked.Step})
	}
	if all := slices.Concat(diff.ofState, diff.others); len(all) > 0 {
		p.warn("the input is that of the function's current run, and changes " + strings.Join(firstFew(all), ", "))
	}
	if len(diff.ofState) == 0 {
		return asked, nil
	}
	why := "the correction changes " + strings.Join(firstFew(diff.ofState), ", ")
	return asked, p.ruleOut(j, []Effect{runCheck(j, i, why)})
}

// runCheck asks the operator whether an input carries the state of the current run of function i.
func runCheck(j *job.Job, i uint32, why string) Effect {
	return Effect{
		Label: scope{}.label(j, i), isCheck: true, job: j, step: i,
		Why: "the function carries its state from run to run in its input, and " + why + checkRunSource,
	}
}

// runDiff is what a correction does to the input of a function's current run.
type runDiff struct {
	stale           string   // why the correction was not made from that input, or ""
	ofState, others []string // its changes, for display
}

// compareRunInputs takes the inputs of the first run and the present one, and the correction.
func compareRunInputs(firstDoc, presentDoc, correctedDoc []byte) (diff runDiff) {
	var first, present, corrected map[string]json.RawMessage // any other value has no members
	_ = json.Unmarshal(firstDoc, &first)
	_ = json.Unmarshal(presentDoc, &present)
	_ = json.Unmarshal(correctedDoc, &corrected)
	if present == nil {
		diff.note("the input", firstDoc, presentDoc, correctedDoc)
		return diff
	}
	members := maps.Clone(present)
	maps.Copy(members, corrected) // the present run may omit a member that is empty
	reverted, keepsState := "", false
	for _, name := range slices.Sorted(maps.Keys(members)) {
		quoted := portable.Sprintf("%.64q", name)
		switch {
		case corrected[name] == nil:
			return runDiff{stale: "it lacks the member " + quoted}
		case sameJSON(present[name], corrected[name]):
			keepsState = keepsState || !sameJSON(first[name], present[name])
		case sameJSON(first[name], corrected[name]):
			reverted = quoted
		}
		diff.note(quoted, first[name], present[name], corrected[name])
	}
	if reverted != "" && !keepsState {
		diff.stale = "it sets " + reverted + " back to its value in the first run"
	}
	return diff
}

// note adds the change of one value, if there is one. A value that is missing is nil, and may be state:
// a run in between may have had it.
func (d *runDiff) note(name string, first, present, corrected []byte) {
	if sameJSON(present, corrected) {
		return
	}
	change := fmt.Sprintf("%s from %.64s to %.64s", name, present, corrected)
	if present == nil {
		change = fmt.Sprintf("%s from nothing to %.64s", name, corrected)
	}
	if sameJSON(first, present) {
		d.others = append(d.others, change)
	} else {
		d.ofState = append(d.ofState, change)
	}
}
