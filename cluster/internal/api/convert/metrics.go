package convert

import (
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Counters converts the cluster's cumulative counters.
func Counters(c fsm.Counters) *apiv1.Counters {
	return &apiv1.Counters{
		JobsSubmitted: c.JobsSubmitted, JobsSucceeded: c.JobsSucceeded, JobsFailed: c.JobsFailed, JobsCanceled: c.JobsCanceled,
		Deduplicated: c.Deduplicated, Replaced: c.Replaced, BatchesCreated: c.BatchesCreated, BatchCallbacks: c.BatchCallbacks,
		Grants: c.Grants, Completions: c.Completions, Duplicates: c.Duplicates, Stale: c.Stale,
		Failures: c.Failures, Crashes: c.Crashes, Releases: c.Releases, Dead: c.Dead,
		SessionsOpened: c.SessionsOpened, SessionsLost: c.SessionsLost,
		TimersFired: c.TimersFired, JobsPurged: c.JobsPurged, Snoozes: c.Snoozes,
		Deliveries: c.Deliveries, DeliveryFailures: c.DeliveryFailures,
		Saves: c.Saves, LogLines: c.LogLines, LogLinesDropped: c.LogLinesDropped,
		SchedulesCreated: c.SchedulesCreated, SchedulesDeleted: c.SchedulesDeleted,
		TicksFired: c.TicksFired, TicksSkipped: c.TicksSkipped, TicksMissed: c.TicksMissed, TicksRefused: c.TicksRefused,
		RateLimited: c.RateLimited,
		Discards:    c.Discards, JobsExpired: c.JobsExpired, JobsDiscarded: c.JobsDiscarded,
	}
}

// AddIncidents adds the latest internal errors and repeatedly released tasks to a status.
func AddIncidents(res *apiv1.ClusterStatusResponse, m *fsm.Machine, v *fsm.View) {
	all, _ := v.Incidents() // a node that is closing its state still reports its status
	res.InternalErrors = InternalErrors(all.Recent)
	for _, r := range m.ReleasedTasks() {
		res.ReleasedTasks = append(res.ReleasedTasks, &apiv1.ReleasedTask{Job: r.Job.String(), Step: r.Step, AtMs: r.AtMS})
	}
}

// InternalErrors converts incidents.
func InternalErrors(incidents []fsm.Incident) (all []*apiv1.InternalError) {
	for _, i := range incidents {
		all = append(all, &apiv1.InternalError{
			Index: i.Index, AtMs: i.AtMS, Action: i.Action.String(), Operation: i.Operation, Subject: i.Subject,
		})
	}
	return all
}

// HistoryPoint converts one sample of the metrics history.
func HistoryPoint(p metrichistory.Point) *apiv1.HistoryPoint {
	return &apiv1.HistoryPoint{
		Started: p.Started, Succeeded: p.Succeeded, Failed: p.Failed, Stopped: p.Stopped,
		Backlog: p.Backlog, RunMs: p.RunMS,
		WaitP50Ms: int64(p.WaitP50), WaitP99Ms: int64(p.WaitP99), RunP50Ms: int64(p.RunP50), RunP99Ms: int64(p.RunP99),
	}
}

// HistoryMark converts an event of the metrics history. It returns nil for the zero mark.
func HistoryMark(m metrichistory.Mark) *apiv1.HistoryMark {
	if m.Kind == "" {
		return nil
	}
	return &apiv1.HistoryMark{AtMs: m.AtMS, Kind: m.Kind, Name: m.Name}
}
