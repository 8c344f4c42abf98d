package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) scheduleList() *cobra.Command {
	var request apiv1.ListSchedulesRequest
	cmd := &cobra.Command{
		Use: "list", Short: "List schedules", Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListSchedules, &request)
			if err != nil {
				return err
			}
			a.noteNextPage(answer.GetNextPageToken())
			return a.printer().Message(answer, func(rows *output.Rows) {
				rows.Add("NAME", "WORKFLOW", "WHEN", "NEXT", "LAST", "RUNNING", "STATE", "NOTE")
				for _, s := range answer.GetSchedules() {
					rows.Add(s.GetSchedule().GetName(), s.GetWorkflow(), timesText(s.GetSchedule()), output.UTC(s.GetNextTickMs()),
						output.UTC(s.GetLastTickMs()), s.GetRunning(), scheduleState(s), listNote(s))
				}
			})
		},
	}
	namespaceFlag(cmd, &request.Namespace)
	userinput.CountVar(cmd.Flags(), &request.PageSize, "limit", 100, "omit the flag for the default of 100", "maximum number of schedules to list")
	cmd.Flags().StringVar(&request.PageToken, "after", "", "page token printed by the previous call")
	return cmd
}

func timesText(s *apiv1.Schedule) string {
	text := s.GetCron()
	if text == "" {
		text = "every " + (time.Duration(s.GetEveryMs()) * time.Millisecond).String()
	}
	if s.GetZone() != "" {
		text += " in " + s.GetZone()
	}
	return text
}

func scheduleState(s *apiv1.ScheduleStatus) string {
	switch {
	case s.GetSchedule().GetPaused():
		return "paused"
	case s.GetNextTickMs() == 0:
		return "ended"
	}
	return "active"
}

// listNote returns a schedule's note, and the job that caused its last run to be skipped or to
// wait.
func listNote(s *apiv1.ScheduleStatus) string {
	note, h := s.GetNote(), s.GetHolding()
	if h == nil || len(s.GetRecent()) == 0 || s.GetRecent()[0].GetOutcome() != "SKIPPED" && s.GetWaitingTickMs() == 0 {
		return note
	}
	held := "blocked by job " + h.GetJob() + ", " + h.GetState()
	if h.GetUntilMs() != 0 {
		held += " until " + output.UTC(h.GetUntilMs())
	}
	if note != "" {
		held = note + "; " + held
	}
	return held
}
