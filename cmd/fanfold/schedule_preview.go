package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) schedulePreview() *cobra.Command {
	var times scheduleTimes
	var namespace, from string
	var count uint32
	cmd := &cobra.Command{
		Use:   "preview (NAME | --cron EXPR [--zone ZONE] | --every DURATION)",
		Short: "List the next run times of a schedule or cron expression",
		Args:  cronArguments(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			adHoc := times.cron != "" || times.every != 0
			if adHoc == (len(args) == 1) {
				return exit.Usagef("preview takes either a schedule name, --cron or --every")
			}
			client, err := a.client()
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
			if q.FromMs, err = moment("from", from, zone); err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PreviewSchedule, q)
			if err != nil {
				return withCronHint(err, times.cron)
			}
			if note := cronNote(times.cron); note != "" {
				fmt.Fprintln(a.err, "note:", note)
			}
			if from != "" {
				fmt.Fprintln(a.err, "runs starting at", inZone(q.FromMs, zone))
			}
			return a.printer().Message(answer, func(rows *output.Rows) {
				rows.Add("SCHEDULED", "UTC", "FIRED")
				for _, t := range answer.GetTicks() {
					rows.Add(t.GetLocal(), output.UTC(t.GetTickMs()), output.UTC(t.GetDueMs()))
				}
			})
		},
	}
	times.add(cmd)
	namespaceFlag(cmd, &namespace)
	cmd.Flags().StringVar(&from, "from", "", "list runs from this time on, in the schedule's time zone (default: now)")
	userinput.CountVar(cmd.Flags(), &count, "count", 10, "omit the flag for the default of 10", "number of runs to list, up to 1,000")
	return cmd
}
