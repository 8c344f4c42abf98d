package dashboard

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// answerPrefix begins the name of a form's field whose value is the answer for a step.
const answerPrefix = "answer:"

// question is a step whose effect an action could repeat or skip, with a choice of answers.
type question struct {
	Step          string
	Keys, Reasons []string
	Choices       []string // the fields of apiv1.Answers that settle all of its effects
	Chosen        string   // one of those, or ""
}

// Field returns the name of the question's radio buttons.
func (q question) Field() string { return answerPrefix + q.Step }

// questionsOf gives each step one question, because an answer covers all of that step's keys. form may be nil.
func questionsOf(asked []*apiv1.Question, form url.Values) (all []question) {
	for _, a := range asked {
		at := slices.IndexFunc(all, func(q question) bool { return q.Step == a.GetStep() })
		if at < 0 {
			at = len(all)
			all = append(all, question{Step: a.GetStep(), Choices: slices.Clone(a.GetAnswers())})
		}
		q := &all[at]
		q.Choices = slices.DeleteFunc(q.Choices, func(c string) bool { return !slices.Contains(a.GetAnswers(), c) })
		if a.GetKey() != "" {
			q.Keys = append(q.Keys, a.GetKey())
		}
		if !slices.Contains(q.Reasons, a.GetReason()) {
			q.Reasons = append(q.Reasons, a.GetReason())
		}
	}
	for i, q := range all {
		if chosen := form.Get(q.Field()); slices.Contains(q.Choices, chosen) {
			all[i].Chosen = chosen
		}
	}
	return all
}

// answersOf returns the answers that a form has chosen.
func answersOf(form url.Values) *apiv1.Answers {
	answers := new(apiv1.Answers)
	lists := map[string]*[]string{
		"no_effect": &answers.NoEffect, "same_key": &answers.SameKey, "repeat": &answers.Repeat,
	}
	for _, field := range slices.Sorted(maps.Keys(form)) {
		step, isAnswer := strings.CutPrefix(field, answerPrefix)
		if list := lists[form.Get(field)]; isAnswer && list != nil {
			*list = append(*list, step)
		}
	}
	return answers
}
