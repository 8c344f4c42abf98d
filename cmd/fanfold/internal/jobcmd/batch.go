package jobcmd

import (
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func batchCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("batch", "Manage batches: groups of jobs with completion callbacks", batchCreateCmd(a),
		batchCloseCmd(a), batchReopenCmd(a), batchCancelCmd(a),
		batchShowCmd(a), batchListCmd(a), batchJobsCmd(a), batchPurgeCmd(a))
	cmd.Example = cli.Examples(
		"fanfold batch create --on-success report.send",
		"fanfold batch list",
	)
	return cmd
}

// onBatch returns a command whose argument is a batch ID.
func onBatch(a *cli.App, use, short string, do cli.NameAction) *cobra.Command {
	return a.OnName(use, short, a.CompleteBatch(), do)
}

func batchCreateCmd(a *cli.App) *cobra.Command {
	var request apiv1.CreateBatchRequest
	var success, complete, death, data, queue string
	var expires, retain time.Duration
	cmd := &cobra.Command{
		Use:     "create [--on-success TASK] [--on-complete TASK] [--on-death TASK]",
		Short:   "Create an open batch and print its ID",
		Example: cli.Examples("fanfold batch create --name import --on-success report.send --on-death oncall.page"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if request.Id == "" {
				request.Id = ulid.Make().String()
			} else if _, err := ulid.ParseStrict(request.Id); err != nil {
				return exit.Usagef("invalid --id %q: expected a ULID (26 characters): %v", request.Id, err)
			}
			document, err := a.ReadInput(data)
			if err != nil {
				return err
			}
			for _, cb := range []struct {
				task string
				to   **apiv1.BatchCallback
			}{{success, &request.OnSuccess}, {complete, &request.OnComplete}, {death, &request.OnDeath}} {
				if cb.task == "" {
					continue
				}
				b := dag.NewBuilder(cb.task)
				b.Output(b.Task(cb.task, dag.Step{Task: cb.task, Input: dag.Input(), Options: dag.Options{Queue: queue}}))
				graph, err := b.Build()
				if err != nil {
					return exit.With(exit.Usage, "", wording.Error(err))
				}
				*cb.to = &apiv1.BatchCallback{Graph: dag.Encode(graph), Data: document}
			}
			if expires > 0 {
				request.ExpiresMs = time.Now().Add(expires).UnixMilli()
			}
			request.RetainMs = userinput.Millis(retain)
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.CreateBatch, &request)
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetId()) })
		},
	}
	flags := cmd.Flags()
	userinput.NonEmptyVar(flags, &request.Id, "id", "",
		"batch ID (a ULID); repeating the command with the same ID returns the same batch")
	cli.NamespaceFlag(cmd, &request.Namespace)
	flags.StringVar(&request.Name, "name", "", "display name of the batch")
	flags.StringVar(&success, "on-success", "", "task to run when all jobs have succeeded")
	flags.StringVar(&complete, "on-complete", "", "task to run when all jobs have finished")
	flags.StringVar(&death, "on-death", "", "task to run when the first job fails")
	flags.StringVar(&queue, "queue", "", `queue for the callback tasks (default "default")`)
	flags.StringVar(&data, "data", "null", "data passed to the callbacks: JSON, @FILE, or - for stdin")
	userinput.DurationVar(flags, &expires, "expires-in", 0, "cancel unfinished jobs after this duration (default: never)")
	userinput.PositiveDurationVar(flags, &retain, "retain", 0, "omit the flag for the default of one week",
		"retention period after the batch finishes (default 168h)")
	return cmd
}

func batchCloseCmd(a *cli.App) *cobra.Command {
	cmd := onBatch(a, "close ID", "Close a batch to new jobs, so that it can complete",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.CloseBatch,
				&apiv1.CloseBatchRequest{Id: id, Namespace: namespace})
			return a.Done(err, "batch %s is %s", id, answer.GetState())
		})
	cmd.Example = cli.Examples("fanfold batch close 01M84AC5AW7AVHF4PS1D9WG8T9")
	return cmd
}

func batchReopenCmd(a *cli.App) *cobra.Command {
	cmd := onBatch(a, "reopen ID", "Reopen a closed batch that still has unfinished jobs",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ReopenBatch,
				&apiv1.ReopenBatchRequest{Id: id, Namespace: namespace})
			return a.Done(err, "batch %s is %s", id, answer.GetState())
		})
	cmd.Example = cli.Examples("fanfold batch reopen 01M84AC5AW7AVHF4PS1D9WG8T9")
	return cmd
}

func batchCancelCmd(a *cli.App) *cobra.Command {
	var reason string
	var dryRun bool
	cmd := onBatch(a, "cancel ID", "Cancel a batch's unfinished jobs",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			if dryRun {
				answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetBatch,
					&apiv1.GetBatchRequest{Id: id, Namespace: namespace})
				if err != nil {
					return err
				}
				found, err := cli.Lister(cmd.Context(), client).PreviewBatch(namespace, id)
				if err != nil {
					return err
				}
				a.WarnOfEffects(found)
				preview := cli.Preview{Jobs: answer.GetBatch().GetLive()}
				preview.SetEffects(found)
				return a.PrintPreview(preview, "%d of the %d jobs of batch %s would be canceled",
					preview.Jobs, answer.GetBatch().GetTotal(), id)
			}
			a.WarnOfListed(cmd.Context(), client, statusview.Lister.PreviewBatch, namespace, id)
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.CancelBatch,
				&apiv1.CancelBatchRequest{Id: id, Namespace: namespace, Reason: reason})
			return a.Done(err, "batch %s is %s", id, answer.GetState())
		})
	cmd.Example = cli.Examples("fanfold batch cancel 01M84AC5AW7AVHF4PS1D9WG8T9 --reason 'wrong input file'")
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the jobs")
	cli.DryRunFlag(cmd, &dryRun, "canceled")
	return cmd
}

func batchPurgeCmd(a *cli.App) *cobra.Command {
	cmd := onBatch(a, "purge ID", "Delete a finished batch, but not its jobs",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PurgeBatch,
				&apiv1.PurgeBatchRequest{Id: id, Namespace: namespace})
			return a.Done(err, "batch %s deleted", id)
		})
	cmd.Example = cli.Examples("fanfold batch purge 01M84AC5AW7AVHF4PS1D9WG8T9")
	cmd.Annotations = cli.DashboardControl("batch.delete")
	return cmd
}

func batchShowCmd(a *cli.App) *cobra.Command {
	cmd := onBatch(a, "show ID", "Show a batch's state, job counts and callbacks",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetBatch,
				&apiv1.GetBatchRequest{Id: id, Namespace: namespace})
			if err != nil {
				return err
			}
			b := answer.GetBatch()
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("batch", b.GetId())
				rows.Add("name", b.GetName())
				rows.Add("state", b.GetState())
				rows.Add("jobs", b.GetTotal())
				rows.Add("live", b.GetLive())
				rows.Add("succeeded", b.GetSucceeded())
				rows.Add("failed", b.GetFailed())
				rows.Add("canceled", b.GetCanceled())
				for _, row := range [][2]string{{"reason", b.GetCancelReason()}, {"on death", b.GetDeathJob()},
					{"on complete", b.GetCompleteJob()},
					{"on success", b.GetSuccessJob()}, {"callback", b.GetCallbackError()}} {
					if row[1] != "" {
						rows.Add(row[0], row[1])
					}
				}
			})
		})
	cmd.Example = cli.Examples("fanfold batch show 01M84AC5AW7AVHF4PS1D9WG8T9")
	cmd.Annotations = cli.DashboardControl("page batch")
	return cmd
}

func batchListCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListBatchesRequest
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "List batches, newest first",
		Example:     cli.Examples("fanfold batch list --state OPEN"),
		Annotations: cli.DashboardControl("page batches"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			request.State = strings.ToUpper(request.State)
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListBatches, &request)
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("ID", "NAME", "STATE", "JOBS", "LIVE", "SUCCEEDED", "FAILED", "CANCELED", "AGE")
				for _, b := range answer.GetBatches() {
					rows.Add(b.GetId(), b.GetName(), b.GetState(), b.GetTotal(), b.GetLive(), b.GetSucceeded(),
						b.GetFailed(), b.GetCanceled(),
						output.Age(b.GetCreatedMs(), time.Now()))
				}
			})
		},
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	cmd.Flags().StringVar(&request.State, "state", "",
		"only batches in this state: OPEN, CLOSED, COMPLETE, SUCCESS, CANCELED or EXPIRED")
	cli.PageFlags(cmd, "batches", 50, &request.PageSize, &request.PageToken)
	cmd.Flags().BoolVar(&request.Stale, "stale", false,
		"read from the contacted node, without a leader; results may be stale")
	return cmd
}

func batchJobsCmd(a *cli.App) *cobra.Command {
	var state, after string
	var limit uint32
	cmd := onBatch(a, "jobs ID", "List a batch's jobs, oldest first",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListBatchJobs,
				&apiv1.ListBatchJobsRequest{
					Id: id, Namespace: namespace, State: strings.ToUpper(state), PageSize: limit, PageToken: after,
				})
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("ID", "STATE")
				for _, j := range answer.GetJobs() {
					rows.Add(j.GetId(), j.GetState())
				}
			})
		})
	cmd.Example = cli.Examples("fanfold batch jobs 01M84AC5AW7AVHF4PS1D9WG8T9 --state FAILURE")
	cmd.Annotations = cli.DashboardControl("page batch")
	cmd.Flags().StringVar(&state, "state", "", "only jobs in this state: RUNNING, SUCCESS, FAILURE or CANCELED")
	cli.PageFlags(cmd, "jobs", 100, &limit, &after)
	return cmd
}
