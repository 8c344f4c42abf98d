package queuecmd

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/webhook"
)

func webhookEndpointCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("endpoint", "Manage outgoing webhooks: endpoints that receive job events",
		webhookEndpointSetCmd(a), webhookEndpointListCmd(a),
		webhookChange(a, "pause", "Pause an endpoint; new deliveries are queued", "is paused", endpointName,
			"fanfold webhook endpoint pause alerts"),
		webhookChange(a, "resume", "Resume an endpoint that was paused, or disabled by a 410", "is active", endpointName,
			"fanfold webhook endpoint resume alerts"),
		webhookEndpointTestCmd(a),
		webhookChange(a, "delete", "Delete an endpoint and its deliveries", "is deleted", endpointName,
			"fanfold webhook endpoint delete alerts"))
	cmd.Example = cli.Examples("fanfold webhook endpoint list")
	return cmd
}

func webhookEndpointSetCmd(a *cli.App) *cobra.Command {
	var namespace string
	var endpoint apiv1.WebhookEndpoint
	var secrets []string
	var rotate bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "set NAME --url URL [--event EVENT]... [--workflow NAME]...",
		Short: "Create or update an endpoint",
		Long: `Creates or updates a webhook endpoint. Matching events in the namespace are posted to the URL,
signed according to Standard Webhooks, and retried for up to three days until the receiver
returns 2xx.

When you update an endpoint, settings that you omit are unchanged. --event all and --workflow '*'
remove those filters.

A new endpoint gets a generated secret, which is printed once; use --secret to supply your own.
With --rotate, a new secret becomes the primary one, and deliveries are also signed with the
previous secret.`,
		Example: cli.Examples("fanfold webhook endpoint set alerts --url https://example.com/hooks --event job.failure"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			keys, err := readSecrets(a, secrets)
			if err != nil {
				return err
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			known, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListWebhooks,
				&apiv1.ListWebhooksRequest{Namespace: namespace})
			if err != nil {
				return err
			}
			old := statusview.FindEndpoint(known, args[0])
			if old == nil {
				if err := cli.Required(cmd, "url"); err != nil {
					return err
				}
			}
			// Generate the secret here: one from the server would be lost with a lost response.
			made := ""
			if len(keys) == 0 && (rotate || old == nil) {
				_, made = webhook.NewSecret()
				keys = []string{made}
			}
			endpoint.TimeoutMs = userinput.Millis(timeout)
			mergeEndpoint(&endpoint, old.GetEndpoint(), cmd.Flags().Changed)
			request := &apiv1.SetWebhookRequest{
				Name: endpointName(namespace, args[0]), Endpoint: &endpoint, Secrets: keys, Rotate: rotate,
				ExpectedRevision: old.GetRevision(),
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetWebhook, request)
			if err != nil {
				return err
			}
			if made == "" {
				return a.Done(nil, "endpoint %s saved; no secret was generated", args[0])
			}
			fmt.Fprintln(a.Err, "signing secret for the receiver (not shown again):")
			return a.Printer().Value(map[string]string{"secret": made}, func(rows *output.Rows) { rows.Add(made) })
		},
	}
	cli.NamespaceFlag(cmd, &namespace)
	flags := cmd.Flags()
	flags.StringVar(&endpoint.Url, "url", "", "URL to post events to (required for a new endpoint)")
	flags.StringSliceVar(&endpoint.Events, "event", nil,
		"event types: job.success, job.failure, job.canceled, task.dead (default: all)")
	flags.StringSliceVar(&endpoint.Workflows, "workflow", nil, "only events of these workflows (default: all)")
	flags.StringArrayVar(&secrets, "secret", nil, "signing secret: @FILE, or - for stdin (up to two)")
	flags.BoolVar(&rotate, "rotate", false, "generate a new secret, and keep the current one as the secondary")
	userinput.CountVar(flags, &endpoint.Parallel, "parallel", 0,
		"to stop deliveries, use `fanfold webhook endpoint pause`", "maximum concurrent deliveries (default 4, at most 64)")
	userinput.PositiveDurationVar(flags, &timeout, "timeout", 0, "omit the flag for the default of 15s",
		"timeout of each delivery attempt (default 15s, at most 1m)")
	return cmd
}

// mergeEndpoint fills in the settings that no flag has given. old may be nil.
func mergeEndpoint(to, old *apiv1.WebhookEndpoint, isGiven func(flag string) bool) {
	to.Url = cmp.Or(to.Url, old.GetUrl())
	to.Parallel = cmp.Or(to.Parallel, old.GetParallel())
	to.TimeoutMs = cmp.Or(to.TimeoutMs, old.GetTimeoutMs())
	to.Events = withoutAll(to.Events)
	if slices.Equal(to.Workflows, []string{"*"}) { // a workflow can be named all
		to.Workflows = nil
	}
	if !isGiven("event") {
		to.Events = old.GetEvents()
	}
	if !isGiven("workflow") {
		to.Workflows = old.GetWorkflows()
	}
}

func webhookEndpointListCmd(a *cli.App) *cobra.Command {
	var cmd *cobra.Command
	cmd = webhookList(a, "endpoints", func(answer *apiv1.ListWebhooksResponse) {
		answer.Sources = nil
		noteEndpoints(a, cmd.Flag("namespace").Value.String(), answer.GetEndpoints())
	}, func(rows *output.Rows, answer *apiv1.ListWebhooksResponse) {
		rows.Add("ENDPOINT", "STATE", "URL", "EVENTS", "WORKFLOWS", "PENDING", "DELIVERED", "FAILED", "LAST")
		for _, p := range answer.GetEndpoints() {
			e := p.GetEndpoint()
			rows.Add(p.GetName(), webhookState(p.GetPaused(), p.GetDisabled()), e.GetUrl(),
				cli.JoinOrAll(e.GetEvents()), cli.JoinOrAll(e.GetWorkflows()),
				p.GetPending(), p.GetDelivered(), p.GetFailed(), lastAttemptText(p.GetLastStatus(), p.GetLastError()))
		}
	})
	cmd.Example = cli.Examples("fanfold webhook endpoint list")
	return cmd
}

// noteEndpoints warns on standard error about endpoints that miss events.
func noteEndpoints(a *cli.App, namespace string, endpoints []*apiv1.WebhookEndpointStatus) {
	for _, p := range endpoints {
		switch {
		case p.GetDisabled() != "":
			fmt.Fprintf(a.Err, "note: %s is disabled: %s; enable it with `%s`\n", p.GetName(), p.GetDisabled(),
				wording.CommandOn(namespace, p.GetName(), "webhook", "endpoint", "resume"))
		case p.GetDropped() > 0:
			fmt.Fprintf(a.Err, "note: %d events for %s were dropped because too many deliveries were pending\n",
				p.GetDropped(), p.GetName())
		}
	}
}

func webhookEndpointTestCmd(a *cli.App) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use:     "test NAME",
		Short:   "Send a webhook.test event and print the delivery ID",
		Example: cli.Examples("fanfold webhook endpoint test alerts"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ChangeWebhook,
				&apiv1.ChangeWebhookRequest{Name: endpointName(namespace, args[0]), Change: "test"})
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetDelivery()) })
		},
	}
	cli.NamespaceFlag(cmd, &namespace)
	return cmd
}
