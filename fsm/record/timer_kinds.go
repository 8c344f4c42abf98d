package record

import "slices"

// Duty is the kind of a timer: it selects the action that runs when the timer fires. The numbers
// are stored: never change or reuse one.
type Duty uint8

// Timer kinds. Every timer carries a TaskRef, called ref below, that identifies what it is for.
// Timers that are not about a task store another identifier in it, as noted.
const (
	DutyUnique  Duty = 17 // ends the period of a unique key; ref.Job is the key's hash
	DutyUserKey Duty = 18 // expires an idempotency key after 24 h; ref.Job is the key's hash
	DutyBatch   Duty = 19 // expires, cancels or deletes a batch, or retries its callbacks; ref.Job is its ID

	DutyTask    Duty = 1  // ends the backoff of task ref, which moves from RETRY to PENDING
	DutyStart   Duty = 2  // starts the delayed job ref.Job
	DutyPurge   Duty = 3  // purges job ref.Job at the end of its retention
	DutyBlob    Duty = 4  // deletes an unused upload; ref.Job is the blob ID
	DutyTick    Duty = 10 // handles a schedule's next run; ref.Job is the schedule ID
	DutyRelease Duty = 11 // starts a schedule's waiting run; ref.Job is the schedule ID

	DutyReceipt    Duty = 20 // expires the receipt of a webhook message; ref.Job is its hash
	DutyRetain     Duty = 23 // enforces the retention limit of queue ref.Step for job state ref.Shard
	DutyPurgeQueue Duty = 24 // continues the purge of queue ref.Step
	DutyBegin      Duty = 25 // starts the steps of job ref.Job that an earlier entry deferred
	DutyRedrive    Duty = 12 // processes the next jobs of a redrive; ref.Job is its ID
	DutyAttempt    Duty = 13 // times out the running attempt of task ref
	DutyQueueWait  Duty = 14 // times out task ref, which has waited too long in its queue
	DutyStartBy    Duty = 15 // expires job ref.Job, which has not started by its deadline
	DutyJobLimit   Duty = 16 // times out job ref.Job
	DutyStep       Duty = 32 // starts step ref after its delay
	DutyLate       Duty = 40 // times out step ref, which waits for a signal
	DutyLetter     Duty = 41 // expires buffered signal number ref.Shard; ref.Job is its subject's hash
	DutySignalKey  Duty = 42 // expires a signal's deduplication key; ref.Job is the key's hash
	DutySignals    Duty = 60 // delivers the buffered signals of job ref.Job to its waiting steps
	DutySubject    Duty = 61 // delivers the buffered signals of a subject; ref.Job is its hash
	DutyRequest    Duty = 62 // deletes the outcome of a request; ref.Job is its ID
	DutyKeyTurn    Duty = 63 // starts job ref.Job, which has got the unique key that it was queued for
	DutyOffer      Duty = 64 // offers the functions of kind ref.Step after job ref.Job to new workers; ref.Shard is the list
	DutyUndo       Duty = 43 // starts or continues compensation for job ref.Job; see package undo
	DutyMany       Duty = 44 // advances step ref, which runs child jobs
	DutyBind       Duty = 45 // pins the children of job ref.Job to its version, from this step and item on
	DutyNeeded     Duty = 46 // checks whether job ref.Job is still exempt from its queue's retention limit
	DutyRecount    Duty = 47 // recounts the live children of the jobs after ref.Job, once, at version 5
	DutyIndexStuck Duty = 68 // indexes the stuck compensations of the jobs after ref.Job, once, at version 9
	DutySetBack    Duty = 30 // adjusts the schedules after ID ref.Job to a wall clock that was set back
	DutyDeed       Duty = 33 // expires an audit event; ref.Job starts with its position
	DutyNamespace  Duty = 34 // continues the deletion of a namespace; ref.Shard is its ID
	DutyCopies     Duty = 56 // starts speculative attempts for the slow items of map step ref
	DutyZones      Duty = 31 // updates the zone rules of schedules after ID ref.Job, or only of ref.Job if ref.Step is 1
)

// OfNoRecord reports whether key is a timer that no stored record refers to. The consistency check
// cannot predict such timers.
func OfNoRecord(key []byte) bool {
	return (key[0] == TagTimer || key[0] == TagWall || key[0] == TagHeld) &&
		slices.Contains([]Duty{
			DutySetBack, DutyZones, DutyUndo, DutyMany, DutyBind, DutyNeeded, DutyKeyTurn, DutyRecount, DutyOffer,
			DutyIndexStuck,
		}, Duty(key[9]))
}
