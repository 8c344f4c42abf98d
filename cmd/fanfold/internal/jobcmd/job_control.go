package jobcmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// jobControlCmds returns the subcommands of `fanfold job` in this file. --help sorts them by name.
func jobControlCmds(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		jobStartCmd(a),
		jobRetryNowCmd(a),
		jobPauseCmd(a),
		jobHoldCmd(a),
		jobResumeCmd(a),
		jobSetCmd(a),
		jobBindCmd(a),
		jobChangeCmd(a),
		jobCancelCmd(a),
		jobPurgeCmd(a),
	}
}

func jobStartCmd(a *cli.App) *cobra.Command {
	var startAt string
	var runIn time.Duration
	cmd := onJob(a, "start ID", "Start a delayed job now, or change its start time",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			if startAt != "" && runIn != 0 {
				return exit.Usagef("--start-at and --run-in are mutually exclusive")
			}
			request := &apiv1.StartJobRequest{Id: id, Namespace: namespace, StartInMs: userinput.Millis(runIn)}
			starts := time.Now().Add(runIn)
			if startAt != "" {
				at, err := cli.ParseTime("start-at", startAt, time.Local)
				if err != nil {
					return err
				}
				request.NotBeforeMs, starts = at, time.UnixMilli(at)
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.StartJob, request)
			if time.Until(starts) > 0 {
				return a.Done(err, "job %s starts at %s", id, output.UTC(starts.UnixMilli()))
			}
			return a.Done(err, "job %s is %s", id, answer.GetState())
		})
	cmd.Example = cli.Examples(
		"fanfold job start 01M84AC5",
		"fanfold job start 01M84AC5 --run-in 2h",
	)
	userinput.NonEmptyVar(cmd.Flags(), &startAt, "start-at", "",
		`new start time, such as 2026-11-23T08:00:00Z or "2026-11-23 08:00"`)
	userinput.DurationVar(cmd.Flags(), &runIn, "run-in", 0, "new start time, as a delay from now")
	return cmd
}

func jobRetryNowCmd(a *cli.App) *cobra.Command {
	cmd := onJob(a, "retry-now ID", "End the backoff, isolation or reported rate limit of a job's tasks",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RetryNow,
				&apiv1.RetryNowRequest{Id: id, Namespace: namespace})
			return a.Done(err, "job %s: tasks that were backing off and are queued again: %d", id, answer.GetTasks())
		})
	cmd.Example = cli.Examples("fanfold job retry-now 01M84AC5")
	cmd.Annotations = cli.DashboardControl("job.now")
	return cmd
}

func jobPauseCmd(a *cli.App) *cobra.Command {
	var reason string
	cmd := onJobWithPreview(a, "pause", "pause ID", "Pause a job: running tasks finish, and no new tasks start",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PauseJob,
				&apiv1.PauseJobRequest{Id: id, Namespace: namespace, Reason: reason})
			return a.Done(err, "job %s is %s", id, answer.GetState())
		})
	cmd.Example = cli.Examples("fanfold job pause 01M84AC5 --reason 'payment provider is down'")
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the job")
	return cmd
}

func jobHoldCmd(a *cli.App) *cobra.Command {
	var before, reason string
	cmd := onJob(a, "hold ID --before STEP", "Set a breakpoint: pause a job before a step starts",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			if before == "" {
				return exit.Usagef("--before is required; to pause the job now, use `fanfold job pause`")
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PauseJob,
				&apiv1.PauseJobRequest{Id: id, Namespace: namespace, Before: before, Reason: reason})
			return a.Done(err, "job %s is %s and will pause before step %s", id, answer.GetState(), before)
		})
	cmd.Example = cli.Examples("fanfold job hold 01M84AC5 --before ship")
	cmd.Flags().StringVar(&before, "before", "", "step to pause before (required)")
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the job")
	return cmd
}

func jobResumeCmd(a *cli.App) *cobra.Command {
	cmd := onJobWithPreview(a, "resume", "resume ID", "Resume a paused job",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ResumeJob,
				&apiv1.ResumeJobRequest{Id: id, Namespace: namespace})
			return a.Done(err, "job %s is %s", id, answer.GetState())
		})
	cmd.Example = cli.Examples("fanfold job resume 01M84AC5")
	return cmd
}

func jobSetCmd(a *cli.App) *cobra.Command {
	var step string
	var parallel uint32
	var tolerate uint64
	var cmd *cobra.Command
	cmd = onJob(a, "set ID --step STEP", "Change the parallelism or failure tolerance of a running map",
		func(_ *cobra.Command, client *apiclient.Client, namespace, id string) error {
			req := &apiv1.SetMapRequest{Id: id, Namespace: namespace, Step: step}
			if cmd.Flags().Changed("max-parallel") {
				req.MaxParallel = &parallel
			}
			if cmd.Flags().Changed("tolerate") {
				req.Tolerate = &tolerate
			}
			if step == "" || (req.MaxParallel == nil && req.Tolerate == nil) {
				return exit.Usagef("--step is required, with --max-parallel or --tolerate")
			}
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetMap, req)
			return a.Done(err, "map %s of job %s updated", step, id)
		})
	cmd.Example = cli.Examples("fanfold job set 01M84AC5 --step resize --max-parallel 50")
	cmd.Annotations = cli.DashboardControl("map.set")
	cmd.Flags().StringVar(&step, "step", "", "name of the map step (required)")
	userinput.CountVar(cmd.Flags(), &parallel, "max-parallel", 0, "to stop all items, use `fanfold job pause`",
		"maximum number of items running or waiting for a retry, up to 10,000")
	cmd.Flags().Uint64Var(&tolerate, "tolerate", 0,
		"number of items that may fail without failing the job, including those already dead")
	return cmd
}

func jobBindCmd(a *cli.App) *cobra.Command {
	var version string
	cmd := onJob(a, "bind ID --to VERSION", "Pin a job to a worker version",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			if !cmd.Flags().Changed("to") {
				return exit.Usagef("--to is required: give a version, or '' for any version")
			}
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.BindJob,
				&apiv1.BindJobRequest{Id: id, Namespace: namespace, Version: version})
			return a.Done(err, "job %s is pinned to %s", id, versionName(version))
		})
	cmd.Example = cli.Examples("fanfold job bind 01M84AC5 --to v2")
	cmd.Flags().StringVar(&version, "to", "", "worker version to pin the job to; '' unpins it")
	return cmd
}

func jobChangeCmd(a *cli.App) *cobra.Command {
	var input, step string
	answers := new(apiv1.Answers)
	cmd := onJob(a, "change ID -i JSON|@FILE|-", "Change the input of an unfinished job or of a waiting task",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			if !cmd.Flags().Changed("input") {
				return exit.Usagef("-i is required: it sets the new input")
			}
			doc, err := a.ReadInput(input)
			if err != nil {
				return err
			}
			if err := cli.CheckCorrection(cmd, client, namespace, id, step, doc); err != nil {
				return err
			}
			value, err := upload(cmd.Context(), a, client, namespace, doc)
			if err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ChangeInput,
				&apiv1.ChangeInputRequest{Id: id, Namespace: namespace, Step: step, Input: value, Answers: answers})
			return a.Done(err, "job %s is %s; tasks that start from now on get the new input", id, answer.GetState())
		})
	cmd.Example = cli.Examples(`fanfold job change 01M84AC5 -i '{"order":42}'`)
	cmd.Flags().StringVarP(&input, "input", "i", "", "new input: JSON, @FILE, or - for stdin")
	cmd.Flags().StringVar(&step, "step", "", "override the input of this step only")
	answerFlags(cmd, answers, true)
	cli.ForceInputFlag(cmd)
	return cmd
}

func jobPurgeCmd(a *cli.App) *cobra.Command {
	var force bool
	cmd := onJobWithPreview(a, "delete", "purge ID", "Delete a finished job and its results",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PurgeJob,
				&apiv1.PurgeJobRequest{Id: id, Namespace: namespace, Force: force})
			return a.Done(err, "job %s deleted", id)
		})
	cmd.Example = cli.Examples("fanfold job purge 01M84AC5")
	cmd.Flags().BoolVar(&force, "force", false, "delete the job even if that abandons a stuck compensation")
	cmd.Annotations = cli.DashboardControl("job.delete")
	return cmd
}
