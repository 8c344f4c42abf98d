package queuecmd

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/webhook"
)

func webhookSourceCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("source", "Manage incoming webhooks: sources that start jobs or send signals",
		webhookSourceSetCmd(a), webhookSourceListCmd(a),
		webhookChange(a, "pause", "Pause a source; senders are told to retry later", "is paused", sourceName,
			"fanfold webhook source pause github"),
		webhookChange(a, "resume", "Resume a paused source", "is active", sourceName,
			"fanfold webhook source resume github"),
		webhookChange(a, "delete", "Delete a source, but not its jobs", "is deleted", sourceName,
			"fanfold webhook source delete github"))
	cmd.Example = cli.Examples("fanfold webhook source list")
	return cmd
}

func webhookSourceSetCmd(a *cli.App) *cobra.Command {
	var task, queue, namespace string
	var source apiv1.WebhookSource
	var secrets []string
	var rotate bool
	var tolerance, retain time.Duration
	cmd := &cobra.Command{
		Use:   "set NAME (GRAPH | --task TASK | --signal NAME --about POINTER [GRAPH]) [--scheme SCHEME] --secret @FILE",
		Short: "Create or update a source",
		Long: `Creates or updates a webhook source. Senders post to http://NODE/hooks/NAMESPACE/NAME; the
command prints the exact path, with any slash in a name encoded as %2F. Each correctly signed
message starts one job, deduplicated by the sender's message ID. The job's input is
{"id","source","event","received_ms","payload"}, where payload is the message body.

With --signal, the body is instead sent as a signal to the workflow that is waiting on the
subject found at --about, such as an order number. If you also give a graph, the signal goes to
the job that has the subject as its unique key; if there is none, that job is started with the
body as its input.

When you update a source, settings that you omit are unchanged. A graph, --task or --signal
replaces what the source does with a message, and --event all removes its filter.

Secrets are stored in the cluster's state and never shown. Without --secret, the existing
secrets are kept. With --rotate, the given secret becomes the primary one and the previous one
stays valid.`,
		Example: cli.Examples("fanfold webhook source set github --scheme github --secret @secret.txt --task ci.build"),
		Args:    cli.Args(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if task != "" && source.Signal != "" {
				return exit.Usagef("--task and --signal are mutually exclusive: a single task cannot receive signals")
			}
			var graph *dag.Graph
			if task != "" || len(args) > 1 || queue != "" {
				var err error
				if graph, err = a.ReadGraph(task, queue, args[1:]); err != nil {
					return err
				}
				source.Graph = dag.Encode(graph)
			}
			keys, err := readSecrets(a, secrets)
			if err != nil {
				return err
			}
			if rotate && len(keys) != 1 {
				return exit.Usagef("--rotate requires exactly one --secret, the new one")
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			source.ToleranceMs, source.RetainMs = userinput.Millis(tolerance), userinput.Millis(retain)
			known, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListWebhooks,
				&apiv1.ListWebhooksRequest{Namespace: namespace, Source: args[0]})
			if err != nil {
				return err
			}
			request := &apiv1.SetWebhookRequest{
				Name: sourceName(namespace, args[0]), Source: &source, Secrets: keys, Rotate: rotate,
			}
			for _, old := range known.GetSources() {
				if old.GetName() != args[0] {
					continue
				}
				request.ExpectedRevision = old.GetRevision()
				mergeSource(&source, old, cmd.Flags().Changed)
				if task != "" {
					if graph, err = keepTaskSettings(graph, old.GetSource().GetGraph()); err != nil {
						return err
					}
					source.Graph = dag.Encode(graph)
				}
			}
			if source.Signal == "" && source.Graph == nil {
				return exit.Usagef("a source needs a graph, --task or --signal")
			}
			source.Events = withoutAll(source.Events)
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetWebhook, request)
			return a.Done(err, "senders post to %s on any node", webhook.Path(cmp.Or(namespace, "default"), args[0]))
		},
	}
	cli.NamespaceFlag(cmd, &namespace)
	flags := cmd.Flags()
	flags.StringVar(&task, "task", "", "run this single task instead of a graph")
	flags.StringVar(&queue, "queue", "", `queue for the task, with --task (default "default")`)
	flags.StringVar(&source.Signal, "signal", "", "deliver messages as signals with this name instead of starting jobs")
	flags.StringVar(&source.About, "about", "",
		"JSON pointer to the signal's subject in the message, such as /data/order (with --signal)")
	flags.StringVar(&source.Scheme, "scheme", "standard", "signature scheme: standard, github or stripe")
	flags.StringArrayVar(&secrets, "secret", nil, "signing secret: @FILE, or - for stdin (up to two)")
	flags.BoolVar(&rotate, "rotate", false, "keep the current secret as the secondary")
	userinput.PositiveDurationVar(flags, &tolerance, "tolerance", 0, "omit the flag for the default of 5m",
		"maximum clock skew of a sender's timestamp (default 5m)")
	userinput.CountVar(flags, &source.MaxBytes, "max-bytes", 0, "omit the flag for the default",
		"maximum body size in bytes (default 1 MiB, or 25 MiB for GitHub; at most 25 MiB)")
	flags.StringSliceVar(&source.Events, "event", nil,
		"only messages of these event types, such as invoice.* or pull_request.opened (default: all except GitHub's ping)")
	userinput.PositiveDurationVar(flags, &retain, "retain", 0, "omit the flag for the default",
		"retention period after the job finishes (default: depends on its final state)")
	return cmd
}

// mergeSource fills in the settings that no flag has given. A graph, --task or --signal replaces the
// routing as a whole.
func mergeSource(to *apiv1.WebhookSource, status *apiv1.WebhookSourceStatus, isGiven func(flag string) bool) {
	old := status.GetSource()
	isListedWhole := status.GetWorkflow() == "" || old.GetGraph() != nil // a leader of 0.9 omits the graph
	if to.Graph == nil && to.Signal == "" && isListedWhole {
		to.Graph = old.GetGraph()
		to.Signal = old.GetSignal()
	}
	if to.Signal != "" {
		to.About = cmp.Or(to.About, old.GetAbout())
	}
	if to.Graph != nil {
		to.Options = old.GetOptions()
		to.RetainMs = cmp.Or(to.RetainMs, old.GetRetainMs())
	}
	if !isGiven("scheme") {
		to.Scheme = old.GetScheme()
	}
	if !isGiven("event") {
		to.Events = old.GetEvents()
	}
	if to.Scheme == old.GetScheme() { // the default depends on the scheme
		to.MaxBytes = cmp.Or(to.MaxBytes, old.GetMaxBytes())
	}
	to.ToleranceMs = cmp.Or(to.ToleranceMs, old.GetToleranceMs())
}

// withoutAll returns no filter for the one that consists of the word that lists print for that.
func withoutAll(filter []string) []string {
	if len(filter) == 1 && filter[0] == "all" {
		return nil
	}
	return filter
}

func webhookSourceListCmd(a *cli.App) *cobra.Command {
	cmd := webhookList(a, "sources", func(answer *apiv1.ListWebhooksResponse) { answer.Endpoints = nil },
		func(rows *output.Rows, answer *apiv1.ListWebhooksResponse) {
			rows.Add("SOURCE", "STATE", "SCHEME", "RUNS", "EVENTS", "SECRETS", "RECEIVED", "DUPLICATES", "LAST")
			for _, s := range answer.GetSources() {
				rows.Add(s.GetName(), webhookState(s.GetPaused(), ""), s.GetSource().GetScheme(), sourceAction(s),
					cli.JoinOrAll(s.GetSource().GetEvents()),
					s.GetSecrets(), s.GetReceived(), s.GetDuplicates(), output.Age(s.GetLastMs(), time.Now()))
			}
		})
	cmd.Example = cli.Examples("fanfold webhook source list")
	return cmd
}

// sourceAction describes what a source does with its messages.
func sourceAction(s *apiv1.WebhookSourceStatus) string {
	if signal := s.GetSource().GetSignal(); signal != "" {
		if s.GetWorkflow() != "" {
			return "signal " + signal + ", starts " + s.GetWorkflow()
		}
		return "signal " + signal
	}
	return s.GetWorkflow()
}
