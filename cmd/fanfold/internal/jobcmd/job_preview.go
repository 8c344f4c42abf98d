package jobcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// onJobWithPreview is onJob for a command that first warns of its consequences, and has --dry-run.
// name is that of its bulkAction.
func onJobWithPreview(
	a *cli.App, name, use, short string, act func(*cobra.Command, *apiclient.Client, string, string) error,
) *cobra.Command {
	var dryRun bool
	action := bulkActionNamed(name)
	cmd := onJob(a, use, short, func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		if dryRun {
			return previewJob(cmd.Context(), a, client, namespace, action, id)
		}
		warnOfJob(cmd.Context(), a, client, namespace, action, id)
		return act(cmd, client, namespace, id)
	})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, jobDryRunUsage)
	return cmd
}

const jobDryRunUsage = "show the effects on related jobs, and change nothing"

func warnOfJob(ctx context.Context, a *cli.App, client *apiclient.Client, namespace string, b bulkAction, id string) {
	ctx, cancel := context.WithTimeout(ctx, cli.WarningTimeout)
	defer cancel()
	b.hintAtChildren(a, a.WarnOfJobs(ctx, client, namespace, b.apiName(), id), namespace, id)
}

func previewJob(
	ctx context.Context, a *cli.App, client *apiclient.Client, namespace string, b bulkAction, id string,
) error {
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob,
		&apiv1.GetJobRequest{Id: id, Namespace: namespace})
	if err != nil {
		return err
	}
	found, err := statusview.PreviewJobs(cli.PreviewCall(ctx, client), namespace, b.apiName(), id)
	if err != nil {
		return err
	}
	a.WarnOfEffects(found)
	b.hintAtChildren(a, found, namespace, id)
	if found.NeedsForce() {
		a.Note("this needs --force")
	}
	if found.Rejected > 0 {
		return a.PrintPreview(cli.Preview{}, "nothing would be %s: %s", b.done, found.Rejection)
	}
	if found.Jobs == 0 {
		return a.PrintPreview(cli.Preview{}, "job %s is %s, and would not be %s", id, answer.GetJob().GetState(), b.done)
	}
	return a.PrintPreview(cli.PreviewOf(found), "job %s would be %s", id, b.done)
}

// hintAtChildren names the command for the children that an action on a parent leaves out. It still
// works when the parent has been deleted.
func (b bulkAction) hintAtChildren(a *cli.App, found *statusview.Preview, namespace, parent string) {
	words := []string{"bulk", b.name, "--part-of", parent}
	if b.name == "delete" {
		words = append(words, "--descendants")
	}
	if found.LeavesChildren() {
		a.Note("for its child jobs, use `%s`", wording.Command(namespace, words...))
	}
}
