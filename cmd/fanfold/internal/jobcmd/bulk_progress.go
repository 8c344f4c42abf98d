package jobcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// follow waits for the operation. It fails unless the action was applied to every selected job.
func (r *bulkRun) follow(ctx context.Context, found *statusview.Preview) error {
	status, err := r.await(ctx)
	if err != nil {
		fmt.Fprintf(r.app.Err, "operation %s may still be running: `%s` shows it, and `%s` ends it\n", r.request.Id,
			wording.Command(r.request.Namespace, "bulk", "list"),
			wording.Command(r.request.Namespace, "bulk", "stop", r.request.Id))
		return err
	}
	r.app.Note("%d jobs were %s", status.GetDone(), r.done)
	switch {
	case status.GetState() == "STOPPED":
		return errors.New("the operation was stopped before its end")
	case status.GetRejected() > 0 && status.GetRejected() == found.Rejected:
		return exit.With(exit.Conflict, "", fmt.Errorf("%d jobs were rejected, as listed above", found.Rejected))
	case status.GetRejected() > 0: // some obstacles show only at a job's turn
		return exit.With(exit.Conflict, "",
			fmt.Errorf("%d jobs were rejected; the last: %s", status.GetRejected(), status.GetLastRejection()))
	case status.GetDone() < r.request.Expected:
		r.app.Note("%d others were left as they are: at their turn, they no longer matched or it had no effect",
			r.request.Expected-status.GetDone())
	}
	return nil
}

func (r *bulkRun) await(ctx context.Context) (*apiv1.BulkStatus, error) {
	show := r.app.Bars()
	if show == nil {
		show = func(...progress.Bar) {}
	}
	defer show()
	explained := false
	for {
		status, err := r.status(ctx)
		if err != nil || status.GetState() != "RUNNING" {
			return status, err
		}
		if status.GetWaiting() != "" && !explained {
			explained = true
			show()
			fmt.Fprintln(r.app.Err, "waiting at", output.Plain(status.GetWaiting()))
		}
		done := status.GetDone()
		show(progress.Bar{Label: "jobs", State: status.GetState(), Done: done, Total: max(r.request.Expected, done)})
		if apiclient.Sleep(ctx, cli.BarInterval) != nil {
			return nil, context.Cause(ctx)
		}
	}
}

func (r *bulkRun) status(ctx context.Context) (*apiv1.BulkStatus, error) {
	answer, err := apiclient.Call(ctx, r.client, apiv1connect.FanfoldClient.ListBulks,
		&apiv1.ListBulksRequest{Namespace: r.request.Namespace})
	if err != nil {
		return nil, err
	}
	for _, status := range answer.GetBulks() {
		if status.GetId() == r.request.Id {
			return status, nil
		}
	}
	return nil, errors.New("the operation is no longer listed, so its outcome is unknown")
}

func bulkListCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListBulksRequest
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List running and recent bulk operations",
		Example: cli.Examples("fanfold bulk list"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListBulks, &request)
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("OPERATION", "STATE", "ACTION", "DONE", "EXPECTED", "REJECTED", "STARTED", "FILTER", "DETAIL")
				for _, b := range answer.GetBulks() {
					action := strings.ToLower(strings.ReplaceAll(b.GetRequest().GetOperation().GetAction(), "_", "-"))
					detail := b.GetLastRejection()
					if b.GetWaiting() != "" {
						detail = "waiting at " + b.GetWaiting()
					}
					rows.Add(b.GetId(), b.GetState(), action, b.GetDone(), b.GetRequest().GetExpected(),
						b.GetRejected(), ago(b.GetStartedMs()), b.GetFilter(), output.Dash(detail))
				}
			})
		},
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	return cmd
}

func bulkStopCmd(a *cli.App) *cobra.Command {
	cmd := a.OnName("stop OPERATION", "Stop a running bulk operation", cobra.NoFileCompletions,
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.StopRedrive,
				&apiv1.StopRedriveRequest{Id: id, Namespace: namespace})
			if err != nil {
				return err
			}
			outcome := "stopped"
			if answer.GetEnded() {
				outcome = "the operation had already finished; see `" + wording.Command(namespace, "bulk", "list") + "`"
			}
			return a.Printer().Message(answer, func(rows *output.Rows) { rows.Add(outcome) })
		})
	cmd.PostRun = func(*cobra.Command, []string) {
		a.Note("jobs that it has not reached stay as they are; those that waited for the key of a canceled job now run")
	}
	cmd.Example = cli.Examples("fanfold bulk stop 01M84AC5AW7AVHF4PS1D9WG8T9")
	return cmd
}
