package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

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

func scheduleSetCmd(a *cli.App) *cobra.Command {
	var times timingFlags
	var task, workflow, queue, inputFlag, namespace string
	var files []string
	var limits cli.TimeFlags
	var paused bool
	var retain time.Duration
	cmd := &cobra.Command{
		Use:   "set NAME (--cron EXPR [--zone ZONE] | --every DURATION) (GRAPH | --task TASK | --workflow NAME) [-i JSON|@FILE|-]",
		Short: "Create or update a schedule",
		Long: `Creates or updates a schedule. Each scheduled run (tick) submits one job.

When you update a schedule, settings that you omit are unchanged. New timing takes effect from
now; repeating the same timing does not affect runs that are already due. A paused schedule
stays paused.`,
		Example: cli.Examples(
			"fanfold schedule set nightly --cron '0 3 * * *' --zone Europe/Berlin --task report.build",
			"fanfold schedule set cleanup --every 10m --task db.cleanup",
		),
		Args: cronArgs(cobra.RangeArgs(1, 2)),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, args []string) error {
			stored, err := storedSchedule(cmd.Context(), client, namespace, args[0])
			if err != nil {
				return err
			}
			m := stored.GetSchedule()
			existing := m != nil
			if !existing {
				m = &apiv1.Schedule{
					Namespace: namespace, Name: args[0], Input: &apiv1.Value{Inline: []byte("null")}, Paused: paused,
				}
			}
			if err := times.fill(m); err != nil {
				return err
			}
			if err := times.checkEnd(m); err != nil {
				return err
			}
			registered, err := a.RegisteredWorkflow(cmd.Context(), namespace, workflow, m.GetOptions().GetVersion(),
				task != "" || len(args) > 1)
			if err == nil {
				inputFlag, err = cli.FilesInput(registered, files, inputFlag)
			}
			if err != nil {
				return err
			}
			if registered != nil {
				m.Workflow = workflow
			}
			graph, err := setGraph(a, m, task, queue, args[1:], &limits)
			if err != nil {
				return err
			}
			if unset := limits.NoDefaults(m.GetOptions().GetNoDefaults()); len(unset) > 0 {
				if m.Options == nil {
					m.Options = new(apiv1.JobOptions)
				}
				m.Options.NoDefaults = unset
			}
			if !existing || cmd.Flags().Changed("input") || len(files) > 0 {
				input, err := a.ReadInput(inputFlag)
				if err != nil {
					return err
				}
				typed := statusview.ScheduleInput(m, input)
				if err := cli.CheckInput(cmd.Context(), cmd, client, typed); err != nil {
					return err
				}
				m.Input = &apiv1.Value{Inline: input}
			}
			if retain != 0 {
				m.RetainMs = userinput.Millis(retain)
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetSchedule,
				&apiv1.SetScheduleRequest{Schedule: m, ExpectedRevision: stored.GetRevision()})
			if err != nil {
				return withCronHint(err, times.cron)
			}
			if graph != nil {
				a.NoteMissingWorkers(cmd.Context(), client, namespace, graph)
			}
			done := "set"
			if answer.GetExisting() {
				done = "changed"
			}
			fmt.Fprintf(a.Err, "schedule %s is %s\n", args[0], done)
			noteNextRuns(cmd.Context(), a, client, m, times.cron)
			return nil
		}),
	}
	times.add(cmd)
	times.addPolicies(cmd)
	limits.AddStepFlags(cmd)
	cmd.Flags().StringVar(&task, "task", "", "run this single task instead of a graph")
	cli.WorkflowFlags(cmd, &workflow, &files)
	cmd.Flags().StringVar(&queue, "queue", "",
		`queue for the jobs' tasks (default: as set in the graph, or "default" with --task)`)
	cmd.Flags().StringVarP(&inputFlag, "input", "i", "null", "job input, up to 256 KiB: JSON, @FILE, or - for stdin")
	cli.ForceInputFlag(cmd)
	cli.NamespaceFlag(cmd, &namespace)
	userinput.PositiveDurationVar(cmd.Flags(), &retain, "retain", 0, "omit the flag for the default",
		"retention period after the job finishes (default: depends on its final state)")
	cmd.Flags().BoolVar(&paused, "paused", false, "create the schedule paused")
	return cmd
}

// setGraph applies the flags and arguments to a schedule's graph, and returns that. It returns nil
// for a schedule that runs a workflow by name.
func setGraph(a *cli.App, m *apiv1.Schedule, task, queue string, args []string, limits *cli.TimeFlags) (graph *dag.Graph, err error) {
	switch keeps := task == "" && len(args) == 0; {
	case keeps && m.GetWorkflow() != "":
		m.Graph = nil
		if queue != "" || limits.ChangesSteps() {
			err = exit.Usagef("a workflow that is scheduled by name has its own queues, retries and timeouts: omit those flags")
		}
		return nil, err
	case keeps && m.GetGraph() != nil:
		graph, err = cli.WithQueue(m.GetGraph(), queue)
	default:
		graph, err = a.ReadGraph(task, queue, args)
		if err == nil && task != "" && m.GetWorkflow() == "" {
			graph, err = keepTaskSettings(graph, m.GetGraph())
		}
	}
	if err == nil {
		graph, err = limits.Override(graph)
	}
	if err == nil {
		m.Graph, m.Workflow = dag.Encode(graph), ""
	}
	return graph, err
}

// storedSchedule returns the named schedule, or nil if it does not exist.
func storedSchedule(
	ctx context.Context, client *apiclient.Client, namespace, name string,
) (*apiv1.ScheduleStatus, error) {
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetSchedule,
		&apiv1.GetScheduleRequest{Namespace: namespace, Name: name})
	if code, _ := exit.Of(err); code == exit.NotFound {
		return nil, nil
	}
	return answer.GetSchedule(), err
}

// noteNextRuns prints the next run times of a schedule on standard error, in its time zone. It
// ignores errors, because the schedule is already saved.
func noteNextRuns(ctx context.Context, a *cli.App, client *apiclient.Client, m *apiv1.Schedule, cron string) {
	if note := userinput.CronNote(cron); note != "" {
		fmt.Fprintln(a.Err, "note:", note)
	}
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.PreviewSchedule, &apiv1.PreviewScheduleRequest{
		Namespace: m.GetNamespace(), What: &apiv1.PreviewScheduleRequest_Name{Name: m.GetName()}, Count: 3})
	if err != nil {
		return
	}
	var ticks []string
	for _, t := range answer.GetTicks() {
		ticks = append(ticks, t.GetLocal())
	}
	switch {
	case m.GetPaused():
		fmt.Fprintf(a.Err, "note: the schedule is paused; resume it with `%s`\n",
			wording.CommandOn(m.GetNamespace(), m.GetName(), "schedule", "resume"))
	case len(ticks) == 0 && m.GetEndMs() != 0:
		fmt.Fprintln(a.Err, "note: the schedule has no future runs; --end none removes its end time")
	case len(ticks) == 0:
		fmt.Fprintln(a.Err, "note: the schedule has no future runs")
	default:
		fmt.Fprintln(a.Err, "next runs:", strings.Join(ticks, ", "))
	}
}

func schedulePreviewCmd(a *cli.App) *cobra.Command {
	var times timingFlags
	var namespace, from string
	var count uint32
	cmd := &cobra.Command{
		Use:         "preview (NAME | --cron EXPR [--zone ZONE] | --every DURATION)",
		Short:       "List the next run times of a schedule or cron expression",
		Example:     cli.Examples("fanfold schedule preview --cron '0 9 * * MON-FRI' --zone America/New_York"),
		Annotations: cli.DashboardControl("page schedule"),
		Args:        cronArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			adHoc := times.cron != "" || times.every != 0
			if adHoc == (len(args) == 1) {
				return exit.Usagef("preview takes either a schedule name, --cron or --every")
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			var zone *time.Location
			q := &apiv1.PreviewScheduleRequest{Namespace: namespace, Count: count}
			if adHoc {
				m := &apiv1.Schedule{Namespace: namespace}
				if err := times.fill(m); err != nil {
					return err
				}
				zone, _ = zoneOf(m) // fill has validated the zone
				q.What = &apiv1.PreviewScheduleRequest_Schedule{Schedule: m}
			} else {
				q.What = &apiv1.PreviewScheduleRequest_Name{Name: args[0]}
				if from != "" {
					if zone, err = storedZone(cmd.Context(), client, namespace, args[0]); err != nil {
						return err
					}
				}
			}
			if q.FromMs, err = cli.ParseTime("from", from, zone); err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PreviewSchedule, q)
			if err != nil {
				return withCronHint(err, times.cron)
			}
			if note := userinput.CronNote(times.cron); note != "" {
				fmt.Fprintln(a.Err, "note:", note)
			}
			if from != "" {
				fmt.Fprintln(a.Err, "runs starting at", inZone(q.FromMs, zone))
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("SCHEDULED", "UTC", "FIRED")
				for _, t := range answer.GetTicks() {
					rows.Add(t.GetLocal(), output.UTC(t.GetTickMs()), output.UTC(t.GetDueMs()))
				}
			})
		},
	}
	times.add(cmd)
	cli.NamespaceFlag(cmd, &namespace)
	cmd.Flags().StringVar(&from, "from", "", "list runs from this time on, in the schedule's time zone (default: now)")
	userinput.CountVar(cmd.Flags(), &count, "count", 10, "omit the flag for the default of 10",
		"number of runs to list, up to 1,000")
	return cmd
}

// cronArgs is cli.Args for a command with --cron. The usual cause of extra arguments is an unquoted
// expression, whose asterisks the shell has expanded to file names.
func cronArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		if text := cmd.Flags().Lookup("cron").Value.String(); err != nil && text != "" && !strings.ContainsAny(text, " @") {
			return exit.With(exit.Usage, "quote the expression: --cron '"+text+" * * * *'",
				errors.New("--cron received only "+strconv.Quote(text)+
					": the shell split the rest of the expression into arguments"))
		}
		return cli.Args(check)(cmd, args)
	}
}

// withCronHint adds a hint about expr to a usage error that has none.
func withCronHint(err error, expr string) error {
	if code, hint := exit.Of(err); code == exit.Usage && hint == "" && expr != "" {
		return exit.With(exit.Usage, userinput.CronHint(expr), err)
	}
	return err
}
