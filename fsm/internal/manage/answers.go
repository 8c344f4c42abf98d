package manage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// allSteps stands for every step, in the answers "same key" and "repeat".
const allSteps = "*"

// covers reports whether one of the names is that of a label, or of a step or list that it is part of.
func covers(names []string, label string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		rest, found := strings.CutPrefix(label, name)
		return name == allSteps || (found && (rest == "" || rest[0] == '/'))
	})
}

// RepeatsAll reports whether the operator accepts whatever an action repeats.
func RepeatsAll(a *fsmpb.Answers) bool { return slices.Contains(a.GetRepeat(), allSteps) }

func (e Effect) keepsKeyBy(a *fsmpb.Answers) bool {
	return e.mayKeepKey && covers(a.GetSameKey(), e.Label)
}

func (e Effect) isRuledOutBy(a *fsmpb.Answers) bool {
	return e.mayBeAbsent() && slices.Contains(a.GetNoEffect(), e.Answer())
}

func (e Effect) repeatsBy(a *fsmpb.Answers) bool {
	return covers(a.GetRepeat(), e.Label) || (e.list != "" && covers(a.GetRepeat(), e.list))
}

// Accepts returns the fields of Answers that settle the effect.
func (e Effect) Accepts() (fields []string) {
	if e.mayBeAbsent() {
		fields = append(fields, "no_effect")
	}
	if e.mayKeepKey {
		fields = append(fields, "same_key")
	}
	return append(fields, "repeat")
}

// Name returns the name that every answer accepts for the effect.
func (e Effect) Name() string {
	if !e.mayBeAbsent() {
		return e.Label
	}
	return e.Answer()
}

// withoutEpochs returns answers in which "same key" and "repeat" have plain labels. Unlike "no effect", they
// vouch for no key.
func withoutEpochs(a *fsmpb.Answers) *fsmpb.Answers {
	plain := func(names []string) (labels []string) {
		for _, name := range names {
			if at := strings.LastIndexByte(name, '@'); at > 0 && answers(name, name[:at]) {
				labels = append(labels, name[:at])
			}
			labels = append(labels, name)
		}
		return labels
	}
	return &fsmpb.Answers{NoEffect: a.GetNoEffect(), SameKey: plain(a.GetSameKey()), Repeat: plain(a.GetRepeat())}
}

// inheritedAnswers returns the answers of a child's parent, with the names that the child gives its steps.
func inheritedAnswers(a Ancestry, child *job.Job) *fsmpb.Answers {
	at, isChild := child.PlaceInParent()
	given := job.ReadAnswers(a, at.Job)
	parent := a.Job(at.Job)
	if !isChild || given == nil || parent == nil {
		return nil
	}
	step := parent.Plan.Steps[at.Step].Step
	label := step.Name
	whole := label
	if step.Function() {
		label = entryLabel("", parent, at.Step, job.ReadEntry(a, parent.Ref(at.Step), at.Shard))
		whole = label
	} else if at.Shard > 0 {
		label = itemLabel(label, at.Shard)
	}
	below := func(names []string) (own []string) {
		only := child.Plan.Steps[0].Step // a job with one step adds no part to a label
		for _, name := range names {
			rest, found := strings.CutPrefix(name, label)
			switch {
			case name == allSteps, name == label, name == whole:
				own = append(own, allSteps)
			case !found:
			case len(child.Steps) == 1 && !(only.Function() && rest[0] == '/'):
				own = append(own, only.Name+rest)
			case rest[0] == '/':
				own = append(own, rest[1:])
			}
		}
		return own
	}
	noEffect := below(given.NoEffect)
	if slices.Contains(given.NoEffect, label) {
		noEffect = append(noEffect, child.Plan.Steps[0].Step.Name)
	}
	return &fsmpb.Answers{NoEffect: noEffect, SameKey: below(given.SameKey), Repeat: below(given.Repeat)}
}

func itemLabel(list string, shard uint64) string { return fmt.Sprintf("%s#%d", list, shard-1) }

// Questions are the effects that an action could repeat or skip, and for which it has no answer.
type Questions struct {
	Open     []Effect
	TooLarge bool // there may be others, because the family is too large to check
}

// Ask adds the effects that the answers do not settle. A new job cannot keep a key.
func (q *Questions) Ask(effects []Effect, given *fsmpb.Answers) {
	given = withoutEpochs(given)
	for _, e := range effects {
		if !e.isEarlier && !e.isRuledOutBy(given) && !e.keepsKeyBy(given) && !e.repeatsBy(given) {
			q.Open = append(q.Open, e)
		}
	}
}

// Exist reports whether the action is refused.
func (q Questions) Exist() bool { return len(q.Open) > 0 || q.TooLarge }

// String names the first few effects.
func (q Questions) String() string {
	var all []string
	for _, e := range q.Open[:min(len(q.Open), maxAsked)] {
		text := "step " + e.Label + ": " + e.Why
		if strings.HasSuffix(e.Key, "/") {
			text += " (idempotency key " + e.Key + ", and all that begin with it)"
		} else if e.Key != "" {
			text += " (idempotency key " + e.Key + ")"
		}
		all = append(all, text)
	}
	if more := len(q.Open) - maxAsked; more > 0 {
		all = append(all, fmt.Sprintf("%d more, which a repeated command names", more))
	}
	if q.TooLarge {
		all = append(all, "the job has too many child jobs to check them all")
	}
	return strings.Join(all, "; ")
}

// Refusal returns nil unless questions exist. action is what was asked for, such as "retry". A bulk
// operation stores the text, so it must not change within a cluster version.
func (q Questions) Refusal(action string, j *job.Job) *refusal.Refusal {
	if !q.Exist() {
		return nil
	}
	flags := map[string][]string{}
	for _, e := range q.Open[:min(len(q.Open), maxAsked)] {
		for _, field := range e.Accepts() {
			name := e.Label
			if field == "no_effect" {
				name = e.Answer()
			}
			flag := "--" + strings.ReplaceAll(field, "_", "-") + " " + wording.Quote(name)
			if !slices.Contains(flags[field], flag) {
				flags[field] = append(flags[field], flag)
			}
		}
	}
	if q.TooLarge {
		flags["repeat"] = []string{"--repeat " + wording.Quote(allSteps)}
	}
	var choices []string
	for _, choice := range [][2]string{
		{"no_effect", "if nothing has happened under the key, or under KEY#NAME for a Once"},
		{"same_key", "to run it under its old key, which the service must still know (a call resumes its old job " +
			"with its old input, and outbox.Transact rejects a changed input under the same key)"},
		{"repeat", "to do the work again"},
	} {
		if words := flags[choice[0]]; len(words) > 0 {
			choices = append(choices, "`"+strings.Join(words, " ")+"` "+choice[1])
		}
	}
	return refusal.New(refusal.CodeConflict, "this %s of job %s could repeat or skip an effect, so nothing was "+
		"changed: %s. Check each step at its service, and answer for it with %s%s",
		action, j.ID, q, strings.Join(choices, ", or "), q.wayOut(action, j))
}

// wayOut returns the advice for work that has happened and must not be repeated, if no answer covers that.
func (q Questions) wayOut(action string, j *job.Job) string {
	lacksAnswer := slices.ContainsFunc(q.Open, func(e Effect) bool { return !e.mayKeepKey && !e.isCheck })
	switch {
	case !lacksAnswer, j.State == record.JobSuccess:
		return ""
	case action == "fork" && j.State.Ended():
		return ". To keep the work that is done, use " + plainRetry(j) + ", or fork from a later step"
	}
	return ". If work that has happened must not be done again, give no answer: finish the rest by hand, or " +
		"continue after it with `" + JobCommand(j, "fork") + " --from NEXT --result STEP=VALUE`"
}
