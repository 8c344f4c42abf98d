package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/glance"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const dryRunUsage = "list which steps would be kept and which would run, and change nothing"

func (a *app) jobRetry() *cobra.Command {
	var dryRun bool
	cmd := a.onJob("retry ID", "Retry a failed or canceled job from where it stopped", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		if dryRun {
			return a.previewRerun(cmd.Context(), client, &apiv1.PreviewRerunRequest{Id: id, Namespace: namespace})
		}
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RetryJob,
			&apiv1.RetryJobRequest{Id: id, Namespace: namespace})
		return a.done(err, "job %s is %s", id, answer.GetState())
	})
	cmd.Long = `Retries a failed or canceled job under the same ID. --dry-run lists one action for each step:

  KEEP    The step succeeded, and its result is reused.
  SKIP    The step stays out: its branch was not taken, or the job continued without it.
  RESUME  The step continues where it stopped, with the same idempotency key. A map keeps
          the items that succeeded, and a child job is retried in place.
  RUN     The step runs from its start: it has not run yet, it was compensated, or it comes
          after a step that had succeeded and runs again. Its idempotency key is new.

A job cannot be retried while it is being compensated. If a child job's parent has compensated
earlier steps or continued without the child, retry the parent instead.`
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, dryRunUsage)
	return cmd
}

// previewRerun prints the dry run of a retry or a fork.
func (a *app) previewRerun(ctx context.Context, client *apiclient.Client, q *apiv1.PreviewRerunRequest) error {
	plan, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.PreviewRerun, q)
	if err != nil {
		return err
	}
	if plan.GetPartial() {
		fmt.Fprintln(a.err, "some child jobs have too many steps to list")
	}
	return a.printer().Message(plan, func(rows *output.Rows) {
		rows.Add("STEP", "ACTION", "REASON")
		for _, row := range glance.RerunRows(plan.GetSteps()) {
			rows.Add(row.Step, row.Action, row.Reason)
		}
	})
}
