package metrics

import (
	"reflect"

	"github.com/prometheus/client_golang/prometheus"
)

// total is a counter in the replicated state. It survives restarts, and every node reports the same
// value.
type total struct{ field, name, help string }

// counted lists the totals, by their fields in fsm.Counters.
var counted = []total{
	{"JobsSubmitted", "jobs_submitted_total", "Jobs created."},
	{"JobsSucceeded", "jobs_succeeded_total", "Jobs that finished as SUCCESS."},
	{"JobsFailed", "jobs_failed_total", "Jobs that finished as FAILURE."},
	{"JobsCanceled", "jobs_canceled_total", "Jobs that finished as CANCELED."},
	{"Deduplicated", "jobs_deduplicated_total", "Submissions that returned an existing unique job."},
	{"Replaced", "jobs_replaced_total", "Waiting jobs replaced by a newer job with the same unique key."},
	{"JobsExpired", "jobs_expired_total", "Jobs that expired before they started."},
	{"JobsPurged", "jobs_deleted_total", "Finished jobs deleted by retention or on request."},
	{"JobsDiscarded", "dead_jobs_discarded_total",
		"Jobs deleted from the dead-letter queue with `DiscardJob`. Purges and bulk deletions do not count."},
	{"Grants", "attempts_begun_total", "Attempts dispatched to workers."},
	{"Completions", "tasks_completed_total", "Tasks whose result was accepted."},
	{"Failures", "attempts_failed_total", "Attempts that failed with an error."},
	{"Crashes", "attempts_lost_total", "Attempts lost with their worker."},
	{"Releases", "attempts_returned_total", "Attempts that a worker released, for example at shutdown."},
	{"Snoozes", "attempts_snoozed_total", "Attempts that snoozed their task."},
	{"Discards", "tasks_discarded_total", "Tasks that discarded themselves."},
	{"Dead", "tasks_dead_total", "Tasks that failed permanently."},
	{"Duplicates", "results_repeated_total", "Duplicate reports of an accepted result."},
	{"Stale", "reports_stale_total", "Reports rejected because their lease had ended."},
	{"SessionsOpened", "workers_joined_total", "Worker sessions opened."},
	{"SessionsLost", "workers_lost_total", "Worker sessions that ended without a graceful shutdown."},
	{"TimersFired", "timers_fired_total", "Timers fired: delays, retries and timeouts."},
	{"Saves", "checkpoints_saved_total", "Checkpoints saved by tasks."},
	{"LogLines", "task_log_lines_total", "Lines logged by tasks."},
	{"LogLinesDropped", "task_log_lines_dropped_total", "Task log lines dropped at a size limit."},
	{"BatchesCreated", "batches_created_total", "Batches created."},
	{"BatchCallbacks", "batch_callbacks_total", "Batch callback jobs created."},
	{"Deliveries", "webhooks_delivered_total", "Webhooks delivered."},
	{"DeliveryFailures", "webhook_attempts_failed_total", "Failed webhook delivery attempts."},
	{"SchedulesCreated", "schedules_created_total", "Schedules created."},
	{"SchedulesDeleted", "schedules_deleted_total", "Schedules deleted."},
	{"TicksFired", "schedule_ticks_fired_total", "Scheduled runs that created a job."},
	{"TicksSkipped", "schedule_ticks_skipped_total", "Scheduled runs skipped because an earlier run was unfinished."},
	{"TicksMissed", "schedule_ticks_missed_total", "Scheduled runs missed because their time had passed."},
	{"TicksRefused", "schedule_ticks_refused_total", "Scheduled runs whose job was rejected."},
	{"RateLimited", "rate_limited_total", "Attempts requeued because the task reported an external rate limit."},
}

// totals collects the counters in counted.
type totals struct{ *catchUp }

func (t total) desc() *prometheus.Desc { return describe(t.name, t.help) }

func (totals) Describe(to chan<- *prometheus.Desc) {
	for _, t := range counted {
		to <- t.desc()
	}
}

func (n totals) Collect(to chan<- prometheus.Metric) {
	if !n.caughtUp() {
		return
	}
	v := n.Machine().View()
	c := reflect.ValueOf(v.Counters())
	_ = v.Close() // read-only, so the error does not matter
	for _, t := range counted {
		counter(to, t.desc(), c.FieldByName(t.field).Uint())
	}
}
