package main

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) jobPause() *cobra.Command {
	var reason string
	cmd := a.onJob("pause ID", "Pause a job: running tasks finish, and no new tasks start", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PauseJob,
			&apiv1.PauseJobRequest{Id: id, Namespace: namespace, Reason: reason})
		return a.done(err, "job %s is %s", id, answer.GetState())
	})
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the job")
	return cmd
}

func (a *app) jobHold() *cobra.Command {
	var before, reason string
	cmd := a.onJob("hold ID --before STEP", "Set a breakpoint: pause a job before a step starts", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		if before == "" {
			return exit.Usagef("--before is required; to pause the job now, use `fanfold job pause`")
		}
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PauseJob,
			&apiv1.PauseJobRequest{Id: id, Namespace: namespace, Before: before, Reason: reason})
		return a.done(err, "job %s is %s and will pause before step %s", id, answer.GetState(), before)
	})
	cmd.Flags().StringVar(&before, "before", "", "step to pause before (required)")
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the job")
	return cmd
}

func (a *app) jobResume() *cobra.Command {
	return a.onJob("resume ID", "Resume a paused job", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ResumeJob,
			&apiv1.ResumeJobRequest{Id: id, Namespace: namespace})
		return a.done(err, "job %s is %s", id, answer.GetState())
	})
}

func (a *app) jobSet() *cobra.Command {
	var step string
	var parallel uint32
	var tolerate uint64
	var cmd *cobra.Command
	cmd = a.onJob("set ID --step STEP", "Change the parallelism or failure tolerance of a running map", func(_ *cobra.Command, client *apiclient.Client, namespace, id string) error {
		req := &apiv1.SetMapRequest{Id: id, Namespace: namespace, Step: step}
		if cmd.Flags().Changed("max-parallel") {
			req.MaxParallel = &parallel
		}
		if cmd.Flags().Changed("tolerate") {
			req.Tolerate = &tolerate
		}
		if step == "" || req.MaxParallel == nil && req.Tolerate == nil {
			return exit.Usagef("--step is required, with --max-parallel or --tolerate")
		}
		_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetMap, req)
		return a.done(err, "map %s of job %s updated", step, id)
	})
	cmd.Flags().StringVar(&step, "step", "", "name of the map step (required)")
	userinput.CountVar(cmd.Flags(), &parallel, "max-parallel", 0, "to stop all items, use `fanfold job pause`", "maximum number of items running or waiting for a retry, up to 10,000")
	cmd.Flags().Uint64Var(&tolerate, "tolerate", 0, "number of items that may fail without failing the job, including those already dead")
	return cmd
}

// pauseRows adds the rows about a job's pause and breakpoints.
func pauseRows(rows *output.Rows, p *apiv1.PauseStatus) {
	if p.GetSinceMs() != 0 {
		text := "since " + time.UnixMilli(p.GetSinceMs()).UTC().Format(time.RFC3339)
		if p.GetAt() != "" {
			text += ", before step " + p.GetAt()
		}
		if p.GetReason() != "" {
			text += ": " + p.GetReason()
		}
		rows.Add("paused", text)
	}
	if len(p.GetBefore()) > 0 {
		rows.Add("pauses before", strings.Join(p.GetBefore(), ", "))
	}
}

func (a *app) jobBind() *cobra.Command {
	var version string
	cmd := a.onJob("bind ID --to VERSION", "Pin a job to a worker version", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		if !cmd.Flags().Changed("to") {
			return exit.Usagef("--to is required: give a version, or '' for any version")
		}
		_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.BindJob,
			&apiv1.BindJobRequest{Id: id, Namespace: namespace, Version: version})
		return a.done(err, "job %s is pinned to %s", id, versionName(version))
	})
	cmd.Flags().StringVar(&version, "to", "", "worker version to pin the job to; '' unpins it")
	return cmd
}
