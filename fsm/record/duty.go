package record

import "slices"

// Duty is what a timer does when it is due. The numbers are on disk: append only.
type Duty uint8

const (
	DutyUnique  Duty = 17 // ref.Job is a key's hash: a unique key's period is over
	DutyUserKey Duty = 18 // ref.Job is a key's hash: an idempotency key's 24 h are over
	DutyBatch   Duty = 19 // ref.Job is a batch id: it expires, goes on being canceled, tries a callback again, or is removed

	DutyTask    Duty = 1  // ref: a task in RETRY becomes PENDING
	DutyStart   Duty = 2  // ref.Job: a scheduled job begins
	DutyPurge   Duty = 3  // ref.Job: an ended job's retention is over
	DutyBlob    Duty = 4  // ref.Job is a blob id: an unused upload is removed
	DutyTick    Duty = 10 // ref.Job is a schedule's id: its next tick is due
	DutyRelease Duty = 11 // ref.Job is a schedule's id: the tick that waited may make its job

	DutyReceipt    Duty = 20 // ref.Job is a hash: a webhook's message is forgotten
	DutyRetain     Duty = 23 // ref.Step: a queue whose ended jobs of the state ref.Shard are above a bound, or are being listed
	DutyPurgeQueue Duty = 24 // ref.Step: a queue that is being purged
	DutyBegin      Duty = 25 // ref.Job: steps begin that the budget of an entry had left over
	DutyRedrive    Duty = 12 // ref.Job is a redrive's id: its next jobs
	DutyAttempt    Duty = 13 // ref: an attempt is out of time
	DutyQueueWait  Duty = 14 // ref: a task has waited for too long
	DutyStartBy    Duty = 15 // ref.Job: a job that has not started expires
	DutyJobLimit   Duty = 16 // ref.Job: a job is out of time
	DutyStep       Duty = 32 // ref: a step begins that waited after what it needs
	DutyLate       Duty = 40 // ref: a step has waited for its signal for too long
	DutyLetter     Duty = 41 // ref.Job is the hash of a subject, ref.Shard the place of a signal that nobody has taken
	DutySignalKey  Duty = 42 // ref.Job is the hash of a signal's key: it may come again
	DutySignals    Duty = 60 // ref.Job: its buffered signals go to the steps that wait for them
	DutySubject    Duty = 61 // ref.Job is the hash of a subject: the same for its signals
	DutyUndo       Duty = 43 // ref.Job begins to undo another, once no worker runs a part of that any more
	DutyMany       Duty = 44 // ref: a step of which each item is a job goes on
	DutyBind       Duty = 45 // ref: the children of ref.Job, from this step and item on, take its version
	DutyNeeded     Duty = 46 // ref.Job was set aside by its queue's retention and may be free by now
	DutyRecount    Duty = 47 // the jobs after ref.Job recount their live children, once, at version 5
	DutySetBack    Duty = 30 // ref.Job is a schedule's id: those after it have to hear that the wall clock was set back
	DutyDeed       Duty = 33 // ref.Job begins with a deed's place: it is forgotten
	DutyNamespace  Duty = 34 // ref.Shard is a namespace's id: the next piece of it is removed
	DutyCopies     Duty = 56 // ref: a map has slow items run a second time
	DutyZones      Duty = 31 // ref.Job is a schedule's id: those after it take the newest rules of their zones; ref.Step 1: it alone
)

// OfNoRecord reports whether a timer is of no single record, or of none that says so.
func OfNoRecord(key []byte) bool {
	return (key[0] == TagTimer || key[0] == TagWall) && slices.Contains([]Duty{DutySetBack, DutyZones, DutyUndo, DutyMany, DutyBind, DutyNeeded, DutyRecount}, Duty(key[9]))
}
