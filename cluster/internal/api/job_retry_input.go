package api

import (
	"context"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Unlike a plain retry, this one chooses what runs in the job's queues, as ChangeInput does.
var _ = declare("RetryJobWithInput",
	policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: jobQueues})

// RetryJobWithInput retries a job with a corrected input.
func (s *server) RetryJobWithInput(
	ctx context.Context, req *apiv1.RetryJobWithInputRequest,
) (*apiv1.RetryJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.RetryJobWithInput, s.retryJobWithInput)
}

func (s *server) retryJobWithInput(
	ctx context.Context, eng *engine.Engine, q *apiv1.RetryJobWithInputRequest,
) (*apiv1.RetryJobResponse, error) {
	id, err := s.jobIn(q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	repair, err := parseRepair(q.GetInput(), q.GetStep(), q.GetNoEffect(), q.GetAnswers())
	if err != nil {
		return nil, err
	}
	note, err := s.prepareRepair(id, repair)
	if err != nil {
		return nil, err
	}
	c := &fsmpb.RetryJob{
		Job: id[:], Input: repair.Input, Step: repair.Step, NoEffect: repair.NoEffect, Answers: repair.Answers,
	}
	a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_RetryJob{RetryJob: c}})
	res := &apiv1.RetryJobResponse{State: a.State.String(), Index: index, Note: note}
	if a.Job != id {
		res.Resumed = a.Job.String()
	}
	return res, err
}

// maxStepNames limits the names in a repair together, so that its log entry stays small.
const maxStepNames = 64 << 10

// parseRepair validates what a retry is to correct. Elsewhere an absent input means null, but here
// that would let a forgotten field erase the job's input.
func parseRepair(
	input *apiv1.Value, step string, noEffect []string, answers *apiv1.Answers,
) (repair fsm.Repair, err error) {
	noEffect = slices.Concat(noEffect, answers.GetNoEffect())
	repair = fsm.Repair{Step: step, NoEffect: noEffect}
	if repair.Answers, err = convert.Answers(answers); err != nil {
		return repair, err
	}
	switch absent := len(input.GetInline()) == 0 && input.GetBlob() == nil; {
	case len(step)+len(strings.Join(noEffect, " ")) > maxStepNames:
		return repair, convert.TooLarge("the steps that a retry names are limited to %d bytes", maxStepNames)
	case absent && input == nil && step == "" && len(noEffect) > 0:
		return repair, nil
	case absent:
		return repair, convert.Invalid("the retry has no input: send a JSON document, or make a plain retry")
	}
	repair.Input, err = inlineInput("a retry", input)
	return repair, err
}

// prepareRepair returns the warnings of the dry run. The retry itself reports a rejection.
func (s *server) prepareRepair(id fsm.JobID, repair fsm.Repair) (note string, err error) {
	v := s.host.Machine().View()
	defer v.Close()
	preview, effects, _ := previewRepair(v, id, repair)
	return joinNotes(preview.GetWarnings()), s.askBeforeUpgrade(effects)
}

func isRepair(q *apiv1.PreviewRerunRequest) bool {
	return q.GetRetryInput() != nil || q.GetRetryStep() != "" || len(q.GetRetryNoEffect()) > 0
}

func previewRetryWithInput(
	v *fsm.View, id fsm.JobID, q *apiv1.PreviewRerunRequest,
) (*apiv1.PreviewRerunResponse, error) {
	if q.GetRetryFrom() != "" {
		return nil, convert.Invalid("a retry with an input finds the failed entry by itself: name no entry")
	}
	repair, err := parseRepair(q.GetRetryInput(), q.GetRetryStep(), q.GetRetryNoEffect(), q.GetAnswers())
	if err != nil {
		return nil, err
	}
	preview, _, err := previewRepair(v, id, repair)
	return preview, err
}

func previewRepair(
	v *fsm.View, id fsm.JobID, repair fsm.Repair,
) (*apiv1.PreviewRerunResponse, fsm.RetryEffects, error) {
	plan, partial, warnings, err := v.RepairPlan(id, repair)
	if err != nil {
		return nil, fsm.RetryEffects{}, err
	}
	effects, err := v.RepairEffects(id, repair)
	res := &apiv1.PreviewRerunResponse{
		Steps: convert.RerunSteps(plan), Partial: partial, Index: v.Index(), Signals: effects.Signals,
	}
	for _, warning := range slices.Concat(effects.Warnings, warnings) {
		res.Warnings = append(res.Warnings, convert.ValidUTF8(warning))
	}
	convert.AddQuestions(res, effects.Questions, effects.Refusal)
	return res, effects, err
}

// repairHint returns the hint for the dry run of a plain retry, or nil.
func repairHint(v *fsm.View, id fsm.JobID) (*apiv1.RepairHint, error) {
	hint, err := v.RepairHint(id)
	if hint == nil {
		return nil, err
	}
	res := &apiv1.RepairHint{Job: hint.Job.String(), Step: hint.Step, Input: hint.Input}
	for _, e := range hint.Unknown {
		res.Unknown = append(res.Unknown, &apiv1.UnknownOutcome{Step: e.Answer(), Key: e.Key, Reason: e.Why})
	}
	return res, nil
}
