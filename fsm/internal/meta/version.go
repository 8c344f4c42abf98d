package meta

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Cluster versions. Old and new binaries apply the same log and must reach the same state, so the
// effect of an entry never changes. New behavior starts with a new version, on all replicas at the
// index of FinishUpgrade. A release needs one version, and a new cluster starts at Version.
const (
	Version1 = 1 // commit 9d9adf1; also a state that stores no version
	Version2 = 2 // commit 053bf33
	Version3 = 3 // commit 5f62c72
	Version4 = 4 // commit 98b4efe
	Version5 = 5 // commit 6d46925
	Version6 = 6 // commit ea29e96
	Version7 = 7 // commit 7236bd8
	Version8 = 8 // commit 541f3c9e
	Version9 = 9 // commit 0a328aab

	Version10 = 10 // commit 91878987
	Version11 = 11 // commit 8944f46b
	Version12 = 12
)

// Version gates, named for what they enable. Code passes one of them to txn.Tx.Since, never a
// number, and keeps the old behavior beside the new. A command or field must not be proposed before
// its gate.
const (
	VersionByValue         = Version2 // Unique.by_value compares submissions by their decoded input
	VersionConnected       = Version2 // the SetConnected command
	VersionEntryCost       = Version2 // an entry defers work beyond its cost limit to the next
	VersionEvolvingTypes   = Version2 // the worker's decoder replaces the check of type fingerprints
	VersionRetentionGrace  = Version2 // retention by count spares jobs that have just ended
	VersionScheduleBlocker = Version2 // a skipped run names the job that blocked it
	VersionScheduleEdits   = Version2 // updating a schedule keeps its phase and a run that is due
	VersionStartJob        = Version2 // the StartJob command
	VersionTokens          = Version2 // the SetToken command
	VersionTwoClocks       = Version2 // entries carry elapsed time and wall time separately
	VersionWebhookHeadroom = Version2 // a webhook's job may exceed the quotas
	VersionZones           = Version2 // SetZones and SetSchedule.zone_release

	VersionAudit        = Version3 // commands name their caller for the audit log
	VersionBounds       = Version3 // token scopes and the backup role
	VersionExactCounts  = Version3 // a job that ends with its last step is counted only once
	VersionNamespaces   = Version3 // SetNamespace and DeleteNamespace
	VersionSignals      = Version3 // signals and approval links
	VersionManageJobs   = Version3 // pausing and changing running jobs
	VersionTokenRenewal = Version3 // an expired token's name may be reused

	VersionItems = Version4 // items of a map are granted and reported as ranges

	VersionAnnounce      = Version5 // task defaults, isolation after a crash, and reports of stuck handlers
	VersionEndOnce       = Version5 // a job cannot end twice, and wrong job counters are repaired
	VersionEventPatterns = Version5 // wildcards and GitHub actions in a webhook source's event filter
	VersionFamily        = Version5 // a child job follows its parent's pause, version and retention
	VersionGraphSize     = Version5 // the error for an oversized graph also names its steps as a cause
	VersionNamespaceIDs  = Version5 // every namespace has an ID of its own
	VersionNestedSagas   = Version5 // compensation covers child jobs, losers of races and finally steps
	VersionPromptAgain   = Version5 // continue-as-new happens in the entry that ends the run
	VersionQueueRules    = Version5 // keys, purges and quotas account for children and changed inputs
	VersionRangeHash     = Version5 // HashState may ask for a key range
	VersionRemovedNodes  = Version5 // the state records removed nodes
	VersionRepeats       = Version5 // a repeated submission is compared by workflow name and input
	VersionRerun         = Version5 // a retry follows dag.Graph.Rerun, and steps store their history
	VersionRetryNow      = Version5 // StartJob can end backoffs
	VersionReusedIDs     = Version5 // keys and timers that outlive a job ignore a new job with its ID
	VersionSettled       = Version5 // schedules and unique keys wait for the end of compensation
	VersionSignalBuffers = Version5 // signals outlive their job, and are delivered in order of arrival
	VersionWording       = Version5 // stored messages use the terms of the manual

	VersionSessionKeys = Version6 // OpenSession.key
	VersionSilence     = Version6 // sessions attach to each leader, their silence is stored, and workers report lost leases

	VersionFunctions = Version6 // durable functions: dag.Options.Durable, WriteJournal and FailTask.step

	VersionDiskPause = Version6 // the SetDiskPause command

	VersionLimitPrefetch = Version6 // tasks are prefetched under limits that are far from reached

	VersionProcessCrash = Version6 // FailTask.crash

	VersionGroupTrials = Version6 // tasks that may have crashed workers are isolated in groups, for a bounded time

	VersionFamilyRetry     = Version6 // a retry answers to the unique key, schedule and compensation of the whole family
	VersionInheritSchedule = Version6 // child jobs and compensation jobs know their schedule and its time
	VersionPastRuns        = Version6 // continue-as-new keeps the logs and attempts of recent runs
	VersionSkippedRace     = Version6 // the outcome of a race does not depend on the order in which branches are skipped
	VersionTimeoutStep     = Version6 // a job's timeout names the step that was running

	VersionErrorDetails = Version6 // errors keep their details, and a parent keeps the cause of its child's failure
	VersionTypedValues  = Version6 // graphs, plans and task defaults describe the Go types of their values (dag.As)

	VersionRequests = Version6 // a signal may be a request, which a task's report answers
	VersionKeyOrder = Version6 // the conflict policy WAIT, shared scopes, and keys of child jobs

	VersionPlanLists      = Version6 // the lists of a dynamic workflow's plan are counted before it is decoded
	VersionNameReserve    = Version6 // small namespaces may add names after others have reached the limit
	VersionScopedDefaults = Version6 // a scoped worker's task defaults apply only in its queues, and changes are audited

	VersionWorkerLoss     = Version7 // a worker that is lost while it drains has not crashed, and trials admit other work
	VersionRetryPlacement = Version7 // sessions count their failures, and retries avoid those that keep failing
	VersionAtMostOnce     = Version7 // dag.Options.AtMostOnce, ReleaseTask.unstarted and CloseSession.unstarted

	VersionHolds          = Version7 // strict functions, held jobs, and the operations and fields that came with them
	VersionRerunFromEntry = Version7 // a retry or fork may start from a journal entry

	VersionCatalog = Version7 // AnnounceWorkflows and SetSchedule.by_name

	VersionStableIDs = Version7 // a restore does not change the IDs of derived jobs, and a shorter journal is replayed
	VersionAccounts  = Version7 // calls and replies are subject to quotas, and long journals are cut over several entries

	VersionRaisedAttempts = Version7 // FailTask.max_attempts

	VersionRewind        = Version8 // a held job or a called function can be retried from an entry
	VersionMessages      = Version8 // the messages of functions have receipts and checksums, and wait at limits
	VersionDirectSignals = Version8 // a signal for one job of a strict function stays with that job

	VersionTurns       = Version8 // workers take turns, and a retry waits only for a worker that runs its task
	VersionPauses      = Version8 // operators pause tasks, and lift the pauses that handlers report
	VersionDeleteNames = Version8 // DeleteQueue and DeleteWorkflow

	VersionPinnedGraphs = Version8 // a pinned job that starts by name gets its version's graph

	VersionBulk = Version8 // StartRedrive.bulk, AdvanceBulk and ReplayDelivery.in_backoff_after

	VersionBegunSteps    = Version8 // a journal remembers a step that has begun, and a hold within one has no backoff
	VersionSignalBatches = Version8 // a write may consume buffered signals, and a wait for one signal may gain cases
	VersionExtraSlots    = Version8 // SetPrefetch.slots

	VersionTerminate = Version8 // a second cancellation replaces the reason that lets running tasks finish

	VersionUnknownOutcomes = Version9 // tasks with an uncertain outcome are compensated or listed
	VersionSpareRedrives   = Version9 // one namespace cannot keep the others from starting a redrive
	VersionQuestions       = Version9 // an answer through a link belongs to its question
	VersionKeepUnsettled   = Version9 // retention keeps unsettled jobs, and a retry takes its idempotency key again

	VersionStartedFirst = Version9 // SetQueue.started_first, and the places that steps inherit
	VersionStreams      = Version9 // AppendStream

	VersionOperations = Version9 // Bulk.descendants, Bulk.START, Limit.partition and SetQueue.latency_target_ms
	VersionCancelKeys = Version9 // a bulk or batch cancellation passes no key to a job that it may cancel
	VersionRetryWait  = Version9 // a retry's wait for a better worker has a maximum

	VersionErrorGroups = Version10 // errors that differ in email addresses are one group, also for a redrive
	VersionRunResults  = Version10 // a schedule remembers how its latest runs ended

	VersionCanceledCalls = Version10 // a run that ends compensates the finished calls that it canceled

	VersionInputFilter = Version10 // a bulk operation may select jobs by a field of their input

	VersionLateCompensations = Version10 // a step that ended before its compensation was registered is listed

	VersionSharedOrder = Version10 // a job keeps its rank in every queue that serves started jobs first

	VersionRetryInput    = Version10 // RetryJob.input, and the marks that show that a task had no effect
	VersionForks         = Version10 // a job records its forks, and a fork may replace it
	VersionKeptSuccesses = Version10 // a retry keeps the successful attempt of a task that it runs again

	VersionClearRejections = Version11 // a permanent error that mentions a lost response is no rejection
	VersionRepair          = Version11 // RetryJob.step and no_effect, and new inputs for functions and children
	VersionKeepEffects     = Version11 // CancelJob.no_compensation
	VersionUndoPages       = Version11 // the compensation of a long journal takes several jobs

	VersionUnreachable  = Version11 // FailTask.unreachable_ms
	VersionRetryRecheck = Version11 // a retry that waits for a busy worker looks for a free one within seconds

	VersionNoEffect     = Version12 // a worker states a rejection, and no error is judged by its text
	VersionLateSubSteps = Version12 // a sub-step is recorded after its attempt's timeout
	VersionAnswers      = Version12 // an action that could repeat an effect needs fsmpb.Answers
	VersionBreakpoints  = Version12 // a bulk resume lifts a breakpoint only with Bulk.force
	VersionSuggestions  = Version12 // a command in a rejection has its namespace and quoting
	VersionStepRules    = Version12 // job.Step.V12Rules
	VersionCommit       = Version12 // WriteJournal.spent, commit and final
	VersionErrorChains  = Version12 // Error.chain

	VersionLateDefaults  = Version12 // job.Step.LacksDefaults
	VersionKeepUncertain = Version12 // retention keeps a failed job that lists an uncompensated task
	VersionHandledErrors = Version12 // a child job whose failure is handled leaves the dead-letter queue
	VersionFailedStreams = Version12 // the stream values of a task or step that fails for good are withdrawn
	VersionTickZones     = Version12 // JobOptions.tick_zone
	VersionAcceptInputs  = Version12 // a rewind past the entry of a hold accepts the recorded inputs

	VersionSetAside   = Version12 // a signal that does not decode is set aside, and its wait goes on
	VersionLinksClose = Version12 // a link that sends a signal closes when its wait ends

	VersionConditions = Version12 // create_only, expected_revision and SendSignal.wait

	VersionMetricsRole = Version12 // tokens.Metrics

	VersionRenamedFields = Version12 // job.Step.OtherTypes and FailTask.renamed_field
	VersionTestedFields  = Version12 // a result that lacks a field that a condition tests is an error

	VersionDefaultOrder  = Version12 // queues serve started jobs first, unless they are set otherwise
	VersionFailingRuns   = Version12 // a job that keeps failing makes way for its schedule's next run
	VersionDebounceOrder = Version12 // the debounced jobs of a key run one after another

	VersionFinished     = Version12 // MarkFinished and TimeOutTask.stalled_ms
	VersionRestartCheck = Version12 // a restarted node may ask for the hash of a range

	VersionRareRechecks = Version12 // retention checks the old children of a running job less often
)

// Version is the newest cluster version that this binary supports. A state or log of a later
// version is rejected with record.ErrFormat.
const Version = Version12

// CheckVersion panics with a record.Fault if this binary does not support cluster version v.
func CheckVersion(v uint32) {
	if v > Version {
		panic(record.Fault{Err: fmt.Errorf("%w (the cluster is at version %d, and this program knows %d)", record.ErrFormat, v, Version)})
	}
}
