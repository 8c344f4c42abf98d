package convert

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxAnswerBytes limits the names in one request together, so that its log entry stays small.
const maxAnswerBytes = 64 << 10

// Answers validates an operator's answers. It returns nil if there are none.
func Answers(a *apiv1.Answers) (*fsmpb.Answers, error) {
	names := slices.Concat(a.GetNoEffect(), a.GetSameKey(), a.GetRepeat())
	switch {
	case len(names) == 0:
		return nil, nil
	case slices.Contains(names, ""):
		return nil, Invalid("an answer names no step")
	case len(strings.Join(names, " ")) > maxAnswerBytes:
		return nil, TooLarge("the steps that the answers name are limited to %d bytes", maxAnswerBytes)
	}
	return &fsmpb.Answers{NoEffect: a.NoEffect, SameKey: a.SameKey, Repeat: a.Repeat}, nil
}

// maxQuestions limits those in a dry run.
const maxQuestions = 1000

// AddQuestions tells a dry run what its action would be refused for. refusal may be nil.
func AddQuestions(res *apiv1.PreviewRerunResponse, q fsm.Questions, refusal *fsm.Refusal) {
	if refusal != nil {
		res.Refusal = ValidUTF8(refusal.Message)
	}
	for _, e := range q.Open[:min(len(q.Open), maxQuestions)] {
		res.Questions = append(res.Questions,
			&apiv1.Question{Step: e.Name(), Key: e.Key, Reason: ValidUTF8(e.Why), Answers: e.Accepts()})
	}
	if q.TooLarge {
		res.Questions = append(res.Questions,
			&apiv1.Question{Step: "*", Reason: "the job has too many child jobs to check", Answers: []string{"repeat"}})
	}
}
