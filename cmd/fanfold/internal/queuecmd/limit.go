package queuecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func limitCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("limit", "Manage rate limits, concurrency limits and pauses of tasks", limitListCmd(a),
		limitSetCmd(a), limitDeleteCmd(a))
	cmd.Example = cli.Examples(
		"fanfold limit set queue mail --rate 100/1m",
		"fanfold limit list",
	)
	return cmd
}

func limitListCmd(a *cli.App) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "List limits with their current usage, and paused tasks",
		Example:     cli.Examples("fanfold limit list"),
		Annotations: cli.DashboardControl("page limits"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, _ []string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListLimits,
				&apiv1.ListLimitsRequest{Namespace: namespace})
			if err != nil {
				return err
			}
			noteUnmatched(cmd.Context(), a, client, answer.GetLimits()...)
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("ON", "NAME", "LIMIT", "EACH", "HELD", "PARTITIONS", "STATE")
				for _, s := range slices.Concat(answer.GetLimits(), answer.GetPauses()) {
					l, each, partitions := s.GetLimit(), "all", "-"
					if l.GetPerPartition() {
						each, partitions = "partition", fmt.Sprint(s.GetPartitions())
					}
					if l.GetPartition() != "" {
						each = "only " + l.GetPartition()
					}
					rows.Add(strings.ToLower(l.GetScope()), l.GetName(), limitText(l), each, s.GetHeld(), partitions,
						LimitState(s, time.Now()))
				}
			})
		}),
	}
	cli.NamespaceFlag(cmd, &namespace)
	return cmd
}

func limitText(l *apiv1.Limit) string {
	period := (time.Duration(l.GetPeriodMs()) * time.Millisecond).String()
	switch l.GetKind() {
	case "PAUSE":
		if l.GetPerPartition() {
			return "pause (reported by a handler)"
		}
		return "pause"
	case "RATE":
		return fmt.Sprintf("rate %d/%s burst %d", l.GetN(), period, l.GetBurst())
	case "WINDOW":
		return fmt.Sprintf("window %d/%s", l.GetN(), period)
	}
	return fmt.Sprintf("concurrency %d", l.GetN())
}

// LimitState describes whether a limit admits a task at the time now.
func LimitState(s *apiv1.LimitStatus, now time.Time) string {
	switch {
	case !s.GetFull():
		return "open"
	case s.GetFreeMs() == 0:
		return "full"
	case s.GetFreeMs() <= now.UnixMilli(): // it was full at the last log entry, and has had room since
		return "open"
	case s.GetLimit().GetKind() == "PAUSE":
		return "paused for " + output.Duration(time.UnixMilli(s.GetFreeMs()).Sub(now))
	}
	return "full for " + output.Duration(time.UnixMilli(s.GetFreeMs()).Sub(now))
}

// limitFlags are the flags that identify and configure a limit.
type limitFlags struct {
	namespace, rate, window string
	concurrency, burst      uint64
	pause                   time.Duration
	perPartition            bool
	kind, partition         string
}

func limitSetCmd(a *cli.App) *cobra.Command {
	var f limitFlags
	cmd := &cobra.Command{
		Use:   "set (queue|task) NAME (--rate N/PERIOD | --window N/PERIOD | --concurrency N | --pause DURATION)",
		Short: "Create or update a rate limit or concurrency limit, or pause a task",
		Example: cli.Examples(
			"fanfold limit set queue mail --rate 100/1m --burst 10",
			"fanfold limit set task report.build --concurrency 2 --per-partition",
			"fanfold limit set task mail.send --pause 2h",
			"fanfold limit set task mail.send --pause 2h --partition acme",
		),
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			limit, err := f.limit(args)
			if err != nil {
				return err
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			request := &apiv1.SetLimitRequest{Limit: limit}
			if f.rate != "" && !cmd.Flags().Changed("burst") {
				if err := keepBurst(cmd.Context(), client, request); err != nil {
					return err
				}
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetLimit, request)
			if err == nil {
				noteUnmatched(cmd.Context(), a, client, &apiv1.LimitStatus{Limit: limit})
			}
			if f.partition != "" {
				return a.Done(err, "task %s is paused for %s in partition %s",
					args[1], output.Duration(f.pause), f.partition)
			}
			if f.pause != 0 {
				return a.Done(err, "task %s is paused for %s", args[1], output.Duration(f.pause))
			}
			return a.Done(err, "limit on %s %s set to %s", args[0], args[1], limitText(limit))
		},
	}
	cmd.Flags().StringVar(&f.rate, "rate", "", "rate limit with evenly spaced starts, as N/PERIOD, such as 100/1m")
	userinput.CountVar(cmd.Flags(), &f.burst, "burst", 1, "omit the flag for the default",
		"number of tasks that may start at once after an idle period, with --rate")
	cmd.Flags().StringVar(&f.window, "window", "",
		"sliding-window limit, as N/PERIOD: at most N tasks start in any window of that length")
	userinput.CountVar(cmd.Flags(), &f.concurrency, "concurrency", 0,
		"to stop all tasks, use `fanfold queue pause`, or --pause for one task",
		"maximum number of tasks running at once")
	userinput.PositiveDurationVar(cmd.Flags(), &f.pause, "pause", 0, "to lift a pause, use `fanfold limit delete`",
		"start no task of this name for this long, up to 30d")
	cmd.Flags().BoolVar(&f.perPartition, "per-partition", false,
		"apply the limit separately to each partition (fairness key)")
	userinput.NonEmptyVar(cmd.Flags(), &f.partition, "partition", "", "with --pause, pause only this partition")
	cli.NamespaceFlag(cmd, &f.namespace)
	return cmd
}

// keepBurst gives a rate the burst of the one that it replaces.
func keepBurst(ctx context.Context, client *apiclient.Client, q *apiv1.SetLimitRequest) error {
	to := q.GetLimit()
	known, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListLimits,
		&apiv1.ListLimitsRequest{Namespace: to.GetNamespace()})
	if old := statusview.FindLimit(known, to); old != nil {
		to.Burst = old.GetLimit().GetBurst()
		q.ExpectedRevision = old.GetRevision()
	}
	return err
}

func (f *limitFlags) limit(args []string) (*apiv1.Limit, error) {
	l, err := f.identity(args)
	if err != nil {
		return nil, err
	}
	given := 0
	for _, on := range []bool{f.rate != "", f.window != "", f.concurrency != 0, f.pause != 0} {
		if on {
			given++
		}
	}
	if given != 1 {
		return nil, exit.Usagef("exactly one of --rate, --window, --concurrency and --pause is required")
	}
	switch {
	case f.rate == "" && f.burst != 1:
		return nil, exit.Usagef("--burst applies only to --rate")
	case f.rate != "":
		l.Kind, l.Burst = "RATE", f.burst
		l.N, l.PeriodMs, err = cli.ParseRate("--rate", f.rate)
	case f.pause != 0:
		l.Kind = "PAUSE"
		l.PeriodMs = userinput.Millis(f.pause)
	case f.window != "":
		l.Kind = "WINDOW"
		l.N, l.PeriodMs, err = cli.ParseRate("--window", f.window)
	default:
		l.Kind, l.N = "CONCURRENCY", f.concurrency
	}
	return l, err
}

func (f *limitFlags) identity(args []string) (*apiv1.Limit, error) {
	scope := strings.ToUpper(args[0])
	if scope != "QUEUE" && scope != "TASK" {
		return nil, exit.Usagef("invalid limit scope %q: use queue or task", args[0])
	}
	return &apiv1.Limit{
		Namespace: f.namespace, Scope: scope, Name: args[1], PerPartition: f.perPartition, Kind: strings.ToUpper(f.kind),
		Partition: f.partition,
	}, nil
}

func limitDeleteCmd(a *cli.App) *cobra.Command {
	var f limitFlags
	cmd := &cobra.Command{
		Use:   "delete (queue|task) NAME --kind (rate|window|concurrency|pause)",
		Short: "Delete a limit, or lift the pauses of a task",
		Example: cli.Examples(
			"fanfold limit delete queue mail --kind rate",
			"fanfold limit delete task mail.send --kind pause",
		),
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Required(cmd, "kind"); err != nil {
				return err
			}
			limit, err := f.identity(args)
			if err != nil {
				return err
			}
			_, err = a.Call(cmd.Context(), apiv1connect.FanfoldClient.DeleteLimit,
				&apiv1.DeleteLimitRequest{Limit: limit})
			return a.Done(err, "limit on %s %s deleted (%s)", args[0], args[1], strings.ToLower(f.kind))
		},
	}
	cmd.Flags().StringVar(&f.kind, "kind", "", "kind of limit: rate, window, concurrency or pause")
	cmd.Flags().BoolVar(&f.perPartition, "per-partition", false,
		"delete the per-partition limit, or only the pauses that handlers reported")
	userinput.NonEmptyVar(cmd.Flags(), &f.partition, "partition", "", "lift the pause that was set for this partition")
	cli.NamespaceFlag(cmd, &f.namespace)
	return cmd
}
