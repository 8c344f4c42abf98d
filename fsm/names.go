package fsm

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/audit"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/entry"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/namespaces"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/schedules"
	"github.com/fanfold/fanfold/fsm/tasklog"
	"github.com/fanfold/fanfold/fsm/tokens"
	"github.com/fanfold/fanfold/fsm/view"
	"github.com/fanfold/fanfold/fsm/webhooks"
)

// What other packages know of the state machine by this one's name.

type (
	// LogEntry is one committed entry of the replicated log.
	LogEntry = kernel.LogEntry
	// End says why an attempt is over.
	End = kernel.End
	// Doing is where Apply is, for whoever finds that it does not come back.
	Doing = kernel.Doing
	// Line is a queue as this replica has it in memory.
	Line = kernel.Line
	// Options configure a Machine.
	Options = kernel.Options
	// Result is what applying one log entry did: an answer to each command, and what the engine has to pass on.
	Result = kernel.Result
	// Answer is what one command returned.
	Answer = kernel.Answer
	// Code names a refusal.
	Code = kernel.Code
	// Refusal is a deterministic "no": replicated truth, the same on every node.
	Refusal = kernel.Refusal
	// Grant is a lease that was given: the right of a session to run one attempt of a task.
	Grant = kernel.Grant
	// Revoke tells a session that an attempt is pointless: its job has ended.
	Revoke = kernel.Revoke
	// Finished is a job that reached a terminal state.
	Finished = kernel.Finished
	// HashResult is the state hash at one index, asked for by a HashState command.
	HashResult = kernel.HashResult
	// Witness says how far the state is on disk: everything up to Index, and the Raft configuration that was in force then.
	Witness = kernel.Witness
	// Counters are replicated and exact: what the cluster has done since it began.
	Counters = kernel.Counters
	// Work counts what applying an entry did.
	Work = kernel.Work

	// UniqueView is a job's key as it stands.
	UniqueView = batches.UniqueView
	// BatchView is a batch as users see it.
	BatchView = batches.BatchView
	// BatchJobView is a job of a batch.
	BatchJobView = batches.BatchJobView

	// RedriveState is the state of a redrive.
	RedriveState = dead.RedriveState
	// RedriveView is a redrive as users see it.
	RedriveView = dead.RedriveView
	// DeadView is a job of the dead set as users see it.
	DeadView = dead.DeadView
	// DeadToken is a place in the dead set.
	DeadToken = dead.DeadToken
	// DeadGroup is the dead jobs of one error.
	DeadGroup = dead.DeadGroup

	// Packer compresses entries before they are proposed: every byte of one is written to the disks of all replicas, which each submission waits for (docs/decisions/0037-an-entry-on-its-way.md).
	Packer = entry.Packer

	// BatchID names a batch: a ULID, as a job's id.
	BatchID = record.BatchID
	// BatchState is the state of a batch.
	BatchState = record.BatchState
	// DeliveryRef names a delivery: the endpoint's number and the delivery's.
	DeliveryRef = record.DeliveryRef
	// JobID names a job: a ULID chosen by the submitter, so that submitting again under the same id is recognised and changes nothing.
	JobID = record.JobID
	// Fence proves the right to one attempt: the log index of the grant and its position in that entry.
	Fence = record.Fence
	// TaskRef names a task.
	TaskRef = record.TaskRef
	// JobState is the state of a job.
	JobState = record.JobState
	// TaskState is the state of a task, and of a step.
	TaskState = record.TaskState
	// Move is one legal move of a task.
	Move = record.Move

	// Outcome says what became of a tick.
	Outcome = schedules.Outcome
	// HoldingJob is the oldest job that holds back the ticks of a schedule.
	HoldingJob = schedules.HoldingJob
	// ScheduleView is a schedule as users see it.
	ScheduleView = schedules.ScheduleView
	// TickView is a tick that was decided on, or, in a preview, one that will be.
	TickView = schedules.TickView

	// LogView is one line of a job's log.
	LogView = tasklog.LogView
	// LogFilter selects lines of a job's log.
	LogFilter = tasklog.LogFilter
	// LogPage is a part of a job's log.
	LogPage = tasklog.LogPage

	// NamespaceView is a namespace as users see it.
	NamespaceView = namespaces.NamespaceView

	// Deed is a change that somebody has made.
	Deed = audit.Deed
	// DeedFilter selects deeds.
	DeedFilter = audit.Filter
	// DeedPlace is a place in the list of deeds.
	DeedPlace = audit.Place

	// Tokens is the tokens of a cluster as they were at one moment.
	Tokens = tokens.Set
	// Token is a secret that callers show, and what it is good for.
	Token = tokens.Token
	// Bound is the part of a cluster that a token is good for.
	Bound = tokens.Bound
	// Role is what the holder of a token may do.
	Role = tokens.Role

	// Route names a task in a queue.
	Route = kernel.Route
	// Reading is what the meters have counted.
	Reading = kernel.Reading
	// Sample is what happened on a route in an interval.
	Sample = kernel.Sample
	// Histogram counts durations.
	Histogram = kernel.Histogram
	// Arrival is a worker that has declared a version.
	Arrival = kernel.Arrival
	// Feed lists the jobs that have changed.
	Feed = kernel.Feed
	// Throttle is what holds back a waiting task.
	Throttle = kernel.Throttle
	// Activity is what a job is doing.
	Activity = view.Activity
	// ActivityView describes it.
	ActivityView = view.ActivityView
	// Summary is what filters and counts need to know of a job.
	Summary = view.Summary
	// StepActivity is an activity of a step.
	StepActivity = view.Doing
	// RetryView is a task that waits out its backoff.
	RetryView = view.RetryView

	// RerunStep says what a retry or a fork would do with a step.
	RerunStep = view.RerunStep
	// Fork is a new job that continues from a step of another.
	Fork = view.Fork
	// Why says what a task waits for, or what became of it.
	Why = view.Why
	// Reason is one answer to why a task is not done.
	Reason = view.Reason
	// Explanation says why a task is not done.
	Explanation = view.Explanation
	// AttemptView is one attempt of a task as users see it.
	AttemptView = view.AttemptView
	// AttemptToken is a place in a list of attempts.
	AttemptToken = view.AttemptToken
	// AttemptFilter selects attempts of one job.
	AttemptFilter = view.AttemptFilter
	// LimitView is a limit as users see it, with what it counts now: of the whole, or, of a limit per partition, summed over the partitions that it knows of.
	LimitView = view.LimitView
	// Pulse is an attempt whose function has to give a sign of life.
	Pulse = view.Pulse
	// Tally counts jobs and the bytes of their inputs and results.
	Tally = view.Tally
	// Retention bounds the ended jobs of a state; zero fields: the default age, no bound.
	Retention = view.Retention
	// Budget bounds what is taken in; 0 = no bound.
	Budget = view.Budget
	// QueueJobs are the jobs whose first step is in a queue, and what bounds them.
	QueueJobs = view.QueueJobs
	// SavedView is what a task has saved in one slot: the checkpoint in slot 0, sub-steps in the ones after it.
	SavedView = view.SavedView
	// WhyNot says what stands between a task and its lease.
	WhyNot = view.WhyNot
	// LimitFull is a limit that has no room for a task.
	LimitFull = view.LimitFull
	// JobView is a job as users see it.
	JobView = view.JobView
	// TaskError is a failure with its place.
	TaskError = view.TaskError
	Undoing   = kernel.Undoing
	HaltView  = view.HaltView
	// Shown is what a job shows under a name.
	Shown = kernel.Shown
	// InUse is a workflow as unfinished jobs have it.
	InUse = view.InUse
	// StepView is a step of a job as users see it.
	StepView = view.StepView
	// TaskView is one task as users see it.
	TaskView = view.TaskView
	// Declarations are the defaults that workers have announced for their tasks.
	Declarations = kernel.Declarations
	// SessionView is a worker's session as users see it.
	SessionView = view.SessionView
	// QueueSlots are a session's slots in one queue.
	QueueSlots = view.QueueSlots
	// QueueView is a queue as users see it.
	QueueView = view.QueueView
	// GraphHash names a graph that is stored.
	GraphHash = record.GraphHash
	// Known is what people may know a job by.
	Known = view.Known
	// JobFilter selects jobs; empty fields select all.
	JobFilter = view.JobFilter
	// Having is attributes that a job has to have.
	Having = view.Having

	// DeliveryState is where a delivery stands.
	DeliveryState = webhooks.DeliveryState
	// SourceView is a webhook source.
	SourceView = webhooks.SourceView
	// EndpointView is a webhook endpoint.
	EndpointView = webhooks.EndpointView
	// DeliveryView is a delivery.
	DeliveryView = webhooks.DeliveryView
)

const (
	EndSuccess        = kernel.EndSuccess
	EndError          = kernel.EndError
	EndTimeout        = kernel.EndTimeout
	EndSilent         = kernel.EndSilent
	EndWorkerLost     = kernel.EndWorkerLost
	EndReleased       = kernel.EndReleased
	EndCanceled       = kernel.EndCanceled
	EndDiscarded      = kernel.EndDiscarded
	ExitStateStore    = kernel.ExitStateStore
	ExitVersion       = kernel.ExitVersion
	ExitCorruption    = kernel.ExitCorruption
	CodeExists        = kernel.CodeExists
	CodeNotFound      = kernel.CodeNotFound
	CodeInvalid       = kernel.CodeInvalid
	CodeConflict      = kernel.CodeConflict
	CodeTooLarge      = kernel.CodeTooLarge
	CodeTypeMismatch  = kernel.CodeTypeMismatch
	CodeStale         = kernel.CodeStale
	CodeNotEnded      = kernel.CodeNotEnded
	CodeCanceled      = kernel.CodeCanceled
	CodeOverloaded    = kernel.CodeOverloaded
	CodeWebhookPaused = kernel.CodeWebhookPaused
	CodeQueueDraining = kernel.CodeQueueDraining
	CodeOverBudget    = kernel.CodeOverBudget
	SaveMax           = kernel.SaveMax
	SavedMax          = kernel.SavedMax
	SavedSlots        = kernel.SavedSlots
	InlineMax         = kernel.InlineMax
	ChunkBytes        = kernel.ChunkBytes
	BlobMax           = kernel.BlobMax
	VersionConnected  = kernel.VersionConnected
	VersionStartJob   = kernel.VersionStartJob
	VersionRetryNow   = kernel.VersionRetryNow
	VersionSteer      = kernel.VersionSteer
	VersionSignals    = kernel.VersionSignals
	VersionTokens     = kernel.VersionTokens
	VersionBounds     = kernel.VersionBounds
	VersionAudit      = kernel.VersionAudit
	VersionNamespaces = kernel.VersionNamespaces
	VersionByValue    = kernel.VersionByValue
	VersionRangeHash  = kernel.VersionRangeHash
	// VersionRemovedNodes is the version from which the state records removed nodes.
	VersionRemovedNodes = kernel.VersionRemovedNodes
	// VersionEventPatterns is the version from which event filters may have wildcards and actions.
	VersionEventPatterns = kernel.VersionEventPatterns
	Version              = kernel.Version

	RedriveRunning = dead.RedriveRunning
	RedriveDone    = dead.RedriveDone
	RedriveStopped = dead.RedriveStopped

	FormatAmended = entry.FormatAmended
	FormatEntry   = entry.FormatEntry
	FormatPacked  = entry.FormatPacked

	BatchOpen     = record.BatchOpen
	BatchClosed   = record.BatchClosed
	BatchComplete = record.BatchComplete
	BatchSuccess  = record.BatchSuccess
	BatchCanceled = record.BatchCanceled
	BatchExpired  = record.BatchExpired
	JobRunning    = record.JobRunning
	JobPaused     = record.JobPaused
	JobSuccess    = record.JobSuccess
	JobFailure    = record.JobFailure
	JobCanceled   = record.JobCanceled
	TaskBlocked   = record.TaskBlocked
	TaskScheduled = record.TaskScheduled
	TaskPending   = record.TaskPending
	TaskStarted   = record.TaskStarted
	TaskRetry     = record.TaskRetry
	TaskSuccess   = record.TaskSuccess
	TaskDead      = record.TaskDead
	TaskCanceled  = record.TaskCanceled
	TaskSkipped   = record.TaskSkipped
	TaskExpired   = record.TaskExpired

	TickFired      = schedules.TickFired
	TickSkipped    = schedules.TickSkipped
	TickWaiting    = schedules.TickWaiting
	TickMissed     = schedules.TickMissed
	TickRefused    = schedules.TickRefused
	TickExisting   = schedules.TickExisting
	TickTriggered  = schedules.TickTriggered
	TickBackfilled = schedules.TickBackfilled
	VersionZones   = schedules.VersionZones

	LogTextMax   = tasklog.LogTextMax
	LogTaskMax   = tasklog.LogTaskMax
	LogChunksMax = tasklog.LogChunksMax
	LogJobMax    = tasklog.LogJobMax

	RoleRead    = tokens.Read
	RoleSubmit  = tokens.Submit
	RoleWork    = tokens.Work
	RoleOperate = tokens.Operate
	RoleAdmin   = tokens.Admin
	RoleBackup  = tokens.Backup
	RoleJoin    = tokens.Join

	WhyJobEnded    = view.WhyJobEnded
	WhyDone        = view.WhyDone
	WhyDead        = view.WhyDead
	WhyCanceled    = view.WhyCanceled
	WhyWaiting     = view.WhyWaiting
	WhySkipped     = view.WhySkipped
	WhyExpired     = view.WhyExpired
	WhyUndone      = view.WhyUndone
	WhyJobPaused   = view.WhyJobPaused
	WhyScheduled   = view.WhyScheduled
	WhyBlocked     = view.WhyBlocked
	WhyRetry       = view.WhyRetry
	WhyQueuePaused = view.WhyQueuePaused
	WhyRateLimited = view.WhyRateLimited
	WhyLimitFull   = view.WhyLimitFull
	WhyNoWorker    = view.WhyNoWorker
	WhyNoFreeSlot  = view.WhyNoFreeSlot
	WhyInLine      = view.WhyInLine
	WhyParallel    = view.WhyParallel
	WhyNotMade     = view.WhyNotMade
	WhyChildren    = view.WhyChildren
	WhyRunning     = view.WhyRunning
	WhyKeepLatest  = view.WhyKeepLatest
	WhyDebounce    = view.WhyDebounce

	DeliveryPending   = webhooks.DeliveryPending
	DeliveryDelivered = webhooks.DeliveryDelivered
	DeliveryFailed    = webhooks.DeliveryFailed
	SchemeStandard    = webhooks.SchemeStandard
	SchemeGitHub      = webhooks.SchemeGitHub
	SchemeStripe      = webhooks.SchemeStripe
	EventJobSuccess   = webhooks.EventJobSuccess
	EventJobFailure   = webhooks.EventJobFailure
	EventJobCanceled  = webhooks.EventJobCanceled
	EventTaskDead     = webhooks.EventTaskDead
	EventTest         = webhooks.EventTest
)

var (
	// ErrSnapshot is returned for a snapshot that is damaged, cut short, or of another version.
	ErrSnapshot = kernel.ErrSnapshot
	// ErrNotFound is returned by a View for an id that the state does not have.
	ErrNotFound = kernel.ErrNotFound
	// CheckAttributes refuses attributes that a job may not have.
	CheckAttributes = kernel.CheckAttributes

	// ErrFormat is returned for a log entry or a record that this binary is too old (or too new) to read.
	ErrFormat = record.ErrFormat
	// Moves is the whole life of a task as data.
	Moves = record.Moves

	// Events are those that an endpoint may choose from.
	Events = webhooks.Events
)

// WithoutCommands is an entry of the log without its commands: what is due by its time stays.
func WithoutCommands(data []byte) ([]byte, error) {
	return entry.WithoutCommands(data)
}

// ForBackup is an entry of the log with zeros for what nodes know each other by.
func ForBackup(data []byte) ([]byte, error) { return entry.ForBackup(data) }

// WithoutTimer is an entry of the log that removes a timer, as Doing names it, before it does anything else.
func WithoutTimer(data []byte, timer string) ([]byte, error) {
	return entry.WithoutTimer(data, timer)
}

// ParseBatchState reads a name as String prints it.
func ParseBatchState(name string) (BatchState, bool) {
	return record.ParseBatchState(name)
}

// EncodeEntry makes the data of a log entry.
func EncodeEntry(nowMS int64, cmds []*fsmpb.Command) ([]byte, error) {
	return entry.EncodeEntry(nowMS, cmds)
}

// AppendHeader begins an entry: the format byte and the proposer's clock in unix milliseconds.
func AppendHeader(b []byte, nowMS int64) []byte {
	return entry.AppendHeader(b, nowMS)
}

// AppendTimes is AppendHeader with both times of the cluster, which are told apart from version 2 on.
func AppendTimes(b []byte, nowMS int64, wallMS int64) []byte {
	return entry.AppendTimes(b, nowMS, wallMS)
}

// AppendCommand adds a command to an entry.
func AppendCommand(b []byte, c *fsmpb.Command) ([]byte, error) {
	return entry.AppendCommand(b, c)
}

// CommandSize is the most that AppendCommand adds for a command, in bytes.
func CommandSize(c *fsmpb.Command) int {
	return entry.CommandSize(c)
}

// DecodeEntry reads what EncodeEntry wrote.
func DecodeEntry(data []byte) (*fsmpb.Entry, error) {
	return entry.DecodeEntry(data)
}

// ParseDeliveryState reads what String wrote.
func ParseDeliveryState(text string) (DeliveryState, bool) {
	return webhooks.ParseDeliveryState(text)
}

// DeliveryID is a delivery's name to the outside, the header webhook-id: the same in every attempt.
func DeliveryID(cluster string, r DeliveryRef) string {
	return webhooks.DeliveryID(cluster, r)
}

// ParseDeliveryID reads what DeliveryID wrote.
func ParseDeliveryID(id string) (r DeliveryRef, ok bool) {
	return webhooks.ParseDeliveryID(id)
}

// FoundCluster is what the first entry of a new cluster has: its name, and the newest version that all founders know.
func FoundCluster(id [16]byte, version uint32) []*fsmpb.Command {
	return kernel.FoundCluster(id, version)
}

// FinishUpgrade is the command that raises the version of the cluster.
func FinishUpgrade(version uint32) *fsmpb.Command {
	return kernel.FinishUpgrade(version)
}

// VersionAnnounce is the cluster version from which workers' announcements may be proposed.
const VersionAnnounce = kernel.VersionAnnounce

// EachGrant gives every lease a grant of its own: items of a map may come together (Grant.Items).
func EachGrant(grants []Grant) []Grant {
	return kernel.EachGrant(grants)
}

// EachReport has one command for each task in place of those that report several.
func EachReport(cmds []*fsmpb.Command) []*fsmpb.Command {
	return kernel.EachReport(cmds)
}

// ParseJobID reads the text form of a job id.
func ParseJobID(s string) (JobID, error) {
	return record.ParseJobID(s)
}

// FenceOf is the fence of a message; no message is the fence of no lease.
func FenceOf(p *fsmpb.Fence) Fence {
	return record.FenceOf(p)
}

// Kinds says, for people, which commands an entry of the log has: "SubmitJob × 3, CompleteTask".
func Kinds(data []byte) string {
	return entry.Kinds(data)
}

// ExitCode is the exit code that an error of Apply, Flush or SetConfiguration ends the process with.
func ExitCode(err error) int {
	return kernel.ExitCode(err)
}

// PreviewSchedule lists the first n ticks after a time of a schedule that is not stored.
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

// StoredIndex is the last entry that the closed state in dir has applied.
func StoredIndex(fs vfs.FS, dir string) (index uint64, err error) {
	return kernel.StoredIndex(fs, dir)
}

// ParseRole reads a name as String prints it.
func ParseRole(name string) (Role, bool) {
	return tokens.ParseRole(name)
}

// NodesRecord is where random bytes are stored that nodes know each other by, and how.
func NodesRecord(random []byte) (key, value []byte) { return tokens.NodesRecord(random) }
