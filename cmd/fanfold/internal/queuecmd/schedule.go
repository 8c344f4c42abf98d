package queuecmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func scheduleCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("schedule", "Manage cron and interval schedules", scheduleSetCmd(a), scheduleListCmd(a),
		scheduleShowCmd(a), schedulePreviewCmd(a),
		schedulePauseCmd(a), scheduleResumeCmd(a), scheduleTriggerCmd(a), scheduleBackfillCmd(a), scheduleDeleteCmd(a))
	cmd.Example = cli.Examples(
		"fanfold schedule set cleanup --every 10m --task db.cleanup",
		"fanfold schedule list",
	)
	return cmd
}

// onSchedule returns a command whose argument is a schedule name.
func onSchedule(a *cli.App, use, short string, do cli.NameAction) *cobra.Command {
	return a.OnName(use, short, a.CompleteSchedule(), do)
}

func scheduleListCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListSchedulesRequest
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "List schedules",
		Example:     cli.Examples("fanfold schedule list"),
		Annotations: cli.DashboardControl("page schedules"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListSchedules, &request)
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("NAME", "WORKFLOW", "WHEN", "NEXT", "LAST", "RUNNING", "STATE", "NOTE")
				for _, s := range answer.GetSchedules() {
					lastMS := s.GetLastTickMs()
					if lastMS == 0 && len(s.GetRecent()) > 0 { // it has only been triggered or backfilled
						lastMS = s.GetRecent()[0].GetTickMs()
					}
					rows.Add(s.GetSchedule().GetName(), s.GetWorkflow(), timesText(s.GetSchedule()),
						output.UTC(s.GetNextTickMs()),
						output.UTC(lastMS), s.GetRunning(), scheduleState(s), listNote(s))
				}
			})
		},
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	cli.PageFlags(cmd, "schedules", 100, &request.PageSize, &request.PageToken)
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

// listNote returns a schedule's note, whether its latest run failed, and the job that caused its last
// run to be skipped or to wait.
func listNote(s *apiv1.ScheduleStatus) string {
	note, h := s.GetNote(), s.GetHolding()
	if latestRunFailed(s) {
		note = strings.TrimPrefix(note+"; latest run failed", "; ")
	}
	if h == nil || len(s.GetRecent()) == 0 || (s.GetRecent()[0].GetOutcome() != "SKIPPED" && s.GetWaitingTickMs() == 0) {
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

func scheduleShowCmd(a *cli.App) *cobra.Command {
	cmd := onSchedule(a, "show NAME", "Show a schedule and its recent runs",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetSchedule,
				&apiv1.GetScheduleRequest{Namespace: namespace, Name: name})
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) { showSchedule(rows, answer.GetSchedule()) })
		})
	cmd.Example = cli.Examples("fanfold schedule show nightly")
	cmd.Annotations = cli.DashboardControl("page schedule")
	return cmd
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
		{"start", set.GetStartMs()}, {"end", set.GetEndMs()}, {"next run", s.GetNextTickMs()},
		{"fires at", s.GetNextDueMs()},
		{"last run", s.GetLastTickMs()}, {"waiting run", s.GetWaitingTickMs()},
	} {
		if row.ms != 0 {
			rows.Add(row.name, output.UTC(row.ms))
		}
	}
	rows.Add("running", s.GetRunning())
	if h := s.GetHolding(); h != nil {
		rows.Add("blocked by", "job "+h.GetJob()+", created "+
			output.Duration(time.Since(time.UnixMilli(h.GetSinceMs())))+" ago, "+h.GetState())
		rows.Add("", blockingJobText(h))
		if s.GetSkipped() > 0 || s.GetWaitingTickMs() > 0 {
			cancel := wording.Command(s.GetSchedule().GetNamespace(), "job", "cancel", h.GetJob())
			rows.Add("", "to unblock it, run `"+cancel+"`, or allow concurrent runs with --overlap allow")
		}
	}
	rows.Add("runs", fmt.Sprintf("%d fired, %d skipped, %d missed, %d rejected", s.GetFired(), s.GetSkipped(),
		s.GetMissed(), s.GetRefused()))
	if len(s.GetRecent()) == 0 {
		return
	}
	if len(s.GetRecent()) == recentRuns {
		rows.Add("older runs", olderRunsCommand(s))
	}
	rows.Add()
	rows.Add("SCHEDULED", "DECIDED", "LATE", "OUTCOME", "JOB", "STATE", "DURATION", "NOTE")
	for _, t := range s.GetRecent() {
		late := time.Duration(t.GetAtMs()-t.GetTickMs()) * time.Millisecond
		duration := ""
		if t.GetState() != "" {
			duration = output.Duration(time.Duration(t.GetDurationMs()) * time.Millisecond)
		}
		note := strings.Trim(t.GetReason()+": "+t.GetError(), ": ")
		rows.Add(output.UTC(t.GetTickMs()), output.UTC(t.GetAtMs()), late, t.GetOutcome(), t.GetJob(),
			t.GetState(), duration, note)
	}
}

// recentRuns is how many runs a schedule remembers.
const recentRuns = 10

// olderRunsCommand returns a command that lists the retained jobs of a schedule, along with any
// others of its workflow that mention its name.
func olderRunsCommand(s *apiv1.ScheduleStatus) string {
	set := s.GetSchedule()
	return wording.Command(set.GetNamespace(), "job", "list", "--workflow", s.GetWorkflow(), "--text", set.GetName())
}

// latestRunFailed reports whether the newest run that has created a job has failed.
func latestRunFailed(s *apiv1.ScheduleStatus) bool {
	i := slices.IndexFunc(s.GetRecent(), func(t *apiv1.Tick) bool { return t.GetJob() != "" })
	return i >= 0 && s.GetRecent()[i].GetState() == "FAILURE"
}

// blockingJobText describes what the job that blocks the next runs is waiting for.
func blockingJobText(h *apiv1.HoldingJob) string {
	if h.GetUntilMs() == 0 {
		return h.GetText()
	}
	return h.GetText() + ", " + output.Until(h.GetUntilMs(), time.Now())
}
