package record

import "slices"

// TimerKind is the kind of a timer: it selects the action that runs when the timer fires. The
// numbers are stored: never change or reuse one.
type TimerKind uint8

// Timer kinds. Every timer carries a TaskRef, called ref below, that identifies what it is for.
// Timers that are not about a task store another identifier in it, as noted.
const (
	TimerUniqueKey      TimerKind = 17 // ends the period of a unique key; ref.Job is the key's hash
	TimerIdempotencyKey TimerKind = 18 // expires an idempotency key after 24 h; ref.Job is the key's hash
	TimerBatch          TimerKind = 19 // expires, cancels or deletes a batch, or retries its callbacks; ref.Job is its ID

	TimerBackoff      TimerKind = 1  // ends the backoff of task ref, which moves from RETRY to PENDING
	TimerStartJob     TimerKind = 2  // starts the delayed job ref.Job
	TimerPurgeJob     TimerKind = 3  // purges job ref.Job at the end of its retention
	TimerUnusedUpload TimerKind = 4  // deletes an unused upload; ref.Job is the blob ID
	TimerScheduledRun TimerKind = 10 // handles a schedule's next run; ref.Job is the schedule ID
	TimerWaitingRun   TimerKind = 11 // starts a schedule's waiting run; ref.Job is the schedule ID

	TimerReceipt            TimerKind = 20 // expires the receipt of a webhook message; ref.Job is its hash
	TimerRetention          TimerKind = 23 // enforces the retention limit of queue ref.Step for job state ref.Shard
	TimerPurgeQueue         TimerKind = 24 // continues the purge of queue ref.Step
	TimerDeferredSteps      TimerKind = 25 // starts the steps of job ref.Job that an earlier entry deferred
	TimerRedrive            TimerKind = 12 // processes the next jobs of a redrive; ref.Job is its ID
	TimerAttemptTimeout     TimerKind = 13 // times out the running attempt of task ref
	TimerQueueTimeout       TimerKind = 14 // times out task ref, which has waited too long in its queue
	TimerStartDeadline      TimerKind = 15 // expires job ref.Job, which has not started by its deadline
	TimerJobTimeout         TimerKind = 16 // times out job ref.Job
	TimerStepDelay          TimerKind = 32 // starts step ref after its delay
	TimerSignalTimeout      TimerKind = 40 // times out step ref, which waits for a signal
	TimerBufferedSignal     TimerKind = 41 // expires buffered signal number ref.Shard; ref.Job is its subject's hash
	TimerSignalKey          TimerKind = 42 // expires a signal's deduplication key; ref.Job is the key's hash
	TimerJobSignals         TimerKind = 60 // delivers the buffered signals of job ref.Job to its waiting steps
	TimerSubjectSignals     TimerKind = 61 // delivers the buffered signals of a subject; ref.Job is its hash
	TimerRequest            TimerKind = 62 // deletes the outcome of a request; ref.Job is its ID
	TimerKeyTurn            TimerKind = 63 // starts job ref.Job, which has got the unique key that it was queued for
	TimerOfferFunctions     TimerKind = 64 // offers the functions of kind ref.Step after job ref.Job to new workers; ref.Shard is the list
	TimerCompensation       TimerKind = 43 // starts or continues compensation for job ref.Job; see package compensation
	TimerChildJobs          TimerKind = 44 // advances step ref, which runs child jobs
	TimerPinChildren        TimerKind = 45 // pins the children of job ref.Job to its version, from this step and item on
	TimerRetentionExemption TimerKind = 46 // checks whether job ref.Job is still exempt from its queue's retention limit
	TimerRecount            TimerKind = 47 // recounts the live children of the jobs after ref.Job, once, at version 5
	TimerIndexStuck         TimerKind = 68 // indexes the stuck compensations of the jobs after ref.Job, once, at version 9
	TimerClockSetBack       TimerKind = 30 // adjusts the schedules after ID ref.Job to a wall clock that was set back
	TimerAuditEvent         TimerKind = 33 // expires an audit event; ref.Job starts with its position
	TimerDeleteNamespace    TimerKind = 34 // continues the deletion of a namespace; ref.Shard is its ID
	TimerSpeculation        TimerKind = 56 // starts speculative attempts for the slow items of map step ref
	TimerZones              TimerKind = 31 // updates the zone rules of schedules after ID ref.Job, or only of ref.Job if ref.Step is 1
)

// OfNoRecord reports whether key is a timer that no stored record refers to. The consistency check
// cannot predict such timers.
func OfNoRecord(key []byte) bool {
	return (key[0] == TagTimer || key[0] == TagWall || key[0] == TagHeld) &&
		slices.Contains([]TimerKind{
			TimerClockSetBack, TimerZones, TimerCompensation, TimerChildJobs, TimerPinChildren,
			TimerRetentionExemption, TimerKeyTurn, TimerRecount, TimerOfferFunctions,
			TimerIndexStuck,
		}, TimerKind(key[9]))
}
