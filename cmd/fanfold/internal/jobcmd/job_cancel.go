package jobcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func jobCancelCmd(a *cli.App) *cobra.Command {
	var request apiv1.CancelJobRequest
	var dryRun bool
	action := bulkActionNamed("cancel")
	cmd := onJob(a, "cancel ID", "Cancel a job",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			ctx := cmd.Context()
			request.Id = id
			request.Namespace = namespace
			switch {
			case dryRun && request.NoCompensation:
				return previewKeptEffects(ctx, a, client, namespace, id)
			case dryRun:
				return previewJob(ctx, a, client, namespace, action, id)
			case !request.NoCompensation: // the warnings are about compensation
				warnOfJob(ctx, a, client, namespace, action, id)
			}
			answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.CancelJob, &request)
			switch answer.GetState() {
			case "SUCCESS":
				return a.Done(err, "job %s is SUCCESS: it had already succeeded, so nothing was canceled", id)
			case "FAILURE":
				return a.Done(err, "job %s is FAILURE: it had already failed, so nothing was canceled", id)
			}
			return a.Done(err, "job %s is %s", id, answer.GetState())
		})
	cmd.Example = cli.Examples(
		"fanfold job cancel 01M84AC5 --reason 'duplicate order'",
		"fanfold job cancel 01M84AC5 --no-compensation",
	)
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason to record on the job")
	cmd.Flags().BoolVar(&request.NoCompensation, "no-compensation", false,
		"keep the effects of the job and its child jobs; finally steps still run")
	cmd.Flags().BoolVar(&request.Force, "force", false,
		"cancel even if a parent may then fail and compensate other jobs, or if it stops a compensation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, jobDryRunUsage)
	return cmd
}

// previewKeptEffects is the dry run of a cancellation without compensation.
func previewKeptEffects(ctx context.Context, a *cli.App, client *apiclient.Client, namespace, id string) error {
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob,
		&apiv1.GetJobRequest{Id: id, Namespace: namespace})
	if err != nil {
		return err
	}
	switch job := answer.GetJob(); {
	case job.GetFinishedMs() != 0:
		return a.PrintPreview(cli.Preview{}, "job %s is %s, and would not be canceled", id, job.GetState())
	case job.GetUndo() != nil || job.GetUndoOf() != "":
		return a.PrintPreview(cli.Preview{}, "nothing would be canceled: the compensation has begun")
	case job.GetPartOf() != "":
		return a.PrintPreview(cli.Preview{},
			"job %s has the parent job %s, and would be canceled only if it is detached", id, job.GetPartOf())
	}
	return a.PrintPreview(cli.Preview{Jobs: 1},
		"job %s would be canceled and its effects would stay, unless a child job is being compensated", id)
}
