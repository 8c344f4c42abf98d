package streaming

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/data"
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

// deliver writes the result and the counters. If that fails, the next run writes all of it again.
func (s *session) deliver(ctx context.Context, result table) (err error) {
	if s.Output != "" {
		_, err = result.Write(ctx, s.Output, data.AsLines)
	} else {
		// A reader such as head may close the pipe early. Catch SIGPIPE, because the job is
		// complete and must still be cleaned up.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		if err = result.Print(ctx, output.PlainOnTerminal(s.Out), data.AsLines, -1); errors.Is(err, syscall.EPIPE) {
			return nil
		}
	}
	if err != nil && ctx.Err() == nil {
		return exit.With(exit.Failure, "run the same command line to write the result again, or add --fresh to start over", err)
	} else if err != nil {
		return context.Cause(ctx)
	}
	c := result.Counters
	fmt.Fprintf(s.Err, "files read: %d (%s); lines read: %d, emitted: %d, written: %d (%s)\n", c.FilesRead, output.Bytes(c.BytesRead),
		c.RecordsRead, c.RecordsEmitted, c.RecordsWritten, output.Bytes(c.BytesWritten))
	for _, counter := range c.List() {
		if counter.User {
			fmt.Fprintf(s.Err, "counter %s: %d\n", counter.Name, counter.Value)
		}
	}
	return nil
}
