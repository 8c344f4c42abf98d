package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/quarantine"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// This file forwards the names that releases up to 0.3 exported to the packages that now declare
// and document them. Nothing in this module may use them, which the linters of CI check.

// Tx wraps the transaction for the feature packages' own wrappers.
//
// Deprecated: The state machine's functions take a *txn.Tx.
type Tx struct {
	*txn.Tx
	M *Machine
}

// Deprecated: Use the field Tx.
func (t *Tx) Core() *txn.Tx { return t.Tx }

// Deprecated: Use the field Tx.
func (m *Machine) Current() *Tx { return &Tx{Tx: m.Tx, M: m} }

// Deprecated: These are internal to the state machine. Package fsm has those that the server uses.
type (
	Code    = refusal.Code
	Refusal = refusal.Refusal

	State    = meta.State
	Counters = meta.Counters

	Route     = meter.Route
	Histogram = meter.Histogram
	Sample    = meter.Sample
	Work      = meter.Work

	Bound     = dispatch.PinnedVersion
	Control   = dispatch.QueueSettings
	FsmBudget = dispatch.Quota
	Keep      = dispatch.Retention
	Limit     = dispatch.Limit
	Limiter   = dispatch.Limiter
	Began     = dispatch.WindowBucket
	Expiry    = dispatch.Expiry
	Session   = dispatch.Session
	Throttle  = dispatch.Throttle
	Lease     = dispatch.Lease
	Queue     = dispatch.Queue
	Kind      = dispatch.Kind
	Space     = dispatch.NamespaceUsage
	Tally     = dispatch.Usage

	Turn      = job.RunInfo
	End       = job.AttemptEnd
	Run       = job.Run
	Decision  = job.Decision
	Group     = job.Group
	Job       = job.Job
	Step      = job.Step
	Halt      = job.PauseState
	Plan      = job.Plan
	StepPlan  = job.StepPlan
	Task      = job.Task
	UndoState = job.CompensationState
	Undoing   = job.Compensation
	Undone    = job.CompensationCount
	Value     = job.Value

	Declarations = txn.Declarations
	LogEntry     = txn.LogEntry
	Doing        = txn.ApplyStatus
	Origin       = txn.Origin
	Action       = txn.Action
	Incident     = txn.Incident
	Incidents    = txn.Incidents
	Reading      = txn.MeterReading
	Arrival      = txn.VersionedWorker
	Options      = txn.Options
	ReleasedTask = txn.ReleasedTask
	Result       = txn.Result
	Answer       = txn.Answer
	Grant        = txn.Grant
	Revoke       = txn.Revoke
	Finished     = txn.Finished
	HashResult   = txn.HashResult

	Shown = worker.PublishedView
)

// Deprecated: These are internal to the state machine. Package fsm has those that the server uses.
const (
	CodeExists        = refusal.CodeExists
	CodeNotFound      = refusal.CodeNotFound
	CodeInvalid       = refusal.CodeInvalid
	CodeConflict      = refusal.CodeConflict
	CodeTooLarge      = refusal.CodeTooLarge
	CodeTypeMismatch  = refusal.CodeTypeMismatch
	CodeStale         = refusal.CodeStale
	CodeNotEnded      = refusal.CodeNotEnded
	CodeCanceled      = refusal.CodeCanceled
	CodeOverloaded    = refusal.CodeOverloaded
	CodeInternal      = refusal.CodeInternal
	CodeWebhookPaused = refusal.CodeWebhookPaused
	CodeQueueDraining = refusal.CodeQueueDraining
	CodeOverBudget    = refusal.CodeOverBudget

	GroupShard             = meta.GroupShard
	Version1               = meta.Version1
	Version2               = meta.Version2
	Version3               = meta.Version3
	Version4               = meta.Version4
	Version5               = meta.Version5
	VersionByValue         = meta.VersionByValue
	VersionConnected       = meta.VersionConnected
	VersionEntryCost       = meta.VersionEntryCost
	VersionEvolvingTypes   = meta.VersionEvolvingTypes
	VersionRetentionGrace  = meta.VersionRetentionGrace
	VersionScheduleBlocker = meta.VersionScheduleBlocker
	VersionScheduleEdits   = meta.VersionScheduleEdits
	VersionStartJob        = meta.VersionStartJob
	VersionTokens          = meta.VersionTokens
	VersionTwoClocks       = meta.VersionTwoClocks
	VersionWebhookHeadroom = meta.VersionWebhookHeadroom
	VersionZones           = meta.VersionZones
	VersionAudit           = meta.VersionAudit
	VersionBounds          = meta.VersionBounds
	VersionExactCounts     = meta.VersionExactCounts
	VersionNamespaces      = meta.VersionNamespaces
	VersionSignals         = meta.VersionSignals
	VersionSteer           = meta.VersionSteer
	VersionTokenRenewal    = meta.VersionTokenRenewal
	VersionItems           = meta.VersionItems
	VersionAnnounce        = meta.VersionAnnounce
	VersionEndOnce         = meta.VersionEndOnce
	VersionEventPatterns   = meta.VersionEventPatterns
	VersionFamily          = meta.VersionFamily
	VersionGraphSize       = meta.VersionGraphSize
	VersionNamespaceIDs    = meta.VersionNamespaceIDs
	VersionNestedSagas     = meta.VersionNestedSagas
	VersionPromptAgain     = meta.VersionPromptAgain
	VersionQueueRules      = meta.VersionQueueRules
	VersionRangeHash       = meta.VersionRangeHash
	VersionRemovedNodes    = meta.VersionRemovedNodes
	VersionRepeats         = meta.VersionRepeats
	VersionRerun           = meta.VersionRerun
	VersionRetryNow        = meta.VersionRetryNow
	VersionReusedIDs       = meta.VersionReusedIDs
	VersionSettled         = meta.VersionSettled
	VersionSignalBuffers   = meta.VersionSignalBuffers
	VersionWording         = meta.VersionWording
	Version                = meta.Version

	SampleMS = meter.SampleMS

	BoundsMax       = dispatch.MaxPinnedVersions
	GraceMS         = dispatch.GraceMS
	DefaultAgeingMS = dispatch.DefaultAgeingMS
	AgeingOff       = dispatch.AgeingOff
	WeightMax       = dispatch.MaxWeight
	WeightsMax      = dispatch.MaxWeights

	EndSuccess      = job.EndSuccess
	EndError        = job.EndError
	EndTimeout      = job.EndTimeout
	EndSilent       = job.EndNoHeartbeat
	EndWorkerLost   = job.EndWorkerLost
	EndReleased     = job.EndReleased
	EndCanceled     = job.EndCanceled
	EndDiscarded    = job.EndDiscarded
	AttemptsKept    = job.AttemptsKept
	StepErrorNumber = job.StepErrorNumber
	CarryInputMax   = job.MaxInlineInput
	CarryResultMax  = job.MaxInlineResult
	CausePurged     = job.CausePurged
	CauseTimeout    = job.CauseTimeout
	UndoRuns        = job.CompensationRunning
	UndoDone        = job.CompensationDone
	UndoStuck       = job.CompensationStuck
	UndoSuffix      = job.CompensationSuffix
	InlineMax       = job.MaxInline
	ChunkBytes      = job.ChunkBytes
	BlobMax         = job.MaxBlob

	KeyCost           = txn.KeyCost
	ReadPerCost       = txn.ReadBytesPerCost
	WritePerCost      = txn.WriteBytesPerCost
	MemoryWebhooks    = txn.MemoryWebhooks
	MemorySchedules   = txn.MemorySchedules
	MemoryBatches     = txn.MemoryBatches
	MemoryUnique      = txn.MemoryUnique
	MemoryDead        = txn.MemoryDead
	MemoryTokens      = txn.MemoryTokens
	MemoryAudit       = txn.MemoryAudit
	MemoryNamespaces  = txn.MemoryNamespaces
	MemorySignals     = txn.MemorySignals
	OfCluster         = txn.FromCluster
	OfCaller          = txn.FromCaller
	OfMessage         = txn.FromWebhook
	ActionQuarantined = txn.ActionQuarantined
	ActionRejected    = txn.ActionRejected
	ActionDropped     = txn.ActionDropped
	ActionDisabled    = txn.ActionDisabled
	ActionPaused      = txn.ActionPaused
	ActionRecounted   = txn.ActionRecounted
	ActionRetried     = txn.ActionRetried
	RepeatedReleases  = txn.RepeatedReleases
	FireMax           = txn.MaxTimersPerEntry

	DeadPerCost = lease.DeadTasksPerCost

	SaveMax         = worker.MaxCheckpointBytes
	SavedMax        = worker.MaxSavedBytes
	SavedSlots      = worker.MaxSubSteps
	AttributesMax   = worker.MaxAttributes
	AttributesBytes = worker.MaxAttributeBytes
	ShownMax        = worker.MaxViewBytes
	ShownNames      = worker.MaxViews

	UserKeyMS = submit.KeyTTLMS

	ForkMax = manage.MaxForkBytes

	ErrorInternal = quarantine.ErrorInternal
)

// Deprecated: These are internal to the state machine. Package fsm has those that the server uses.
var (
	EndedStates = dispatch.EndedStates

	ErrNotFound = job.ErrNotFound

	ErrItemMissing = payload.ErrItemMissing
)

// Forwarders to package refusal.

// Deprecated: This is internal to the state machine, and has no replacement.
func Refuse(code Code, format string, args ...any) *Refusal {
	return refusal.New(code, format, args...)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func Truncate(s string, n int) string { return refusal.Truncate(s, n) }

// Deprecated: This is internal to the state machine, and has no replacement.
func Because(reason string) string { return refusal.ReasonSuffix(reason) }

// Deprecated: This is internal to the state machine, and has no replacement.
func ValidName(s string) bool { return refusal.ValidName(s) }

// Deprecated: This is internal to the state machine, and has no replacement.
func ValidPartition(s string) bool { return refusal.ValidPartition(s) }

// Forwarders to package meta.

// Deprecated: This is internal to the state machine, and has no replacement.
func SinceMS(seq uint64) int64 { return meta.SeqTimeMS(seq) }

// Forwarders to package dispatch.

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeBound(id uint32, v []byte) *Bound { return dispatch.DecodePinnedVersion(id, v) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeControl(b []byte) *Control { return dispatch.DecodeQueueSettings(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodePartition(id uint64, b []byte) *dispatch.Partition { return dispatch.DecodePartition(id, b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeLimit(id uint32, b []byte) *Limit { return dispatch.DecodeLimit(id, b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeRate(b []byte) (uint64, uint64) { return dispatch.DecodeRate(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeBegan(b []byte) uint64 { return dispatch.DecodeWindowCount(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodePause(b []byte) int64 { return dispatch.DecodePause(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeSession(id uint64, b []byte) *Session { return dispatch.DecodeSession(id, b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeLease(b []byte) *Lease { return dispatch.DecodeLease(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeQueue(id uint32, b []byte) *Queue { return dispatch.DecodeQueue(id, b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeKind(id uint32, b []byte) *Kind { return dispatch.DecodeKind(id, b) }

// Forwarders to package job.

// Deprecated: This is internal to the state machine, and has no replacement.
func TurnOf(r job.Reader, id record.JobID) Turn { return job.ReadRunInfo(r, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeAttempt(b []byte) *job.Attempt { return job.DecodeAttempt(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func MayRunAgain(r job.Reader, j *Job) bool { return job.MayRunAgain(r, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecisionKey(c *dag.Condition) record.KeyHash { return job.DecisionKey(c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DerivedID(wallMS int64, cause ...string) record.JobID { return job.DerivedID(wallMS, cause...) }

// Deprecated: This is internal to the state machine, and has no replacement.
func Fingerprint(e *fsmpb.Error) uint64 { return job.Fingerprint(e) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeGroup(b []byte) *Group { return job.DecodeGroup(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeJob(id record.JobID, b []byte) *Job { return job.DecodeJob(id, b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func ParseOptions(raw []byte) (*fsmpb.JobOptions, error) { return job.ParseOptions(raw) }

// Deprecated: This is internal to the state machine, and has no replacement.
func GraphOf(b []byte) record.GraphHash { return job.GraphOf(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func ReadJob(r job.Reader, id record.JobID) *Job { return job.ReadJob(r, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func QueuesOf(g *dag.Graph) []string { return job.QueuesOf(g) }

// Deprecated: This is internal to the state machine, and has no replacement.
func KindsOf(g *dag.Graph) []string { return job.KindsOf(g) }

// Deprecated: This is internal to the state machine, and has no replacement.
func RefuseDamaged(j *Job) *Refusal { return job.RefuseDamaged(j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeSaved(b []byte) job.Checkpoint { return job.DecodeCheckpoint(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func Done(s record.TaskState) bool { return job.IsDone(s) }

// Deprecated: This is internal to the state machine, and has no replacement.
func GraphHashOf(graph []byte) record.GraphHash { return job.GraphHashOf(graph) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeTask(b []byte) *Task { return job.DecodeTask(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeUndoing(b []byte) *Undoing { return job.DecodeCompensation(b) }

// Deprecated: This is internal to the state machine, and has no replacement.
func UndoingOf(r job.Reader, id record.JobID) *Undoing { return job.ReadCompensation(r, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func Unsettled(r job.Reader, id record.JobID) bool { return job.Unsettled(r, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DecodeResult(b []byte) job.TaskResult { return job.DecodeResult(b) }

// Forwarders to package txn.

// Deprecated: This is internal to the state machine, and has no replacement.
func No(code Code, format string, args ...any) Answer { return txn.Reject(code, format, args...) }

// Deprecated: This is internal to the state machine, and has no replacement.
func UnknownJob(id []byte) Answer { return txn.UnknownJob(id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) ResumeLater(j *Job) { t.DeferToNextEntry(j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) DropPauses(namespace string) { t.M.DropPauses(namespace) }

// Deprecated: Use fsm.EachGrant.
func EachGrant(grants []Grant) []Grant { return txn.EachGrant(grants) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Saw(j *Job) { t.Tx.MarkChanged(j) }

// Forwarders to package payload.

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) SetInput(j *Job, v Value) { payload.SetInput(t.Tx, j, v) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) DropInput(j *Job) { payload.DropInput(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) ReplaceInput(j *Job, input Value) { payload.ReplaceInput(t.Tx, j, input) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) KeepItemError(j *Job, ref record.TaskRef, e *fsmpb.Error) {
	payload.StoreError(t.Tx, j, ref, record.Fence{Index: t.Index}, e)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) InputDoc(j *Job, step uint32, max int) ([]byte, error) {
	return payload.InputDoc(t.Tx, j, step, max)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) OutputDoc(j *Job) ([]byte, error) { return payload.OutputDoc(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) ResultDoc(j *Job, ref record.TaskRef) ([]byte, error) {
	return payload.ResultDoc(t.Tx, j, ref)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) ScalarOfInput(j *Job, i uint32, pointer string) string {
	return payload.ScalarOfInput(t.Tx, j, i, pointer)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) CountItems(j *Job, i uint32) (uint64, error) { return payload.CountItems(t.Tx, j, i) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) ItemAt(j *Job, i uint32, at dag.Cursor) ([]byte, dag.Cursor, bool, error) {
	return payload.ItemAt(t.Tx, j, i, at)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) HasItem(ref record.TaskRef) bool { return payload.HasItem(t.Tx, ref) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) KeepItem(j *Job, ref record.TaskRef, doc []byte) *Refusal {
	return payload.StoreItem(t.Tx, j, ref, doc)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) TakeItems(j *Job, i uint32, total uint64) ([]byte, error) {
	return payload.TakeItems(t.Tx, j, i, total)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) DropItem(j *Job, ref record.TaskRef) { payload.DropItem(t.Tx, j, ref) }

// Deprecated: This is internal to the state machine, and has no replacement.
func PutChunk(t *Tx, c *fsmpb.PutChunk) Answer { return payload.PutChunk(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) SubmittedInput(c *fsmpb.SubmitJob) ([]byte, bool) {
	return payload.SubmittedInput(t.Tx, c)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) CheckValue(p *fsmpb.Value, claim record.JobID) (Value, *Refusal) {
	return payload.CheckValue(t.Tx, p, claim)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Claim(v Value, j *Job) { payload.Claim(t.Tx, v, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) DropBlob(id record.BlobID) { payload.DropBlob(t.Tx, id) }

// Forwarders to package lease.

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) JobError(j *Job) *fsmpb.Error { return lease.JobError(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireTask(ref record.TaskRef) { lease.FireRetry(t.Tx, ref) }

// Forwarders to package workflow.

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) GiveUp(j *Job, i uint32, e *fsmpb.Error) { workflow.FailWait(t.Tx, j, i, e) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Arrived(j *Job, i uint32, doc []byte) { workflow.CompleteWait(t.Tx, j, i, doc) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) LateFired(j *Job, i uint32) { workflow.WaitTimedOut(t.Tx, j, i) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Caught(j *Job, i uint32, e *fsmpb.Error) { workflow.CompleteWaitWithError(t.Tx, j, i, e) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireStep(ref record.TaskRef) { workflow.FireDelay(t.Tx, ref) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Child(at record.TaskRef) *Job { return workflow.Child(t.Tx, at) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Parent(c *Job) (*Job, record.TaskRef) { return workflow.Parent(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) EachChild(from record.TaskRef, f func(at record.TaskRef) bool) {
	workflow.EachChild(t.Tx, from, f)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) AdvanceChildren(step record.TaskRef) { workflow.AdvanceChildren(t.Tx, step) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FinallyDue(j *Job, i uint32) bool { return workflow.FinallyDue(t.Tx, j, i) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Reached(j *Job) bool { return workflow.HasBegunOrFailed(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) LateLater(j *Job, i uint32) bool { return workflow.DeferWaitTimeout(t.Tx, j, i) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Start(j *Job) { workflow.Start(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) End(j *Job, s record.JobState) { workflow.End(t.Tx, j, s) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) CancelLive(j *Job, cause string) { workflow.CancelUnfinished(t.Tx, j, cause) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireBegin(id record.JobID) { workflow.ContinueDeferred(t.Tx, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) ParentOf(child *Job) *Job { return workflow.ParentOf(t.Tx, child) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Postpone(j *Job, due int64) { workflow.SetStartTime(t.Tx, j, due) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) MayStart(j *Job) bool { return workflow.MayStart(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireStart(id record.JobID) { workflow.FireStart(t.Tx, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) WatchTime(j *Job) { workflow.SetJobTimeouts(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) LimitTime(j *Job) { workflow.SetRunTimeout(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) UnwatchTime(j *Job) { workflow.ClearJobTimeouts(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireStartBy(id record.JobID) { workflow.FireStartBy(t.Tx, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireJobLimit(id record.JobID) { workflow.FireJobTimeout(t.Tx, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Undid(j *Job, u *Undoing, step uint32) { workflow.MarkCompensated(t.Tx, j, u, step) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Compensating(j *Job) bool { return workflow.Compensating(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Compensated(j *Job) bool { return workflow.Compensated(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Settle(j *Job) { workflow.NotifySettled(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) TakeLosers(j *Job) []bool { return workflow.TakeLosers(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Draining(id record.JobID) bool { return workflow.HasRevokedAttempts(t.Tx, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) DrainingJobs(id record.JobID) []record.JobID {
	return workflow.JobsWithRevokedAttempts(t.Tx, id)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Loose(id record.JobID) bool { return workflow.HasLeases(t.Tx, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Took(j *Job, ref record.TaskRef) (bool, bool) { return workflow.HadEffect(t.Tx, j, ref) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) EachBegun(j *Job, step uint32, f func(ref record.TaskRef, item []byte) bool) error {
	return workflow.EachStartedItem(t.Tx, j, step, f)
}

// Forwarders to package worker.

// Deprecated: This is internal to the state machine, and has no replacement.
func Announce(t *Tx, c *fsmpb.Announce) Answer { return worker.Announce(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) ForgetDefaults(namespace string) { worker.ForgetDefaults(t.Tx, namespace) }

// Deprecated: This is internal to the state machine, and has no replacement.
func CloseSession(t *Tx, c *fsmpb.CloseSession) Answer { return worker.CloseSession(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func DrainSession(t *Tx, c *fsmpb.DrainSession) Answer { return worker.DrainSession(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func CompleteItems(t *Tx, c *fsmpb.CompleteItems) Answer { return worker.CompleteItems(t.Tx, c) }

// Deprecated: Use fsm.EachReport.
func EachReport(cmds []*fsmpb.Command) []*fsmpb.Command { return worker.ExpandReports(cmds) }

// Deprecated: This is internal to the state machine, and has no replacement.
func CompleteTask(t *Tx, c *fsmpb.CompleteTask) Answer { return worker.CompleteTask(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Reported(id uint64, f *fsmpb.Fence, task *fsmpb.TaskRef) (record.TaskRef, record.Fence, *Session, *Lease, *Refusal) {
	return worker.FindReported(t.Tx, id, f, task)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireCopies(ref record.TaskRef) { worker.FireSpeculation(t.Tx, ref) }

// Deprecated: This is internal to the state machine, and has no replacement.
func FailTask(t *Tx, c *fsmpb.FailTask) Answer { return worker.FailTask(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func OpenSession(t *Tx, c *fsmpb.OpenSession) Answer { return worker.OpenSession(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func ReleaseTask(t *Tx, c *fsmpb.ReleaseTask) Answer { return worker.ReleaseTask(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func SaveTask(t *Tx, c *fsmpb.SaveTask) Answer { return worker.SaveTask(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func SetConnected(t *Tx, c *fsmpb.SetConnected) Answer { return worker.SetConnected(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func SetPrefetch(t *Tx, c *fsmpb.SetPrefetch) Answer { return worker.SetPrefetch(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func TellJob(t *Tx, c *fsmpb.TellJob) Answer { return worker.TellJob(t.Tx, c) }

// Deprecated: Use fsm.CheckAttributes.
func CheckAttributes(all map[string]string) *Refusal { return worker.CheckAttributes(all) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireAttempt(ref record.TaskRef) { worker.FireAttemptTimeout(t.Tx, ref) }

// Deprecated: This is internal to the state machine, and has no replacement.
func TimeOutTask(t *Tx, c *fsmpb.TimeOutTask) Answer { return worker.TimeOutTask(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireQueueWait(ref record.TaskRef) { worker.FireQueueWait(t.Tx, ref) }

// Forwarders to package submit.

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Derive(of *Job, id record.JobID, graph []byte, input []byte, o *fsmpb.JobOptions) error {
	return submit.SubmitDerived(t.Tx, of, id, graph, input, o)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) AdmitPartition(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *Refusal {
	return submit.AdmitPartition(t.Tx, c, o)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Resubmit(c *fsmpb.SubmitJob) Answer { return submit.SubmitFromCluster(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func SubmitJob(t *Tx, c *fsmpb.SubmitJob, from Origin) Answer {
	return submit.SubmitJob(t.Tx, c, from)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) CheckKinds(g *dag.Graph, namespace string) *Refusal {
	return submit.CheckTaskTypes(t.Tx, g, namespace)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) CheckTimes(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *Refusal {
	return submit.CheckTimes(t.Tx, c, o)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Existing(id record.JobID) Answer { return submit.AnswerExisting(t.Tx, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) RememberKey(c *fsmpb.SubmitJob, graph record.GraphHash, id record.JobID) {
	submit.RememberKey(t.Tx, c, graph, id)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) JobOfKey(namespace string, key string) (record.JobID, bool) {
	return submit.JobOfKey(t.Tx, namespace, key)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireUserKey(h record.KeyHash) { submit.FireKeyExpiry(t.Tx, h) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) UserKeyEnded(j *Job) { submit.FreeExpiredKey(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) KeepEndInKey(j *Job) { submit.StoreOutcomeInKey(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) EndOfKey(namespace string, key string) record.JobState {
	return submit.OutcomeOfKey(t.Tx, namespace, key)
}

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) DropUserKeyOf(j *Job) { submit.DropKeyOf(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) DropUserKeyIn(namespace string, h record.KeyHash, stored []byte) {
	submit.DropKeyIn(t.Tx, namespace, h, stored)
}

// Forwarders to package manage.

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FireBind(from record.TaskRef) { manage.FirePin(t.Tx, from) }

// Deprecated: This is internal to the state machine, and has no replacement.
func BindJob(t *Tx, c *fsmpb.BindJob) Answer { return manage.BindJob(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func CancelJob(t *Tx, c *fsmpb.CancelJob) Answer { return manage.CancelJob(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func ChangeInput(t *Tx, c *fsmpb.ChangeInput) Answer { return manage.ChangeInput(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) DropTaskInputs(j *Job) { manage.DropTaskInputs(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func LiftVersion(t *Tx, c *fsmpb.FinishUpgrade) Answer { return manage.FinishUpgrade(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func InitCluster(t *Tx, c *fsmpb.InitCluster) Answer { return manage.InitCluster(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func HashState(t *Tx, c *fsmpb.HashState) Answer { return manage.HashState(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) RecheckAt(j *Job) int64 { return manage.RecheckAt(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Needed(j *Job) bool { return manage.StillNeeded(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) FirePurge(id record.JobID) { manage.FirePurge(t.Tx, id) }

// Deprecated: This is internal to the state machine, and has no replacement.
func PauseJob(t *Tx, c *fsmpb.PauseJob) Answer { return manage.PauseJob(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func PurgeJob(t *Tx, c *fsmpb.PurgeJob) Answer { return manage.PurgeJob(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Purge(j *Job) { manage.Purge(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Repair() { manage.Repair(t.Tx) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) CountersWrapped() bool { return manage.CountersWrapped(t.Tx) }

// Deprecated: This is internal to the state machine, and has no replacement.
func RetryJob(t *Tx, c *fsmpb.RetryJob) Answer { return manage.RetryJob(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func (t *Tx) Reopen(j *Job) *Refusal { return manage.Reopen(t.Tx, j) }

// Deprecated: This is internal to the state machine, and has no replacement.
func SetMap(t *Tx, c *fsmpb.SetMap) Answer { return manage.SetMap(t.Tx, c) }

// Deprecated: This is internal to the state machine, and has no replacement.
func StartJob(t *Tx, c *fsmpb.StartJob) Answer { return manage.StartJob(t.Tx, c) }

// JobResultBytes returns the result of a job from the last committed state. If the result exceeds
// max bytes, it sets large instead.
//
// Deprecated: Use Render, which streams the result.
func (m *Machine) JobResultBytes(id record.JobID, max int) (doc []byte, large bool, err error) {
	defer record.Catch(&err)
	if err := m.Enter(); err != nil {
		return nil, false, err
	}
	defer m.Readers.Leave()
	w := &job.CappedBuffer{Max: max}
	err = m.Render(w, m.reads, id, func(g *dag.Graph) (*dag.Expr, error) { return &g.Output, nil })
	return w.Result(err)
}
