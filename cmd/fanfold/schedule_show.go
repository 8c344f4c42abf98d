package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) scheduleShow() *cobra.Command {
	return a.onSchedule("show NAME", "Show a schedule and its recent runs", func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error {
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetSchedule, &apiv1.GetScheduleRequest{Namespace: namespace, Name: name})
		if err != nil {
			return err
		}
		return a.printer().Message(answer, func(rows *output.Rows) { showSchedule(rows, answer.GetSchedule()) })
	})
}

func showSchedule(rows *output.Rows, s *apiv1.ScheduleStatus) {
	set := s.GetSchedule()
	rows.Add("schedule", set.GetName())
	rows.Add("workflow", s.GetWorkflow())
	rows.Add("when", timesText(set))
	if r := s.GetZoneRelease(); r != "" {
		rows.Add("zone rules", r)
	}
	rows.Add("state", scheduleState(s), s.GetNote())
	rows.Add("missed", policyName(set.GetMissed()))
	rows.Add("overlap", policyName(set.GetOverlap()))
	for _, row := range []struct {
		name string
		ms   int64
	}{
		{"start", set.GetStartMs()}, {"end", set.GetEndMs()}, {"next run", s.GetNextTickMs()}, {"fires at", s.GetNextDueMs()},
		{"last run", s.GetLastTickMs()}, {"waiting run", s.GetWaitingTickMs()},
	} {
		if row.ms != 0 {
			rows.Add(row.name, output.UTC(row.ms))
		}
	}
	rows.Add("running", s.GetRunning())
	if h := s.GetHolding(); h != nil {
		rows.Add("blocked by", "job "+h.GetJob()+", created "+output.Duration(time.Since(time.UnixMilli(h.GetSinceMs())))+" ago, "+h.GetState())
		rows.Add("", holdingText(h))
		if s.GetSkipped() > 0 || s.GetWaitingTickMs() > 0 {
			rows.Add("", "to unblock it, run `fanfold job cancel "+h.GetJob()+"`, or allow concurrent runs with --overlap allow")
		}
	}
	rows.Add("runs", fmt.Sprintf("%d fired, %d skipped, %d missed, %d rejected", s.GetFired(), s.GetSkipped(), s.GetMissed(), s.GetRefused()))
	if len(s.GetRecent()) == 0 {
		return
	}
	rows.Add()
	rows.Add("SCHEDULED", "DECIDED", "LATE", "OUTCOME", "JOB", "")
	for _, t := range s.GetRecent() {
		late := time.Duration(t.GetAtMs()-t.GetTickMs()) * time.Millisecond
		rows.Add(output.UTC(t.GetTickMs()), output.UTC(t.GetAtMs()), late, t.GetOutcome(), t.GetJob(), t.GetReason())
	}
}

// blockingJobText describes what the job that blocks the next runs is waiting for.
func holdingText(h *apiv1.HoldingJob) string {
	if h.GetUntilMs() == 0 {
		return h.GetText()
	}
	return h.GetText() + ", " + output.Until(h.GetUntilMs(), time.Now())
}
