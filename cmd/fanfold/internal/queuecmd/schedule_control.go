package queuecmd

import (
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func schedulePauseCmd(a *cli.App) *cobra.Command {
	var note string
	cmd := onSchedule(a, "pause NAME", "Pause a schedule",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PauseSchedule,
				&apiv1.PauseScheduleRequest{Namespace: namespace, Name: name, Note: note})
			return a.Done(err, "schedule %s is paused", name)
		})
	cmd.Example = cli.Examples("fanfold schedule pause nightly --note 'database migration'")
	cmd.Flags().StringVar(&note, "note", "", "note to record on the schedule")
	return cmd
}

func scheduleResumeCmd(a *cli.App) *cobra.Command {
	cmd := onSchedule(a, "resume NAME", "Resume a paused schedule from the current time",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ResumeSchedule,
				&apiv1.ResumeScheduleRequest{Namespace: namespace, Name: name})
			return a.Done(err, "schedule %s resumed", name)
		})
	cmd.Example = cli.Examples("fanfold schedule resume nightly")
	return cmd
}

func scheduleDeleteCmd(a *cli.App) *cobra.Command {
	cmd := onSchedule(a, "delete NAME", "Delete a schedule, but not its jobs",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.DeleteSchedule,
				&apiv1.DeleteScheduleRequest{Namespace: namespace, Name: name})
			return a.Done(err, "schedule %s deleted", name)
		})
	cmd.Example = cli.Examples("fanfold schedule delete nightly")
	return cmd
}

func scheduleTriggerCmd(a *cli.App) *cobra.Command {
	var tick string
	cmd := onSchedule(a, "trigger NAME", "Run a schedule now and print the job ID",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error {
			var zone *time.Location
			var ms int64
			if tick != "" {
				var err error
				if zone, err = storedZone(cmd.Context(), client, namespace, name); err != nil {
					return err
				}
				if ms, err = cli.ParseTime("tick", tick, zone); err != nil {
					return err
				}
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.TriggerSchedule,
				&apiv1.TriggerScheduleRequest{Namespace: namespace, Name: name, Id: ulid.Make().String(), TickMs: ms})
			if err != nil {
				return err
			}
			if ms != 0 {
				fmt.Fprintln(a.Err, "scheduled time:", inZone(ms, zone))
			}
			return a.Printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetId()) })
		})
	cmd.Example = cli.Examples("fanfold schedule trigger nightly")
	cmd.Flags().StringVar(&tick, "tick", "",
		"scheduled time to pass to the job, in the schedule's time zone (default: now)")
	return cmd
}

func scheduleBackfillCmd(a *cli.App) *cobra.Command {
	var from, to string
	cmd := onSchedule(a, "backfill NAME --from TIME [--to TIME]", "Create the missing jobs for past scheduled runs",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error {
			if err := cli.Required(cmd, "from"); err != nil {
				return err
			}
			q := &apiv1.BackfillScheduleRequest{Namespace: namespace, Name: name}
			zone, err := storedZone(cmd.Context(), client, namespace, name)
			if err != nil {
				return err
			}
			if q.FromMs, err = cli.ParseTime("from", from, zone); err != nil {
				return err
			}
			if q.ToMs, err = cli.ParseTime("to", to, zone); err != nil {
				return err
			}
			span := "runs from " + inZone(q.FromMs, zone) + " until " + inZone(q.ToMs, zone)
			total := new(apiv1.BackfillScheduleResponse)
			for {
				answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.BackfillSchedule, q)
				if err != nil {
					return err
				}
				total.Created += answer.GetCreated()
				total.Existing += answer.GetExisting()
				total.Index = answer.GetIndex()
				q.FromMs = answer.GetNextMs()
				if q.FromMs == 0 {
					break
				}
			}
			fmt.Fprintln(a.Err, span)
			return a.Printer().Message(total, func(rows *output.Rows) {
				rows.Add("CREATED", "EXISTING")
				rows.Add(total.GetCreated(), total.GetExisting())
			})
		})
	cmd.Example = cli.Examples("fanfold schedule backfill nightly --from=-7d")
	cmd.Flags().StringVar(&from, "from", "", "start of the range (inclusive), in the schedule's time zone")
	cmd.Flags().StringVar(&to, "to", "-1s", "end of the range (exclusive), which must not be in the future")
	return cmd
}
