package streaming

import (
	"bytes"
	"context"
	"slices"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// follow shows the job's progress until it finishes, and returns an error unless it succeeded.
func (s *session) follow(ctx context.Context) error {
	defer s.display.Finish()
	tracker := progress.Tracker{Result: s.stepResult, Tasks: s.tasks}
	show, stop := tracker.Follow(ctx, func(bars ...progress.Bar) {
		s.state.touch()
		s.display.Show(slices.DeleteFunc(bars, func(b progress.Bar) bool { return b.Total == 0 || b.Label != "map" && b.Label != "reduce" })...)
	})
	defer stop()
	var last *sdk.JobStatus
	for status, err := range s.client.Watch(ctx, s.job) {
		if err != nil {
			return err
		}
		last = status
		show(status)
	}
	if sdk.State(last.GetState()) != sdk.Success {
		return failure(last)
	}
	return nil
}

func (s *session) stepResult(ctx context.Context, step *apiv1.StepStatus) ([]byte, error) {
	var doc bytes.Buffer
	read := s.client.ReadStepResult
	if step.GetKind() == "map" {
		read = s.client.ReadPartial
	}
	err := read(ctx, s.job, step.GetName(), &doc)
	return doc.Bytes(), err
}

func (s *session) tasks(ctx context.Context, request *apiv1.ListTasksRequest) (tasks *apiv1.ListTasksResponse, _ error) {
	err := s.client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		answer, err := api.ListTasks(ctx, connect.NewRequest(request))
		if err == nil {
			tasks = answer.Msg
		}
		return err
	})
	return tasks, err
}
