package manage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Operators run the command that a refusal prints. So each text in this file names the one command
// that repairs the job, or none: never one that repeats work that has succeeded. A command has its own
// sentence, which the dashboard leaves out. None of these texts is stored, but what is read for
// them counts toward the log entry's budget, and so must not change within a cluster version.

const (
	keepsDecision = "the old input has decided whether step %s runs, and a retry keeps that decision"
	needsOldInput = "the input cannot change, because step %s may have to be compensated with the one that it had"
	keepsResults  = "this retry keeps results that were made from the old input: "

	maxNamed      = 5       // items of a list in a message; the others are counted
	maxAsked      = 20      // unknown outcomes in one refusal
	maxShownInput = 2 << 10 // bytes
)

func firstFew(items []string) []string {
	if len(items) <= maxNamed {
		return items
	}
	return append(items[:maxNamed:maxNamed], fmt.Sprintf("and %d more", len(items)-maxNamed))
}

func (p *planner) warn(text string) {
	if len(p.warnings) < 2*maxNamed {
		p.warnings = append(p.warnings, text)
	}
}

// JobCommand returns a command of `fanfold job` for j. Further flags may follow it.
func JobCommand(j *job.Job, verb string) string {
	return wording.Command(j.Namespace, "job", verb, j.ID.String())
}

// plainRetry returns the command that retries j with its old input.
func plainRetry(j *job.Job) string { return "`" + JobCommand(j, "retry") + "`" }

// adviseNoRetry is the advice on an at-most-once step that has had its effect. No key protects it.
func adviseNoRetry(label string) string {
	return "do not retry the job, because that would repeat the at-most-once step " + label
}

// command returns the retry that corrects the target, with the operator's word on some steps.
func (t repairTarget) command(noEffect []string) string {
	var text strings.Builder
	text.WriteString("`" + JobCommand(t.job, "retry"))
	if t.step != "" {
		text.WriteString(" --step " + wording.Quote(t.step))
	}
	for _, label := range noEffect {
		text.WriteString(" --no-effect " + wording.Quote(label))
	}
	return text.String() + " -i INPUT`"
}

// adviseTarget completes a refusal with the input to correct instead.
func (p *planner) adviseTarget(r *refusal.Refusal, t repairTarget) *refusal.Refusal {
	if t.step == "" {
		r.Message += ". Correct the job's input with " + t.command(nil)
		return r
	}
	r.Message += ". Correct the input of step " + t.step + " with " + t.command(nil)
	i, _ := findStep(t.job, t.step)
	if input := p.presentInput(t.job, i); len(input) > 0 && len(input) <= maxShownInput && !isEncoded(input) {
		r.Message += ", where the present input is " + string(input)
	} else {
		r.Message += ", or on the dashboard's Retry page, which shows the present input"
	}
	return r
}

// adviseFork completes a refusal with a fork from a step, if that repeats nothing.
func (p *planner) adviseFork(
	r *refusal.Refusal, j *job.Job, from dag.StepID, history []dag.StepHistory,
) *refusal.Refusal {
	history = slices.Clone(history)
	history[from].Forced = true
	for i, action := range j.Plan.Graph.Rerun(history) {
		if !action.Runs() || j.Plan.Steps[i].Step.Finally {
			continue
		}
		if effects := p.ofStep(j, uint32(i), history[i], scope{}); len(effects) > 0 {
			r.Message += fmt.Sprintf(". A fork could repeat step %s, because %s", effects[0].Label, effects[0].Why)
			return r
		}
	}
	r.Message += ". A new job repeats nothing if you start it with `" + JobCommand(j, "fork") +
		" --from " + wording.Quote(j.Plan.Graph.Step(from).Name) + " -i INPUT`"
	return r
}

// refuseItems rejects a new list for a map that one of several items has failed.
func (p *planner) refuseItems(j *job.Job, i uint32, in scope, effects []Effect) *refusal.Refusal {
	if j.Plan.Steps[i].Step.Kind != dag.StepMap || len(effects) == 0 || !in.sameKeys {
		return nil
	}
	isAnswered := slices.Contains(p.asked.NoEffect, effects[0].Answer())
	if !effects[0].Certain && (isAnswered || startedGroup(p.a, j, i).Total == 1) {
		return nil
	}
	r := refusal.New(refusal.CodeConflict, "the input cannot change, because map %s has processed a part of its "+
		"list, and would run all items again", effects[0].Label)
	return p.adviseOnItem(r, j, i)
}

// adviseOnItem completes a refusal with the way to correct the item that has failed a map.
func (p *planner) adviseOnItem(r *refusal.Refusal, j *job.Job, i uint32) *refusal.Refusal {
	s, group := j.Plan.Steps[i].Step, startedGroup(p.a, j, i)
	if s.Kind != dag.StepMap || group == nil || j.Steps[i].Compensated() {
		return r
	}
	submit := "`" + wording.Command(j.Namespace, "submit", "--task", s.Task)
	if j.AtMostOnce(j.Ref(i)) { // the option may come from the workflow, which the new job lacks
		submit += " --at-most-once"
	}
	submit += " -i ITEM`"
	if group.Fatal == 0 { // the map runs all items, or was stopped from outside
		r.Message += ". Submit a corrected item alone, once you know that it has had no effect, with " + submit
		return r
	}
	item := record.TaskRef{Job: j.ID, Step: i, Shard: group.Fatal - 1}
	retry := plainRetry(p.top)
	otherwise := retry + " continues under that key"
	if j.AtMostOnce(item) {
		otherwise = adviseNoRetry(s.Name)
	}
	r.Message += fmt.Sprintf(". Item %d has failed: look up its idempotency key %s. If nothing has happened under "+
		"it, let the map tolerate one more item, retry the job with its old input, and when the item has failed "+
		"again, submit the corrected one as a job of its own. The commands are `%s --step %s "+
		"--tolerate %d`, %s and %s. Otherwise %s",
		item.Shard, job.IdempotencyKey(item, s.Name, j.TimesUndone(p.a, i, s)), JobCommand(j, "set"),
		wording.Quote(s.Name), group.Dead-group.Discarded+1, retry, submit, otherwise)
	if stored := p.a.Get(record.KeyTask(item)); stored != nil {
		w := &job.CappedBuffer{Max: maxShownInput}
		src := job.Source{InlineValues: j.InlineValues, R: p.a, ID: j.ID, Graph: j.Plan.Graph}
		if src.WriteTaskInput(w, item, job.DecodeTask(stored)) == nil && !isEncoded(w.Buf) {
			r.Message += ". The item is " + string(w.Buf)
		}
	}
	return r
}

// refuseRepetition rejects a repair of j that would repeat work that has succeeded.
func (p *planner) refuseRepetition(j *job.Job, e Effect) *refusal.Refusal {
	r := refusal.New(refusal.CodeConflict,
		"the input cannot change, because step %s would run again under a new key: %s", e.Label, e.Why)
	advice := p.adviseOnChild(j)
	if advice == "" {
		advice = ". It follows a step that runs again, so no retry can keep it"
	}
	r.Message += advice
	return r
}

// adviseOnChild returns a sentence on correcting the child job that has failed j, or "" if there is none.
func (p *planner) adviseOnChild(j *job.Job) string {
	for _, id := range FailedChildren(p.a, j.ID, job.MaxRunningCalls) { // most may have been canceled
		child := p.a.Job(id)
		if child != nil && child.State == record.JobFailure && MayRetryChild(p.a, child) == nil {
			p.better = &repairTarget{job: child}
			return fmt.Sprintf(". To correct the input of the child job that has failed, run %s, and then %s",
				p.better.command(nil), plainRetry(p.top))
		}
	}
	return ""
}

// refuseOpen asks the operator about the effects that the cluster cannot rule out, if there are any.
func (p *planner) refuseOpen() *refusal.Refusal {
	if len(p.open) == 0 {
		return nil
	}
	names := slices.Clone(p.asked.NoEffect)
	var reasons []string
	hasKeys, sameKeys := false, true
	for _, e := range p.open[:min(len(p.open), maxAsked)] {
		if e.isCheck {
			reasons = append(reasons, "step "+e.Label+" needs a check: "+e.Why)
		} else {
			reasons = append(reasons,
				fmt.Sprintf("step %s may have had an effect: %s (idempotency key %s)", e.Label, e.Why, e.Key))
			hasKeys = true
			sameKeys = sameKeys && e.sameKey
		}
		if !slices.Contains(names, e.Answer()) && !p.hasKeysLeftOut(e.Label) {
			names = append(names, e.Answer())
		}
	}
	if more := len(p.open) - maxAsked; more > 0 {
		reasons = append(reasons, fmt.Sprintf("so may %d more, which a repeated retry names", more))
	}
	command := repairTarget{job: p.top, step: p.asked.Step}.command(names)
	if isEncoded(p.asked.Input) { // the command line has no codec
		command = "Client.Repair again, with " + strings.Join(names, ", ") + " in RepairConfig.NoEffect"
	}
	advice := "If that holds, run " + command
	if hasKeys {
		keys := "the key"
		if p.a.Since(meta.VersionAnswers) { // earlier entries have stored the text
			keys = "the key (KEY#NAME for a Once, and all that begin with it if it ends in /)"
		}
		advice = "Look up " + keys + " at the service that the step calls. If nothing has happened under it, run " +
			command
	}
	once := slices.IndexFunc(p.open, Effect.isAtMostOnce)
	switch {
	case hasKeys && sameKeys && once >= 0:
		advice += ". Otherwise the old input has taken effect: " + adviseNoRetry(p.open[once].Label)
	case hasKeys && sameKeys:
		advice += ". Otherwise the old input has taken effect, and " + plainRetry(p.top) +
			" continues with it under the same key"
	case hasKeys: // a plain retry would give the step a new key, or only replay its failure
		advice += ". Otherwise reverse the effect by hand first"
	}
	return refusal.New(refusal.CodeConflict,
		"the input cannot change yet, because %s. %s", strings.Join(reasons, "; "), advice)
}

// hasKeysLeftOut reports whether a refusal lacks some keys of a step, so that its command must not
// vouch for that step.
func (p *planner) hasKeysLeftOut(label string) bool {
	return slices.ContainsFunc(p.open[min(len(p.open), maxAsked):], func(e Effect) bool { return e.Label == label })
}

// closingWarnings says what an accepted repair relies on, and what it leaves to do.
func (p *planner) closingWarnings() (warnings []string) {
	var vouched []string
	for _, e := range p.confirmed {
		if !e.isCheck {
			vouched = append(vouched, e.Label+" (key "+e.Key+")")
		}
	}
	if len(vouched) > 0 {
		warnings = append(warnings, "this retry relies on your word that there was no effect of "+
			strings.Join(firstFew(vouched), ", "))
	}
	if root, _ := RetryRoot(p.a, p.top); root.ID != p.top.ID && p.asked.Step == "" {
		warnings = append(warnings, fmt.Sprintf("job %s has ended, and gets the result only after a retry of its own. "+
			"Run %s next", root.ID, plainRetry(root)))
	}
	return warnings
}

// RepairHint says which input reaches the step that has failed a job.
type RepairHint struct {
	Job     record.JobID // the failed job, or one of its descendants
	Step    string       // "" stands for that job's input
	Input   []byte       // the step's present input; nil for the job's, or if it is too large
	Unknown []Effect     // what to look up or check before that input may change
}

// SuggestRepair returns the hint for a job that may be retried, or nil if no input can be corrected.
func SuggestRepair(a Records, j *job.Job) *RepairHint {
	const maxDetours = 4 // to a child, and then to one of its steps
	target := repairTarget{job: j}
	for range maxDetours {
		p := newPlanner(a, target.job, job.Repair{})
		_, r := p.run(correction{step: target.step, unknown: true})
		switch {
		case p.better != nil && target.step == "":
			target = *p.better
			continue
		case r != nil:
			return nil
		}
		unknown := append(p.open, p.optional...)
		hint := &RepairHint{Job: target.job.ID, Step: target.step, Unknown: unknown[:min(len(unknown), MaxNoEffect)]}
		if i, r := findStep(target.job, target.step); r == nil {
			if input := p.presentInput(target.job, i); len(input) <= job.MaxInline {
				hint.Input = input
			}
		}
		return hint
	}
	return nil
}

// warnOfKeptInChild names the results of a descendant that stay although they come from its old input.
// The dry run does that for the planner's own job.
func (p *planner) warnOfKeptInChild(c *InputChange, j *job.Job, in scope) {
	var kept []string
	for i, outdated := range c.Outdated {
		if outdated && j != p.top && c.Actions[i] == dag.RerunKeep {
			kept = append(kept, "step "+in.label(j, uint32(i)))
		}
	}
	if len(kept) > 0 {
		p.warn(keepsResults + strings.Join(firstFew(kept), ", "))
	}
}
