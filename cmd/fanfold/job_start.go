package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) jobStart() *cobra.Command {
	var startAt string
	var runIn time.Duration
	cmd := a.onJob("start ID", "Start a delayed job now, or change its start time", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		if startAt != "" && runIn != 0 {
			return exit.Usagef("--start-at and --run-in are mutually exclusive")
		}
		request := &apiv1.StartJobRequest{Id: id, Namespace: namespace, StartInMs: userinput.Millis(runIn)}
		starts := time.Now().Add(runIn)
		if startAt != "" {
			at, err := moment("start-at", startAt, time.Local)
			if err != nil {
				return err
			}
			request.NotBeforeMs, starts = at, time.UnixMilli(at)
		}
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.StartJob, request)
		if time.Until(starts) > 0 {
			return a.done(err, "job %s starts at %s", id, output.UTC(starts.UnixMilli()))
		}
		return a.done(err, "job %s is %s", id, answer.GetState())
	})
	userinput.NonEmptyVar(cmd.Flags(), &startAt, "start-at", "", `new start time, such as 2026-11-23T08:00:00Z or "2026-11-23 08:00"`)
	userinput.DurationVar(cmd.Flags(), &runIn, "run-in", 0, "new start time, as a delay from now")
	return cmd
}

func (a *app) jobRetryNow() *cobra.Command {
	return a.onJob("retry-now ID", "End the backoff of a job's tasks that wait to retry", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RetryNow, &apiv1.RetryNowRequest{Id: id, Namespace: namespace})
		return a.done(err, "job %s: tasks that were backing off and are queued again: %d", id, answer.GetTasks())
	})
}
