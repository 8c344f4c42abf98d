package queuecmd

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func webhookDeliveryCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("delivery", "Inspect and replay outgoing webhook deliveries", webhookDeliveryListCmd(a),
		webhookDeliveryShowCmd(a), webhookDeliveryReplayCmd(a), webhookDeliveryRetryNowCmd(a))
	cmd.Example = cli.Examples("fanfold webhook delivery list alerts --state FAILED")
	return cmd
}

func webhookDeliveryListCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListDeliveriesRequest
	cmd := &cobra.Command{
		Use:     "list ENDPOINT",
		Short:   "List an endpoint's deliveries, newest first",
		Example: cli.Examples("fanfold webhook delivery list alerts --state FAILED"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Endpoint, request.State = args[0], strings.ToUpper(request.State)
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListDeliveries, &request)
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("ID", "EVENT", "JOB", "STATE", "ATTEMPTS", "LAST", "NEXT", "AGE")
				for _, d := range answer.GetDeliveries() {
					rows.Add(d.GetId(), d.GetEvent(), output.Dash(d.GetJob()), d.GetState(), d.GetAttempts(),
						lastAttemptText(d.GetLastStatus(), d.GetLastError()),
						nextAttemptText(d), output.Age(d.GetCreatedMs(), time.Now()))
				}
			})
		},
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	cmd.Flags().StringVar(&request.State, "state", "", "only deliveries in this state: PENDING, DELIVERED or FAILED")
	cli.PageFlags(cmd, "deliveries", 50, &request.PageSize, &request.PageToken)
	return cmd
}

// nextAttemptText formats the time until a delivery's next attempt.
func nextAttemptText(d *apiv1.Delivery) string {
	if d.GetState() != "PENDING" {
		return "-"
	}
	return output.Duration(time.Until(time.UnixMilli(d.GetDueMs())))
}

func webhookDeliveryShowCmd(a *cli.App) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use:     "show ID",
		Short:   "Show a delivery and its body",
		Example: cli.Examples(`fanfold webhook delivery show "$DELIVERY_ID"`),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListDeliveries,
				&apiv1.ListDeliveriesRequest{Namespace: namespace, Id: args[0]})
			if err != nil {
				return err
			}
			d := answer.GetDeliveries()[0]
			return a.Printer().Message(d, func(rows *output.Rows) {
				rows.Add("id", d.GetId())
				rows.Add("endpoint", d.GetEndpoint())
				rows.Add("event", d.GetEvent())
				rows.Add("job", output.Dash(d.GetJob()))
				rows.Add("state", d.GetState())
				rows.Add("attempts", d.GetAttempts())
				rows.Add("last", lastAttemptText(d.GetLastStatus(), d.GetLastError()))
				rows.Add("error", output.Dash(d.GetLastError()))
				rows.Add("next", nextAttemptText(d))
				rows.Add("body", string(d.GetBody()))
			})
		},
	}
	cli.NamespaceFlag(cmd, &namespace)
	return cmd
}

func webhookDeliveryReplayCmd(a *cli.App) *cobra.Command {
	var namespace, endpoint string
	var since time.Duration
	cmd := &cobra.Command{
		Use:     "replay (ID | --failed ENDPOINT [--since 24h])",
		Short:   "Redeliver one delivery, or all failed ones, with the same ID",
		Example: cli.Examples("fanfold webhook delivery replay --failed alerts --since 24h"),
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 1) == (endpoint != "") {
				return exit.Usagef("replay takes either a delivery ID or --failed ENDPOINT")
			}
			request := &apiv1.ReplayDeliveryRequest{Namespace: namespace, Endpoint: endpoint}
			if len(args) == 1 {
				request.Id = args[0]
			}
			if since > 0 {
				request.SinceMs = time.Now().Add(-since).UnixMilli()
			}
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ReplayDelivery, request)
			return a.Done(err, "%d deliveries queued for replay", answer.GetReplayed())
		},
	}
	cli.NamespaceFlag(cmd, &namespace)
	userinput.NonEmptyVar(cmd.Flags(), &endpoint, "failed", "", "replay all failed deliveries of this endpoint")
	userinput.PositiveDurationVar(cmd.Flags(), &since, "since", 0, "omit the flag to replay all of them",
		"with --failed, only deliveries newer than this duration")
	return cmd
}

func webhookDeliveryRetryNowCmd(a *cli.App) *cobra.Command {
	cmd := a.OnName("retry-now ENDPOINT", "End the backoff of an endpoint's pending deliveries", cobra.NoFileCompletions,
		func(cmd *cobra.Command, client *apiclient.Client, namespace, endpoint string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RetryDeliveriesNow,
				&apiv1.RetryDeliveriesNowRequest{Namespace: namespace, Endpoint: endpoint})
			return a.Done(err, "%d deliveries queued again", answer.GetDeliveries())
		})
	cmd.Example = cli.Examples("fanfold webhook delivery retry-now alerts")
	return cmd
}
