package jobcmd

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// redriveSample is how many of the newest jobs of a redrive get a dry run.
const redriveSample = 50

// warnOfRedrive prints the warnings that single retries of the newest jobs of a redrive would give.
// It ignores errors, because the redrive reports its own, and works where a dry run does not.
func warnOfRedrive(ctx context.Context, a *cli.App, client *apiclient.Client, q *apiv1.StartRedriveRequest) {
	page, _ := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListDead,
		&apiv1.ListDeadRequest{Namespace: q.Namespace, Filter: q.Filter, PageSize: redriveSample})
	for _, job := range page.GetJobs() {
		plan, _ := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.PreviewRerun,
			&apiv1.PreviewRerunRequest{Id: job.GetId(), Namespace: q.Namespace})
		for _, warning := range plan.GetWarnings() {
			fmt.Fprintf(a.Err, "warning: job %s: %s\n", job.GetId(), output.Plain(warning))
		}
	}
	if page.GetNextPageToken() != "" {
		fmt.Fprintln(a.Err, "only the newest jobs were checked for repeated effects; `fanfold bulk retry` checks all")
	}
}
