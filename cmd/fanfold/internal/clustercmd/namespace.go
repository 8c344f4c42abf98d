package clustercmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func namespaceCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("namespace", "Manage namespaces and their quotas", namespaceListCmd(a), namespaceShowCmd(a),
		namespaceSetCmd(a), namespaceStorageCmd(a), namespacePurgeRepliesCmd(a), namespaceDeleteCmd(a))
	cmd.Example = cli.Examples(
		"fanfold namespace list",
		"fanfold namespace set eu --slots 50",
	)
	return cmd
}

func namespaceListCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "list",
		Short:       "List namespaces with their usage and quotas",
		Example:     cli.Examples("fanfold namespace list"),
		Annotations: cli.DashboardControl("page namespaces"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListNamespaces,
				&apiv1.ListNamespacesRequest{})
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("NAMESPACE", "JOBS", "BYTES", "RATE", "SLOTS", "FINISHED", "WORKERS", "STATE")
				for _, n := range answer.GetNamespaces() {
					rows.Add(namespaceRow(n)...)
				}
			})
		},
	}
}

func namespaceRow(n *apiv1.Namespace) []any {
	state := "open"
	if n.GetDeleting() {
		state = fmt.Sprintf("deleting, %d jobs deleted", n.GetDeletedJobs())
	}
	q, plain := n.GetQuota(), func(n uint64) string { return fmt.Sprint(n) }
	return []any{n.GetName(), usageText(n.GetUnfinishedJobs(), q.GetJobs(), plain),
		usageText(n.GetBytes(), q.GetBytes(), func(n uint64) string { return output.Bytes(int64(n)) }),
		rateText(q.GetRate()), usageText(n.GetRunningTasks(), q.GetSlots(), plain), n.GetEndedJobs(), n.GetWorkers(), state}
}

// usageText formats a usage, with its quota if there is one.
func usageText(used, limit uint64, text func(uint64) string) string {
	if limit == 0 {
		return text(used)
	}
	return text(used) + " of " + text(limit)
}

func rateText(r *apiv1.SubmitRate) string {
	if r.GetN() == 0 {
		return "-"
	}
	return fmt.Sprintf("%d/%s", r.GetN(), output.Millis(r.GetPeriodMs()))
}

func namespaceShowCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "show NAME",
		Short:       "Show a namespace's contents, usage and quotas",
		Example:     cli.Examples("fanfold namespace show eu"),
		Annotations: cli.DashboardControl("page namespaces"),
		Args:        cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := getNamespace(a, cmd, args[0])
			if err != nil {
				return err
			}
			return a.Printer().Message(n, func(rows *output.Rows) {
				row := namespaceRow(n)
				for i, title := range []string{"namespace", "unfinished jobs", "bytes", "submissions", "running tasks",
					"finished jobs", "workers", "state"} {
					rows.Add(title, row[i])
				}
				rows.Add("waiting tasks", n.GetWaitingTasks())
				rows.Add("schedules", n.GetSchedules())
				rows.Add("webhooks", n.GetWebhooks())
				rows.Add("batches", n.GetBatches())
			})
		},
	}
}

func getNamespace(a *cli.App, cmd *cobra.Command, name string) (*apiv1.Namespace, error) {
	client, err := a.Client()
	if err != nil {
		return nil, err
	}
	answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetNamespace,
		&apiv1.GetNamespaceRequest{Name: name})
	return answer.GetNamespace(), err
}

func namespaceSetCmd(a *cli.App) *cobra.Command {
	var jobs, bytes, rate, slots string
	cmd := &cobra.Command{
		Use:   "set NAME [--jobs N] [--bytes SIZE] [--rate N/PERIOD] [--slots N]",
		Short: "Set a namespace's quotas",
		Example: cli.Examples(
			"fanfold namespace set eu --jobs 100000 --bytes 10GB --rate 500/1s --slots 50",
			"fanfold namespace set eu --rate none",
		),
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: `Sets a namespace's quotas. Quotas that you omit are unchanged; the value none removes one.

Submissions over --jobs or --bytes are rejected. Submissions over --rate are told when to retry,
which clients do automatically. Tasks over --slots wait.`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			quota := new(apiv1.Quota)
			for _, limit := range []struct {
				flag, text string
				to         **uint64
				read       func(string) (uint64, error)
			}{{"jobs", jobs, &quota.Jobs, cli.ParseCount}, {"bytes", bytes, &quota.Bytes, output.ParseBytes},
				{"slots", slots, &quota.Slots, cli.ParseCount}} {
				if !cmd.Flags().Changed(limit.flag) {
					continue
				}
				n := uint64(0)
				if limit.text != "none" {
					n, err = limit.read(limit.text)
					if err == nil && n == 0 {
						err = fmt.Errorf("a quota must be positive; use none to remove it")
					}
					if err != nil {
						return exit.Usagef("--%s %q: %v", limit.flag, limit.text, err)
					}
				}
				*limit.to = &n
			}
			if cmd.Flags().Changed("rate") {
				quota.Rate = new(apiv1.SubmitRate)
				if rate != "none" {
					if quota.Rate.N, quota.Rate.PeriodMs, err = cli.ParseRate("--rate", rate); err != nil {
						return err
					}
				}
			}
			if quota.Jobs == nil && quota.Bytes == nil && quota.Slots == nil && quota.Rate == nil {
				return exit.Usagef("at least one of --jobs, --bytes, --rate and --slots is required; a namespace without quotas needs no setup")
			}
			_, err = a.Call(cmd.Context(), apiv1connect.FanfoldClient.SetNamespace,
				&apiv1.SetNamespaceRequest{Name: args[0], Quota: quota})
			return a.Done(err, "namespace %s updated", args[0])
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&jobs, "jobs", "", "maximum number of unfinished jobs, or none")
	flags.StringVar(&bytes, "bytes", "", "maximum total size of inputs, results and replies, such as 10GB, or none")
	flags.StringVar(&rate, "rate", "", "maximum submission rate, such as 500/1s, or none")
	flags.StringVar(&slots, "slots", "", "maximum number of running tasks, or none")
	return cmd
}

func namespaceDeleteCmd(a *cli.App) *cobra.Command {
	var confirmed, dryRun bool
	cmd := &cobra.Command{
		Use:     "delete NAME [--yes | --dry-run]",
		Short:   "Permanently delete a namespace and everything in it",
		Example: cli.Examples("fanfold namespace delete staging"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		Long: "Shows the namespace's contents, asks you to confirm its name, and then deletes everything in it:\n" +
			"jobs (including running ones) and their results, schedules, webhooks, batches, limits and\n" +
			"quotas. The namespace accepts no new work from then on. Deletion runs in the background;\n" +
			"`fanfold namespace list` shows its progress.",
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := getNamespace(a, cmd, args[0])
			if err != nil {
				return err
			}
			if dryRun {
				return a.PrintPreview(cli.Preview{Jobs: n.GetUnfinishedJobs() + n.GetEndedJobs()},
					"deleting namespace %s would delete %d unfinished and %d finished jobs, %d schedules, %d webhooks and %d batches",
					args[0], n.GetUnfinishedJobs(), n.GetEndedJobs(), n.GetSchedules(), n.GetWebhooks(), n.GetBatches())
			}
			if n.GetDeleting() {
				return a.Done(nil, "namespace %s is already being deleted: %d jobs deleted, %d remaining", args[0],
					n.GetDeletedJobs(), n.GetUnfinishedJobs()+n.GetEndedJobs())
			}
			fmt.Fprintf(a.Err,
				"namespace %s has %d unfinished and %d finished jobs, %d schedules, %d webhooks and %d batches\n",
				args[0], n.GetUnfinishedJobs(), n.GetEndedJobs(), n.GetSchedules(), n.GetWebhooks(), n.GetBatches())
			if !confirmed {
				const prompt = "all of it will be deleted permanently; type the namespace's name to confirm: "
				if err := a.Confirm(cmd.Context(), prompt, args[0], "nothing was deleted"); err != nil {
					return err
				}
			}
			_, err = a.Call(cmd.Context(), apiv1connect.FanfoldClient.DeleteNamespace,
				&apiv1.DeleteNamespaceRequest{Name: args[0]})
			return a.Done(err, "deleting namespace %s: `fanfold namespace list` shows the progress", args[0])
		},
	}
	cmd.Flags().BoolVar(&confirmed, "yes", false, "skip the confirmation prompt")
	cli.DryRunFlag(cmd, &dryRun, "deleted")
	return cmd
}
