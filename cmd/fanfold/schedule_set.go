package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) scheduleSet() *cobra.Command {
	var times scheduleTimes
	var task, queue, inputFlag, namespace string
	var limits timeFlags
	var paused bool
	var retain time.Duration
	cmd := &cobra.Command{
		Use:   "set NAME (--cron EXPR [--zone ZONE] | --every DURATION) (GRAPH | --task TASK) [-i JSON|@FILE|-]",
		Short: "Create or update a schedule",
		Long: `Creates or updates a schedule. Each scheduled run (tick) submits one job.

When you update a schedule, settings that you omit are unchanged. New timing takes effect from
now; repeating the same timing does not affect runs that are already due. A paused schedule
stays paused.`,
		Args: cronArguments(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			m, err := storedSchedule(cmd.Context(), client, namespace, args[0])
			if err != nil {
				return err
			}
			existing := m != nil
			if !existing {
				m = &apiv1.Schedule{Namespace: namespace, Name: args[0], Input: &apiv1.Value{Inline: []byte("null")}, Paused: paused}
			}
			if err := times.fill(m); err != nil {
				return err
			}
			if err := times.over(m); err != nil {
				return err
			}
			var graph *dag.Graph
			if existing && task == "" && len(args) == 1 {
				graph, err = inQueue(m.GetGraph(), queue)
			} else {
				graph, err = a.readGraph(task, queue, args[1:])
			}
			if err == nil {
				graph, err = limits.override(graph)
			}
			if err != nil {
				return err
			}
			m.Graph = dag.Encode(graph)
			if unset := limits.noDefaults(m.GetOptions().GetNoDefaults()); len(unset) > 0 {
				if m.Options == nil {
					m.Options = new(apiv1.JobOptions)
				}
				m.Options.NoDefaults = unset
			}
			if !existing || cmd.Flags().Changed("input") {
				input, err := a.readInput(inputFlag)
				if err != nil {
					return err
				}
				m.Input = &apiv1.Value{Inline: input}
			}
			if retain != 0 {
				m.RetainMs = userinput.Millis(retain)
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetSchedule, &apiv1.SetScheduleRequest{Schedule: m})
			if err != nil {
				return withCronHint(err, times.cron)
			}
			a.noteMissing(cmd.Context(), client, namespace, graph)
			done := "set"
			if answer.GetExisting() {
				done = "changed"
			}
			fmt.Fprintf(a.err, "schedule %s is %s\n", args[0], done)
			a.noteTicks(cmd.Context(), client, m, times.cron)
			return nil
		},
	}
	times.add(cmd)
	times.addPolicies(cmd)
	limits.addOfSteps(cmd)
	cmd.Flags().StringVar(&task, "task", "", "run this single task instead of a graph")
	cmd.Flags().StringVar(&queue, "queue", "", `queue for the jobs' tasks (default: as set in the graph, or "default" with --task)`)
	cmd.Flags().StringVarP(&inputFlag, "input", "i", "null", "job input, up to 256 KiB: JSON, @FILE, or - for stdin")
	namespaceFlag(cmd, &namespace)
	userinput.PositiveDurationVar(cmd.Flags(), &retain, "retain", 0, "omit the flag for the default", "retention period after the job finishes (default: depends on its final state)")
	cmd.Flags().BoolVar(&paused, "paused", false, "create the schedule paused")
	return cmd
}

// storedSchedule returns the named schedule, or nil if it does not exist.
func storedSchedule(ctx context.Context, client *apiclient.Client, namespace, name string) (*apiv1.Schedule, error) {
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetSchedule, &apiv1.GetScheduleRequest{Namespace: namespace, Name: name})
	if code, _ := exit.Of(err); code == exit.NotFound {
		return nil, nil
	}
	return answer.GetSchedule().GetSchedule(), err
}

// noteNextRuns prints the next run times of a schedule on standard error, in its time zone. It
// ignores errors, because the schedule is already saved.
func (a *app) noteTicks(ctx context.Context, client *apiclient.Client, m *apiv1.Schedule, cron string) {
	if note := cronNote(cron); note != "" {
		fmt.Fprintln(a.err, "note:", note)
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
		fmt.Fprintf(a.err, "note: the schedule is paused; resume it with `fanfold schedule resume %s`\n", m.GetName())
	case len(ticks) == 0 && m.GetEndMs() != 0:
		fmt.Fprintln(a.err, "note: the schedule has no future runs; --end none removes its end time")
	case len(ticks) == 0:
		fmt.Fprintln(a.err, "note: the schedule has no future runs")
	default:
		fmt.Fprintln(a.err, "next runs:", strings.Join(ticks, ", "))
	}
}
