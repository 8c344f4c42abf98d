package streaming

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/dag/wording"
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
		s.display.Show(slices.DeleteFunc(bars, func(b progress.Bar) bool { return b.Total == 0 || (b.Label != "map" && b.Label != "reduce") })...)
	})
	defer stop()
	var last *sdk.JobStatus
	checked := !s.Remote
	for status, err := range s.client.Watch(ctx, s.checkpoint.Job) {
		if err != nil {
			return err
		}
		if !checked && sdk.State(stepOf(status, "plan").GetState()) == sdk.Success {
			s.checkStore(ctx)
			checked = true
		}
		last = status
		show(status)
	}
	if sdk.StateOf(last) != sdk.Success {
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
	err := read(ctx, s.checkpoint.Job, step.GetName(), &doc)
	return doc.Bytes(), err
}

func (s *session) tasks(ctx context.Context, request *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
	return call(ctx, s.client, apiv1connect.FanfoldClient.ListTasks, request)
}

// call makes a request for which the client has no method.
func call[Req, Res any](
	ctx context.Context, client *sdk.Client, method apiclient.Method[Req, Res], request *Req,
) (response *Res, _ error) {
	err := client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		answer, err := method(api, ctx, request)
		if err == nil {
			response = answer
		}
		return err
	})
	return response, err
}

// maxRemoteLines is how many lines of the workers' standard error are shown.
const maxRemoteLines = 100

// showRemoteErrors shows what remote commands print to standard error from the given time until the
// job has finished. Warnings are shown once each, and beyond the limit.
func (s *session) showRemoteErrors(ctx context.Context, since time.Time) {
	shown := 0
	for entry, err := range s.client.Logs(ctx, s.checkpoint.Job, sdk.LogFilter{Follow: true}) {
		switch step, line := entry.GetStep(), entry.GetLine(); {
		case err != nil: // the log is only an aid, and the token may not allow reading it
		case isWait(line.GetText()) && line.GetTimeMs() >= since.UnixMilli():
			s.noteWait(line.GetText())
		case step != "map" && step != "reduce", strings.HasPrefix(line.GetText(), statusLine), line.GetTimeMs() < since.UnixMilli():
		case slog.Level(line.GetLevel()) >= slog.LevelWarn:
			s.warnOnce(line.GetText())
		case shown < maxRemoteLines:
			s.display.Note(line.GetText())
			shown++
		case shown == maxRemoteLines:
			s.display.Note("more is in `" + wording.Command(s.namespace(ctx), "job", "logs", s.checkpoint.Job) + "`")
			shown++
		}
	}
}

// warnOnce shows a warning, unless it is a repetition or there have been too many.
func (s *session) warnOnce(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.warnings) < maxRemoteLines && !slices.Contains(s.warnings, text) {
		s.warnings = append(s.warnings, text)
		s.display.Note(text)
	}
}
