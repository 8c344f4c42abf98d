package newer

// Row says from which version some request fields are understood, and what happens before.
type Row struct {
	// Fields are named as in the schema: "Message.field", or "Message.field=value" for a new value of a
	// string or an enum. A row also covers the first fields of a message that came with it.
	Fields []string
	Since  uint32 // the cluster version (docs/formats.md)
	Before Policy
	// Feature completes "does not support" in errors. A new row with Pass and no check by the client
	// says here why it is harmless to ignore the field.
	Feature string

	client clientCheck
}

// Policy is what a node that knows a field does while the cluster's version is below the field's.
type Policy int

const (
	// Reject fails a unary call with CONFLICT. A follower does so too, because its leader might ignore
	// the field.
	Reject Policy = iota + 1
	// ServeLocally answers a read from the node's own state, for the same reason. It does not apply
	// where the read's request is part of another, as the filter of a bulk operation is.
	ServeLocally
	// RejectInHandler leaves the rejection to handwritten code on the leader. It is for streams, and
	// for batches, in which one job or report must not fail the others.
	RejectInHandler
	// Drop means that handwritten code on the leader leaves the field out of its command. Nobody else
	// may drop it: a follower may not have heard yet that the upgrade is finished.
	Drop
	// Pass means that the API does not check the version. An older binary ignores the field.
	Pass
)

// clientCheck is what a client asks its node before it sends a field. By default it asks nothing,
// which is the only choice for a field that an SDK sets by itself.
type clientCheck int

const (
	// askBinary requires that the node's binary knows the field. The answer is cached.
	askBinary clientCheck = iota + 1
	// askCluster requires a finished upgrade, and asks every time. It is for a field whose loss cannot
	// be repaired: a load balancer or a rollback may put another binary behind the same address.
	askCluster
)

// rows lists the fields that were added to existing requests. A new call needs no row, because an
// older node rejects it. The SDK cannot import package fsm, so the tests of cluster/internal/api compare the
// versions with its gates.
var rows = []Row{
	{Since: 2, Before: Pass, Fields: []string{"JobOptions.start_in_ms", "ClusterStatusRequest.brief"}},
	{Since: 2, Before: Drop, Fields: []string{"Unique.by_value"}},
	{
		Since: 2, Before: Pass, client: askBinary, Feature: "lists of jobs by start time",
		Fields: []string{"ListJobsRequest.scheduled"},
	},

	{Since: 3, Before: RejectInHandler, client: askBinary, Feature: "signals", Fields: []string{"Job.signal"}},
	{
		Since: 3, Before: RejectInHandler, client: askBinary, Feature: "jobs that are pinned to a version",
		Fields: []string{"JobOptions.version"},
	},
	{
		Since: 3, Before: Pass, client: askBinary, Feature: "attributes of jobs",
		Fields: []string{"JobOptions.attributes"},
	},
	{
		Since: 3, Before: Pass, client: askBinary, Feature: "lists of jobs by attribute, text or parent",
		Fields: []string{"ListJobsRequest.text", "ListJobsRequest.where", "ListJobsRequest.part_of"},
	},
	{
		Since: 3, Before: Pass, client: askBinary, Feature: "reading partial results or a job's graph",
		Fields: []string{"ReadValueRequest.graph", "ReadValueRequest.partial"},
	},
	{
		Since: 3, Before: Reject, client: askBinary, Feature: "signals",
		Fields: []string{"WebhookSource.signal", "WebhookSource.about"},
	},
	{
		Since: 3, Before: Reject, Feature: "scoped tokens",
		Fields: []string{"CreateTokenRequest.namespaces", "CreateTokenRequest.queues"},
	},
	{Since: 3, Before: Drop, Fields: []string{"Hello.version"}},

	{Since: 4, Before: Pass, Fields: []string{"PutChunkRequest.result", "Hello.items", "Report.items"}},

	{
		Since: 5, Before: ServeLocally, client: askBinary,
		Feature: "lists of jobs by queue, task, fairness key, time or errors",
		Fields: []string{
			"ListJobsRequest.queue", "ListJobsRequest.task", "ListJobsRequest.partition", "ListJobsRequest.time",
			"ListJobsRequest.with_errors",
		},
	},
	{
		Since: 5, Before: Drop,
		Fields: []string{"JobOptions.no_defaults", "Hello.isolate", "TaskKind.defaults", "Failure.stuck"},
	},
	{
		Since: 5, Before: Pass,
		Fields: []string{"ListJobsRequest.with_input", "Progress.awaiting", "ListWorkersRequest.with_running"},
	},

	{
		Since: 6, Before: Reject, client: askBinary, Feature: "requests",
		Fields: []string{"SendSignalRequest.request"},
	},
	{
		Since: 6, Before: RejectInHandler, client: askBinary, Feature: "requests",
		Fields: []string{"JobSignal.request"},
	},
	{
		Since: 6, Before: RejectInHandler, client: askBinary, Feature: "the conflict policy wait and shared scopes",
		Fields: []string{"Unique.shared_scope", "Unique.on_conflict=wait"},
	},
	{
		Since: 6, Before: Reject, client: askBinary, Feature: "redrives of top-level jobs",
		Fields: []string{"StartRedriveRequest.top_level"},
	},
	{Since: 6, Before: RejectInHandler, Fields: []string{"WorkRequest.journal_writes"}},
	{
		Since: 6, Before: Drop,
		Fields: []string{
			"Job.typed_graph", "Schedule.typed_graph", "BatchCallback.typed_graph", "WebhookSource.typed_graph",
			"Report.lease_lost", "Report.replies", "Failure.crash", "Failure.step", "TaskError.details",
		},
	},
	{
		Since: 6, Before: Pass,
		Fields: []string{
			"WatchJobRequest.every_change", "ReadValueRequest.journal", "Hello.sequence",
			"Hello.reports_lost_leases", "TaskError.cause", "PollWorkRequest.supervised",
			"SendWorkRequest.withheld", "ClusterStatusRequest.with_internal_errors",
			"ListAttemptsRequest.earlier_runs",
		},
	},

	{
		Since: 7, Before: Reject, client: askBinary, Feature: "retries from a journal entry",
		Fields: []string{"RetryJobRequest.from", "PreviewRerunRequest.retry_from"},
	},
	{
		Since: 7, Before: RejectInHandler,
		Fields: []string{"Job.workflow", "Schedule.workflow", "SaveTaskRequest.owner"},
	},
	{
		Since: 7, Before: Drop,
		Fields: []string{
			"WorkRequest.unstarted", "Report.unstarted", "Failure.held_at", "JournalRecord.took_ms",
			"JournalRecord.retry", "JournalRecord.request", "JournalWrite.strict", "JournalWrite.calls_below",
			"JournalWrite.more_cases", "JournalWrite.step_timeout_ms",
		},
	},
	{
		Since: 7, Before: Pass,
		Fields: []string{
			"WorkRequest.stopped", "Failure.max_attempts", "Progress.step", "ListJournalRequest.with_current",
			"GetNamespaceRequest.storage",
		},
	},

	{
		Since: 8, Before: Reject, client: askCluster, Feature: "sending changed messages",
		Fields: []string{"RetryJobRequest.resend"},
	},
	{
		Since: 8, Before: ServeLocally, client: askBinary, Feature: "lists of jobs by error",
		Fields: []string{"ListJobsRequest.error", "ListJobsRequest.fingerprint"},
	},
	{Since: 8, Before: RejectInHandler, Fields: []string{"Limit.kind=PAUSE"}},
	{
		Since: 8, Before: Drop,
		Fields: []string{
			"JobOptions.waiting_sender", "JobSignal.sum", "SendSignalRequest.sum", "WorkRequest.slots",
			"Report.begun", "JournalRecord.signal_order", "JournalWrite.signal_window",
		},
	},
	{
		Since: 8, Before: Pass,
		Fields: []string{
			"WatchJobRequest.view", "GetWorkflowRequest.version", "JournalRef.receipt", "Hello.signals",
		},
	},

	{
		Since: 9, Before: Reject, client: askBinary, Feature: "links to questions",
		Fields: []string{"CreateLinkRequest.question"},
	},
	{
		Since: 9, Before: Reject, client: askCluster, Feature: "pauses of one partition",
		Fields: []string{"Limit.partition"},
	},
	{
		Since: 9, Before: Reject, client: askBinary, Feature: "latency targets",
		Fields: []string{"QueueSettings.latency_target_ms"},
	},
	{
		Since: 9, Before: Reject, client: askBinary, Feature: "queue orders",
		Fields: []string{"QueueSettings.started_first"},
	},
	{
		Since: 9, Before: Reject, client: askCluster, Feature: "bulk operations that start jobs or include descendants",
		Fields: []string{"BulkOperation.descendants", "BulkOperation.action=START"},
	},
	{
		Since: 9, Before: ServeLocally, client: askBinary, Feature: "selecting jobs by where they wait",
		Fields: []string{"ListJobsRequest.waiting"},
	},
	{
		Since: 9, Before: ServeLocally, client: askBinary, Feature: "previews for single jobs",
		Fields: []string{"PreviewBulkRequest.jobs"},
	},
	{
		Since: 9, Before: Pass, Feature: "the effects in a preview: a node that ignores this returns none",
		Fields: []string{"PreviewBulkRequest.counted"},
	},
	{Since: 9, Before: Drop, Fields: []string{"JournalRecord.question"}},
	{
		Since: 9, Before: Pass, Feature: "counts of appends: a node that ignores them has no output streams",
		Fields: []string{"Hello.appends", "SaveTaskRequest.appends"},
	},
	{
		Since: 9, Before: Pass, Feature: "activity of a step: without it, the response leaves step_active unset",
		Fields: []string{"KnownJobsRequest.step"},
	},
	{
		Since: 9, Before: Pass, Feature: "partial pages: without them, a node searches until the page is full",
		Fields: []string{"ListJobsRequest.allow_partial"},
	},
	{
		Since: 9, Before: Pass, Feature: "counts of older unsuccessful jobs: the response says whether it has them",
		Fields: []string{"CountJobsRequest.unsuccessful_first"},
	},

	{
		Since: 10, Before: ServeLocally, client: askBinary, Feature: inputSearches,
		Fields: []string{"ListJobsRequest.where_input", "ListJobsRequest.words"},
	},
	{Since: 10, Before: Drop, Fields: []string{"JournalWrite.compensate"}},
	{
		Since: 10, Before: Reject, client: askCluster, Feature: "retries with an input",
		Fields: []string{"PreviewRerunRequest.retry_input"},
	},
	{
		Since: 10, Before: Reject, client: askCluster, Feature: "forks that replace their original",
		Fields: []string{"ForkJobRequest.replace"},
	},
	{
		Since: 10, Before: Pass, Feature: "an older node lists a group for each address, which selects what it counts",
		Fields: []string{"ListDeadGroupsRequest.ignore_addresses", "ListRetriesRequest.ignore_addresses"},
	},

	{
		Since: 11, Before: Reject, client: askCluster, Feature: "retries that name a step",
		Fields: []string{
			"RetryJobWithInputRequest.step", "RetryJobWithInputRequest.no_effect",
			"PreviewRerunRequest.retry_step", "PreviewRerunRequest.retry_no_effect",
		},
	},
	{
		Since: 11, Before: Reject, client: askCluster, Feature: "cancellations without compensation",
		Fields: []string{"CancelJobRequest.no_compensation"},
	},
	{Since: 11, Before: Drop, Fields: []string{"Failure.unreachable_ms"}},
	{
		Since: 11, Before: Pass, Feature: "drains of a chaos test, which an older node never sends",
		Fields: []string{"Hello.accepts_drain"},
	},
}
