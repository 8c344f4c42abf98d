package sdk

import apiv1 "github.com/fanfold/fanfold/sdk/api/v1"

// Answers permits an action that could repeat or skip an effect. Without them, [Client.Retry] and the
// like return [ErrConflict] and change nothing. That error names the steps and their idempotency keys:
// look those up, and call again with an answer for each step.
//
// In SameKey and Repeat, a name covers the steps of its child job, and "*" stands for all steps.
type Answers struct {
	// NoEffect names the steps under whose keys nothing has happened.
	NoEffect []string
	// SameKey names the steps that run again under their old keys, so that their services recognize the
	// request. A call or child job resumes its old job, with its old input.
	SameKey []string
	// Repeat names the steps that are to do their work again.
	Repeat []string
}

// joinAnswers returns nil if there are none.
func joinAnswers(all []Answers) *apiv1.Answers {
	if len(all) == 0 {
		return nil
	}
	joined := new(apiv1.Answers)
	for _, a := range all {
		joined.NoEffect = append(joined.NoEffect, a.NoEffect...)
		joined.SameKey = append(joined.SameKey, a.SameKey...)
		joined.Repeat = append(joined.Repeat, a.Repeat...)
	}
	return joined
}
