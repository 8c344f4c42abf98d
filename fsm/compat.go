package fsm

import (
	"github.com/fanfold/fanfold/fsm/audit"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/entry"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/schedules"
	"github.com/fanfold/fanfold/fsm/tasklog"
	"github.com/fanfold/fanfold/fsm/view"
	"github.com/fanfold/fanfold/fsm/webhooks"
)

// This file keeps the released names that the server does not use. Move one back to names.go to use
// it again.

type (
	// Deprecated: This is internal to the state machine, and has no replacement.
	End = job.AttemptEnd
	// Deprecated: This is internal to the state machine, and has no replacement.
	Doing = txn.ApplyStatus
	// Deprecated: This is internal to the state machine, and has no replacement.
	Work = meter.Work
	// Deprecated: Use [batches.BatchJobView].
	BatchJobView = batches.BatchJobView
	// Deprecated: Use [dead.RedriveState].
	RedriveState = dead.RedriveState
	// Deprecated: Use [dead.RedriveView].
	RedriveView = dead.RedriveView
	// Deprecated: Use [dead.DeadGroup].
	DeadGroup = dead.DeadGroup
	// Deprecated: Use [schedules.Outcome].
	Outcome = schedules.Outcome
	// Deprecated: Use [schedules.HoldingJob].
	HoldingJob = schedules.HoldingJob
	// Deprecated: Use [tasklog.LogView].
	LogView = tasklog.LogView
	// Deprecated: Use [tasklog.LogPage].
	LogPage = tasklog.LogPage
	// Deprecated: Use [audit.Deed].
	Deed = audit.Deed
	// Deprecated: Use [view.Why].
	Why = view.Why
	// Deprecated: Use [view.LimitView].
	LimitView = view.LimitView
	// Deprecated: Use [view.Pulse].
	Pulse = view.Pulse
	// Deprecated: Use [view.Budget].
	Budget = view.Budget
	// Deprecated: Use [view.SavedView].
	SavedView = view.SavedView
	// Deprecated: Use [view.WhyNot].
	WhyNot = view.WhyNot
	// Deprecated: Use [view.LimitFull].
	LimitFull = view.LimitFull
	// Deprecated: This is internal to the state machine, and has no replacement.
	Shown = worker.PublishedView
	// Deprecated: Use [view.InUse].
	InUse = view.InUse
	// Deprecated: Use [view.QueueSlots].
	QueueSlots = view.QueueSlots
)

const (
	// Deprecated: This is internal to the state machine, and has no replacement.
	EndSuccess = job.EndSuccess
	// Deprecated: This is internal to the state machine, and has no replacement.
	EndError = job.EndError
	// Deprecated: This is internal to the state machine, and has no replacement.
	EndTimeout = job.EndTimeout
	// Deprecated: This is internal to the state machine, and has no replacement.
	EndSilent = job.EndNoHeartbeat
	// Deprecated: This is internal to the state machine, and has no replacement.
	EndWorkerLost = job.EndWorkerLost
	// Deprecated: This is internal to the state machine, and has no replacement.
	EndReleased = job.EndReleased
	// Deprecated: This is internal to the state machine, and has no replacement.
	EndCanceled = job.EndCanceled
	// Deprecated: This is internal to the state machine, and has no replacement.
	EndDiscarded = job.EndDiscarded
	// Deprecated: Use [kernel.ExitStateStore].
	ExitStateStore = kernel.ExitStateStore
	// Deprecated: Use [kernel.ExitVersion].
	ExitVersion = kernel.ExitVersion
	// Deprecated: Use [kernel.ExitCorruption].
	ExitCorruption = kernel.ExitCorruption
	// Deprecated: This is internal to the state machine, and has no replacement.
	SavedMax = worker.MaxSavedBytes
	// Deprecated: This is internal to the state machine, and has no replacement.
	SavedSlots = worker.MaxSubSteps
	// Deprecated: This is internal to the state machine, and has no replacement.
	InlineMax = job.MaxInline
	// Deprecated: This is internal to the state machine, and has no replacement.
	BlobMax = job.MaxBlob
	// Deprecated: Use [dead.RedriveRunning].
	RedriveRunning = dead.RedriveRunning
	// Deprecated: Use [dead.RedriveDone].
	RedriveDone = dead.RedriveDone
	// Deprecated: Use [dead.RedriveStopped].
	RedriveStopped = dead.RedriveStopped
	// Deprecated: Use [entry.FormatAmended].
	FormatAmended = entry.FormatAmended
	// Deprecated: Use [entry.FormatEntry].
	FormatEntry = entry.FormatEntry
	// Deprecated: Use [entry.FormatPacked].
	FormatPacked = entry.FormatPacked
	// Deprecated: Use [record.BatchOpen].
	BatchOpen = record.BatchOpen
	// Deprecated: Use [record.BatchClosed].
	BatchClosed = record.BatchClosed
	// Deprecated: Use [record.BatchComplete].
	BatchComplete = record.BatchComplete
	// Deprecated: Use [record.BatchSuccess].
	BatchSuccess = record.BatchSuccess
	// Deprecated: Use [record.BatchCanceled].
	BatchCanceled = record.BatchCanceled
	// Deprecated: Use [record.BatchExpired].
	BatchExpired = record.BatchExpired
	// Deprecated: Use [record.TaskScheduled].
	TaskScheduled = record.TaskScheduled
	// Deprecated: Use [record.TaskPending].
	TaskPending = record.TaskPending
	// Deprecated: Use [record.TaskRetry].
	TaskRetry = record.TaskRetry
	// Deprecated: Use [record.TaskDead].
	TaskDead = record.TaskDead
	// Deprecated: Use [record.TaskCanceled].
	TaskCanceled = record.TaskCanceled
	// Deprecated: Use [record.TaskSkipped].
	TaskSkipped = record.TaskSkipped
	// Deprecated: Use [record.TaskExpired].
	TaskExpired = record.TaskExpired
	// Deprecated: Use [schedules.TickFired].
	TickFired = schedules.TickFired
	// Deprecated: Use [schedules.TickSkipped].
	TickSkipped = schedules.TickSkipped
	// Deprecated: Use [schedules.TickWaiting].
	TickWaiting = schedules.TickWaiting
	// Deprecated: Use [schedules.TickMissed].
	TickMissed = schedules.TickMissed
	// Deprecated: Use [schedules.TickRefused].
	TickRefused = schedules.TickRefused
	// Deprecated: Use [schedules.TickExisting].
	TickExisting = schedules.TickExisting
	// Deprecated: Use [schedules.TickTriggered].
	TickTriggered = schedules.TickTriggered
	// Deprecated: Use [schedules.TickBackfilled].
	TickBackfilled = schedules.TickBackfilled
	// Deprecated: Use [tasklog.LogChunksMax].
	LogChunksMax = tasklog.LogChunksMax
	// Deprecated: Use [tasklog.LogJobMax].
	LogJobMax = tasklog.LogJobMax
	// Deprecated: Use [view.WhyJobEnded].
	WhyJobEnded = view.WhyJobEnded
	// Deprecated: Use [view.WhyDone].
	WhyDone = view.WhyDone
	// Deprecated: Use [view.WhyDead].
	WhyDead = view.WhyDead
	// Deprecated: Use [view.WhyCanceled].
	WhyCanceled = view.WhyCanceled
	// Deprecated: Use [view.WhyWaiting].
	WhyWaiting = view.WhyWaiting
	// Deprecated: Use [view.WhySkipped].
	WhySkipped = view.WhySkipped
	// Deprecated: Use [view.WhyExpired].
	WhyExpired = view.WhyExpired
	// Deprecated: Use [view.WhyUndone].
	WhyUndone = view.WhyUndone
	// Deprecated: Use [view.WhyJobPaused].
	WhyJobPaused = view.WhyJobPaused
	// Deprecated: Use [view.WhyScheduled].
	WhyScheduled = view.WhyScheduled
	// Deprecated: Use [view.WhyBlocked].
	WhyBlocked = view.WhyBlocked
	// Deprecated: Use [view.WhyQueuePaused].
	WhyQueuePaused = view.WhyQueuePaused
	// Deprecated: Use [view.WhyRateLimited].
	WhyRateLimited = view.WhyRateLimited
	// Deprecated: Use [view.WhyLimitFull].
	WhyLimitFull = view.WhyLimitFull
	// Deprecated: Use [view.WhyNoWorker].
	WhyNoWorker = view.WhyNoWorker
	// Deprecated: Use [view.WhyInLine].
	WhyInLine = view.WhyInLine
	// Deprecated: Use [view.WhyParallel].
	WhyParallel = view.WhyParallel
	// Deprecated: Use [view.WhyNotMade].
	WhyNotMade = view.WhyNotMade
	// Deprecated: Use [view.WhyChildren].
	WhyChildren = view.WhyChildren
	// Deprecated: Use [view.WhyKeepLatest].
	WhyKeepLatest = view.WhyKeepLatest
	// Deprecated: Use [view.WhyDebounce].
	WhyDebounce = view.WhyDebounce
	// Deprecated: Use [webhooks.DeliveryPending].
	DeliveryPending = webhooks.DeliveryPending
	// Deprecated: Use [webhooks.SchemeStandard].
	SchemeStandard = webhooks.SchemeStandard
	// Deprecated: Use [webhooks.SchemeStripe].
	SchemeStripe = webhooks.SchemeStripe
	// Deprecated: Use [webhooks.EventJobSuccess].
	EventJobSuccess = webhooks.EventJobSuccess
	// Deprecated: Use [webhooks.EventJobFailure].
	EventJobFailure = webhooks.EventJobFailure
	// Deprecated: Use [webhooks.EventJobCanceled].
	EventJobCanceled = webhooks.EventJobCanceled
	// Deprecated: Use [webhooks.EventTaskDead].
	EventTaskDead = webhooks.EventTaskDead
	// Deprecated: Use [webhooks.EventTest].
	EventTest = webhooks.EventTest
	// Deprecated: Use [view.ActivityWaiting].
	ActivityWaiting = view.ActivityWaiting
)

var (
	// Deprecated: Use [webhooks.Events].
	Events = webhooks.Events
)
