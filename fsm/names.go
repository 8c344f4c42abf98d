package fsm

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/audit"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/catalog"
	"github.com/fanfold/fanfold/fsm/internal/cron"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/namespaces"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/revision"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/tasklog"
	"github.com/fanfold/fanfold/fsm/internal/tokens"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// This file re-exports what the rest of the server uses from the packages below fsm, so that it
// needs a single import.

type (
	// LogEntry is one committed entry of the replicated log.
	LogEntry = txn.LogEntry
	// QueueStats is the in-memory status of a queue on this replica.
	QueueStats = kernel.QueueStats
	// Options configure a Machine.
	Options = txn.Options
	// Result is the outcome of one log entry: an answer per command, and events for the engine.
	Result = txn.Result
	// Answer is what one command returned.
	Answer = txn.Answer
	// Code classifies a Refusal.
	Code = refusal.Code
	// Refusal is the deterministic rejection of a command, which is the same on every replica.
	Refusal = refusal.Refusal
	// Grant is a new lease: a session's right to run one attempt of a task.
	Grant = txn.Grant
	// Revoke tells a session to stop an attempt whose result is no longer wanted.
	Revoke = txn.Revoke
	// ListedLease is a lease as Machine.SessionLeases lists it.
	ListedLease = kernel.ListedLease
	// Finished is a job that reached a terminal state.
	Finished = txn.Finished
	// HashResult is the state hash at one index, asked for by a HashState command.
	HashResult = txn.HashResult
	// SnapshotMeta is snapshot metadata: the last index and term, and the Raft configuration then.
	SnapshotMeta = kernel.SnapshotMeta
	// Counters are the cluster's exact, replicated totals since its creation.
	Counters = meta.Counters

	// UniqueView is the current state of a job's unique key.
	UniqueView = batches.UniqueView
	// BatchView is a batch as users see it.
	BatchView = batches.BatchView

	// DeadView is a job in the dead-letter queue.
	DeadView = deadletter.DeadView
	// DeadToken is a position in the dead-letter queue, for paging.
	DeadToken = deadletter.DeadToken
	// BulkView is a bulk operation and its progress.
	BulkView = deadletter.BulkView
	// Holdup is what a job waits for in the end.
	Holdup = view.Holdup
	// ContendedKey is a unique key for which due jobs wait.
	ContendedKey = view.ContendedKey
	// TaskLane names the tasks of a route that have one fairness key.
	TaskLane = view.TaskLane
	// SlotHolder is a running attempt that other work waits for.
	SlotHolder = view.SlotHolder
	// ErrorMessages counts the distinct messages of an error group.
	ErrorMessages = job.ErrorMessages

	// Packer compresses log entries before they are proposed.
	Packer = logentry.Packer

	// BatchID identifies a batch. It is a ULID.
	BatchID = record.BatchID
	// BatchState is the state of a batch.
	BatchState = record.BatchState
	// DeliveryRef identifies a webhook delivery within its endpoint.
	DeliveryRef = record.DeliveryRef
	// JobID is a ULID that the submitter chooses, which makes a repeated submission harmless.
	JobID = record.JobID
	// Fence is the fencing token of an attempt: the log index and position of its lease.
	Fence = record.Fence
	// TaskRef names a task.
	TaskRef = record.TaskRef
	// JobState is the state of a job.
	JobState = record.JobState
	// TaskState is the state of a task, and of a step.
	TaskState = record.TaskState

	// ScheduleView is a schedule as users see it.
	ScheduleView = schedules.ScheduleView
	// TickView is a past scheduled run, or a future one in a preview.
	TickView = schedules.TickView
	// CronSpec is a parsed cron expression.
	CronSpec = cron.Spec
	// SignalLink is a link through which a person sends a signal.
	SignalLink = signals.Link
	// ScheduledRun is the job of a scheduled run.
	ScheduledRun = schedules.Run

	// LogFilter selects lines of a job's log.
	LogFilter = tasklog.LogFilter

	// NamespaceView is a namespace as users see it.
	NamespaceView = namespaces.NamespaceView

	// AuditFilter selects audit events.
	AuditFilter = audit.Filter
	// AuditPlace is a position in the audit log, for paging.
	AuditPlace = audit.Place

	// Tokens is an immutable set of the cluster's API tokens.
	Tokens = tokens.Set
	// Token is an API token with its role and scope.
	Token = tokens.Token
	// Bound is the scope of a token.
	Bound = tokens.Bound
	// Role is what the holder of a token may do.
	Role = tokens.Role

	// Route identifies a task type in a queue.
	Route = nodestats.Route
	// Reading is a snapshot of this replica's task statistics.
	Reading = txn.MeterReading
	// Sample holds the statistics of one route for one interval.
	Sample = nodestats.Sample
	// ErrorGroup identifies a group of errors in a namespace.
	ErrorGroup = nodestats.ErrorGroup
	// Histogram counts durations.
	Histogram = nodestats.Histogram
	// Arrival is a live session that has declared a worker version.
	Arrival = txn.VersionedWorker
	// Feed lists the jobs that have changed.
	Feed = kernel.Feed
	// Throttle describes the limit that blocks a waiting task.
	Throttle = dispatch.Throttle
	// Activity is what a job is doing.
	Activity = view.Activity
	// ActivityView is a job's activity with its details.
	ActivityView = view.ActivityView
	// Summary holds the fields of a job that filters and counts need.
	Summary = view.Summary
	// Candidate is a job that a filter examines.
	Candidate = view.Candidate
	// StepActivity is an activity of a step.
	StepActivity = view.StepActivity
	// RetryView is a task in its retry backoff.
	RetryView = view.RetryView

	// RerunStep says what a retry or a fork would do with a step.
	RerunStep = view.RerunStep
	// Fork is a new job that continues from a step of another.
	Fork = view.Fork
	// Reason is one cause of a task not being done.
	Reason = view.Reason
	// AttemptView is one attempt of a task as users see it.
	AttemptView = view.AttemptView
	// AttemptToken is a position in a list of attempts, for paging.
	AttemptToken = view.AttemptToken
	// AttemptFilter selects attempts of one job.
	AttemptFilter = view.AttemptFilter
	// JobUsage counts jobs and the bytes of their inputs and results.
	JobUsage = view.JobUsage
	// Retention limits the finished jobs in one state. Zero fields mean the default age and no
	// limit.
	Retention = view.Retention
	// QueueJobs are the usage and quotas of the jobs whose first step is in a queue.
	QueueJobs = view.QueueJobs
	// JobView is a job as users see it.
	JobView = view.JobView
	// TaskError is an error and the task that returned it.
	TaskError = view.TaskError
	// HaltView describes why and where a job is paused.
	HaltView = view.HaltView
	// StepView is a step of a job as users see it.
	StepView = view.StepView
	// TaskView is one task as users see it.
	TaskView = view.TaskView
	// Declarations are the defaults that workers have announced for their tasks.
	Declarations = txn.Declarations
	// SessionView is a worker's session as users see it.
	SessionView = view.SessionView
	// QueueView is a queue as users see it.
	QueueView = view.QueueView
	// GraphHash identifies a stored graph by its content.
	GraphHash = record.GraphHash
	// Known holds the searchable text of a job.
	Known = view.Known
	// JobFilter selects jobs; empty fields select all.
	JobFilter = view.JobFilter
	// JobScan describes a pass over jobs in the order of their IDs.
	JobScan = view.JobScan
	// Having selects jobs by their attributes.
	Having = view.Having

	// DeliveryState is the state of a webhook delivery.
	DeliveryState = webhooks.DeliveryState
	// SourceView is a webhook source.
	SourceView = webhooks.SourceView
	// EndpointView is a webhook endpoint.
	EndpointView = webhooks.EndpointView
	// DeliveryView is a delivery.
	DeliveryView = webhooks.DeliveryView
)

const (
	CodeExists          = refusal.CodeExists
	CodeNotFound        = refusal.CodeNotFound
	CodeInvalid         = refusal.CodeInvalid
	CodeConflict        = refusal.CodeConflict
	CodeTooLarge        = refusal.CodeTooLarge
	CodeTypeMismatch    = refusal.CodeTypeMismatch
	CodeStale           = refusal.CodeStale
	CodeInternal        = refusal.CodeInternal
	CodeNotEnded        = refusal.CodeNotEnded
	CodeCanceled        = refusal.CodeCanceled
	CodeOverloaded      = refusal.CodeOverloaded
	CodeWebhookPaused   = refusal.CodeWebhookPaused
	CodeQueueDraining   = refusal.CodeQueueDraining
	CodeOverBudget      = refusal.CodeOverBudget
	SaveMax             = worker.MaxCheckpointBytes
	ChunkBytes          = job.ChunkBytes
	VersionManageJobs   = meta.VersionManageJobs
	VersionAnswers      = meta.VersionAnswers
	VersionBreakpoints  = meta.VersionBreakpoints
	VersionConditions   = meta.VersionConditions
	VersionMetricsRole  = meta.VersionMetricsRole
	VersionFinished     = meta.VersionFinished
	VersionRestartCheck = meta.VersionRestartCheck
	VersionBounds       = meta.VersionBounds
	VersionAudit        = meta.VersionAudit
	// VersionDiskPause is the version from which SetDiskPause may be proposed.
	VersionDiskPause = meta.VersionDiskPause

	// VersionSilence is the version from which DetachSessions, SetConnected.silent_ms and the reasons
	// of ReleaseTask may be proposed.
	VersionSilence = meta.VersionSilence
	// VersionHolds is the version from which durable functions may be strict.
	VersionHolds = meta.VersionHolds
	// VersionBulk is the version from which bulk operations may be proposed.
	VersionBulk = meta.VersionBulk
	// VersionCancelKeys is the version from which a bulk cancellation keeps the keys of its jobs.
	VersionCancelKeys = meta.VersionCancelKeys
	// VersionRemovedNodes is the version from which the state records removed nodes.
	VersionRemovedNodes = meta.VersionRemovedNodes
	Version             = meta.Version

	JobRunning  = record.JobRunning
	JobPaused   = record.JobPaused
	JobSuccess  = record.JobSuccess
	JobFailure  = record.JobFailure
	JobCanceled = record.JobCanceled
	TaskBlocked = record.TaskBlocked
	TaskStarted = record.TaskStarted
	TaskSuccess = record.TaskSuccess

	TickRefused = schedules.TickRefused

	QuestionAnswered = signals.QuestionAnswered
	QuestionExpired  = signals.QuestionExpired
	QuestionGone     = signals.QuestionGone

	LogTextMax = tasklog.LogTextMax
	LogTaskMax = tasklog.LogTaskMax

	RoleRead    = tokens.Read
	RoleSubmit  = tokens.Submit
	RoleWork    = tokens.Work
	RoleOperate = tokens.Operate
	RoleAdmin   = tokens.Admin
	RoleBackup  = tokens.Backup
	RoleJoin    = tokens.Join
	RoleMetrics = tokens.Metrics

	WhyNoFreeSlot = view.WhyNoFreeSlot
	WhyRetry      = view.WhyRetry
	WhyRunning    = view.WhyRunning

	DeliveryDelivered = webhooks.DeliveryDelivered
	DeliveryFailed    = webhooks.DeliveryFailed
	SchemeGitHub      = webhooks.SchemeGitHub
)

var (
	// ErrSnapshot is returned for a snapshot that is damaged, cut short, or of another version.
	ErrSnapshot = kernel.ErrSnapshot
	// ErrNotFound is returned by a View for an unknown ID.
	ErrNotFound = job.ErrNotFound
	// CheckAttributes validates the search attributes of a job.
	CheckAttributes = worker.CheckAttributes

	// ErrFormat is returned for a log entry or record in a format that this binary does not
	// support.
	ErrFormat = record.ErrFormat
	// Moves lists every legal transition between task states.
	Moves = record.Moves
)

// WithoutCommands returns a log entry without its commands. It still fires the timers that are due.
func WithoutCommands(data []byte) ([]byte, error) {
	return logentry.WithoutCommands(data)
}

// ForBackup returns a log entry in which the inter-node key is zeroed.
func ForBackup(data []byte) ([]byte, error) { return logentry.ForBackup(data) }

// WithoutTimer returns a log entry that first removes a timer. The timer is given as its key in
// hex, as Machine.ApplyStatus reports it.
func WithoutTimer(data []byte, timer string) ([]byte, error) {
	return logentry.WithoutTimer(data, timer)
}

// ParseBatchState reads a name as String prints it.
func ParseBatchState(name string) (BatchState, bool) {
	return record.ParseBatchState(name)
}

// EncodeEntry returns the data of a log entry.
func EncodeEntry(nowMS int64, cmds []*fsmpb.Command) ([]byte, error) {
	return logentry.EncodeEntry(nowMS, cmds)
}

// AppendHeader begins an entry: the format byte and the proposer's clock in unix milliseconds.
func AppendHeader(b []byte, nowMS int64) []byte {
	return logentry.AppendHeader(b, nowMS)
}

// AppendTimes is AppendHeader with separate elapsed and wall times. It requires cluster version 2.
func AppendTimes(b []byte, nowMS int64, wallMS int64) []byte {
	return logentry.AppendTimes(b, nowMS, wallMS)
}

// AppendCommand adds a command to an entry.
func AppendCommand(b []byte, c *fsmpb.Command) ([]byte, error) {
	return logentry.AppendCommand(b, c)
}

// CommandSize is the most that AppendCommand adds for a command, in bytes.
func CommandSize(c *fsmpb.Command) int {
	return logentry.CommandSize(c)
}

// DecodeEntry reads what EncodeEntry wrote.
func DecodeEntry(data []byte) (*fsmpb.Entry, error) {
	return logentry.DecodeEntry(data)
}

// ParseDeliveryState reads what String wrote.
func ParseDeliveryState(text string) (DeliveryState, bool) {
	return webhooks.ParseDeliveryState(text)
}

// DeliveryID returns a delivery's webhook-id header, which is the same in every attempt.
func DeliveryID(cluster string, r DeliveryRef) string {
	return webhooks.DeliveryID(cluster, r)
}

// ParseDeliveryID reads what DeliveryID wrote.
func ParseDeliveryID(id string) (r DeliveryRef, ok bool) {
	return webhooks.ParseDeliveryID(id)
}

// FoundCluster returns the commands that bootstrap a cluster: its ID, and the highest version that
// all of its initial nodes support.
func FoundCluster(id [16]byte, version uint32) []*fsmpb.Command {
	return kernel.FoundCluster(id, version)
}

// FinishUpgrade returns the command that raises the cluster version.
func FinishUpgrade(version uint32) *fsmpb.Command {
	return kernel.FinishUpgrade(version)
}

// ResumeCluster returns the command that ends the pause of a restored cluster.
func ResumeCluster() *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_ResumeCluster{ResumeCluster: &fsmpb.ResumeCluster{}}}
}

// EachGrant expands lease ranges (Grant.Items) into one grant per lease.
func EachGrant(grants []Grant) []Grant {
	return txn.EachGrant(grants)
}

// EachReport expands commands that report several tasks into one command per task.
func EachReport(cmds []*fsmpb.Command) []*fsmpb.Command {
	return worker.ExpandReports(cmds)
}

// ParseJobID reads the text form of a job id.
func ParseJobID(s string) (JobID, error) {
	return record.ParseJobID(s)
}

// TaskRefOf converts a protobuf task, and reports whether it is valid.
func TaskRefOf(p *fsmpb.TaskRef) (TaskRef, bool) {
	return record.TaskRefOf(p)
}

// FenceOf converts a protobuf fencing token. The result for nil matches no lease.
func FenceOf(p *fsmpb.Fence) Fence {
	return record.FenceOf(p)
}

// Kinds summarizes the commands of a log entry for display: "SubmitJob × 3, CompleteTask".
func Kinds(data []byte) string {
	return logentry.Kinds(data)
}

// ExitCode returns the process's exit code for an error of Apply, Flush or SetConfiguration.
func ExitCode(err error) int {
	return kernel.ExitCode(err)
}

// PreviewSchedule lists the first n runs after afterMS of a schedule, without storing it.
func PreviewSchedule(c *fsmpb.SetSchedule, afterMS int64, n int) ([]TickView, error) {
	return schedules.PreviewSchedule(c, afterMS, n)
}

// ParseJobState reads a name as String prints it.
func ParseJobState(name string) (JobState, bool) {
	return record.ParseJobState(name)
}

// ParseTaskState reads a name as String prints it.
func ParseTaskState(name string) (TaskState, bool) {
	return record.ParseTaskState(name)
}

// StoredIndex returns the applied index of the state in dir, which must not be open.
func StoredIndex(fs vfs.FS, dir string) (index uint64, err error) {
	return kernel.StoredIndex(fs, dir)
}

// ParseRole reads a name as String prints it.
func ParseRole(name string) (Role, bool) {
	return tokens.ParseRole(name)
}

// CheckGraphLists rejects an encoded graph that would take too much memory to decode.
func CheckGraphLists(graph []byte) error { return job.CheckGraphLists(graph) }

// NodesRecord returns the stored key and value of an inter-node key.
func NodesRecord(random []byte) (key, value []byte) { return tokens.NodesRecord(random) }

// Activities of a job. When its steps differ, the first that applies describes the job.
const (
	ActivityPaused       = view.ActivityPaused
	ActivityStarted      = view.ActivityStarted
	ActivityRetry        = view.ActivityRetry
	ActivityThrottled    = view.ActivityThrottled
	ActivityPending      = view.ActivityPending
	ActivityScheduled    = view.ActivityScheduled
	ActivityCompensating = view.ActivityCompensating
)

// SampleMS is the interval that a Sample covers.
const SampleMS = nodestats.SampleMS

// ParseActivity reads a name as Activity.String prints it.
func ParseActivity(name string) (Activity, bool) { return view.ParseActivity(name) }

type (
	// Incident is an internal error that the state machine has isolated.
	Incident = txn.Incident
	// Action is what the state machine did about an internal error.
	Action = txn.Action
)

// ErrUnreadableInput means that a job's records do not yield the input of one of its tasks.
var ErrUnreadableInput = kernel.ErrUnreadableInput

// Request is a signal whose sender waits for a reply, with its outcome.
type Request = signals.Request

// The states of a request that the API treats differently from the others.
const (
	RequestPending  = signals.RequestPending
	RequestRejected = signals.RequestRejected
)

// CheckReplies validates the replies of one report, so that oversized ones stay out of the log.
func CheckReplies(replies []*fsmpb.Reply) *Refusal { return job.CheckReplies(replies) }

// The names that other layers need for durable functions. See the aliased declarations.
type (
	JournalQuery     = view.JournalQuery
	JournalView      = view.JournalView
	JournalEntry     = job.NumberedEntry
	JournalExcerpt   = job.Excerpt
	Repair           = job.Repair
	RetryEffects     = view.RetryEffects
	Questions        = manage.Questions
	JournalEntryKind = job.EntryKind
)

const (
	MaxJournalRecords = job.MaxWriteRecords
	MaxListedValue    = job.MaxListedValue
)

// ParseJournalEntryKind returns the kind of journal entry with the given name, or 0.
func ParseJournalEntryKind(name string) JournalEntryKind { return job.ParseEntryKind(name) }

// These names let the API server diagnose jobs and namespaces.
type (
	// Explanation says why a task is not done.
	Explanation = view.Explanation
	// WaitingRoute describes the waiting tasks of one name and version in a queue.
	WaitingRoute = view.WaitingRoute
	// WaitingTask is the first task of a lane.
	WaitingTask = view.WaitingTask
	// Subject is a task, with the top-level job that it is part of.
	Subject = view.Subject
	// LongAttempt is an attempt that has run for long, or that should have stopped.
	LongAttempt = view.LongAttempt
	// RouteCensus describes the tasks of a route that back off, are delayed or keep restarting.
	RouteCensus = view.RouteCensus
	// DeadWorkflow summarizes the dead jobs of one workflow.
	DeadWorkflow = deadletter.DeadWorkflow
	// FailingWorker is a worker whose latest attempts of a task have all failed.
	FailingWorker = view.FailingWorker
	// HeldFunction describes the held jobs of one durable function.
	HeldFunction = view.HeldFunction
	// GraphConflict is a workflow for which workers have different graphs.
	GraphConflict = catalog.Conflict
	// LostWorker describes a session that ended without a graceful shutdown.
	LostWorker = nodestats.LostWorker
	// LostTask is a task that a lost worker held.
	LostTask = nodestats.LostTask
)

const (
	// MaxChain limits the length of View.Chain.
	MaxChain = view.MaxChain
	// WhyDeadlock is the code of jobs that wait for each other.
	WhyDeadlock = view.WhyDeadlock
)

// Deadlock is the last reason of a chain that leads back to one of its jobs.
func Deadlock(job string) Reason { return view.Deadlock(job) }

// ChainCut is the last reason of a chain that is too long to follow further than a job.
func ChainCut(job string) Reason { return view.ChainCut(job) }

// GraphOf returns the graph of a registered workflow or task, or nil if its name is invalid.
func GraphOf(w *fsmpb.Workflow) []byte { return catalog.GraphOf(w) }

// ParseCron parses a cron expression. The seed chooses the values of its H fields.
func ParseCron(expr, seed string) (*CronSpec, error) { return cron.Parse(expr, seed) }

// WholeCron rewrites a cron expression that ParseCron would misread, and returns any other
// unchanged.
func WholeCron(expr, seed string) string { return cron.Whole(expr, seed) }

// CheckRevision is the check of create_only and expected_revision, for a leader before VersionConditions.
var CheckRevision = revision.Check
