package record

// BatchID identifies a batch. Like a job ID, it is a ULID.
type BatchID = JobID

// BatchState is the state of a batch. The numbers are stored: never change or reuse one.
type BatchState uint8

// The states of a batch.
const (
	BatchOpen     BatchState = 1 // accepts jobs, and cannot finish until it is closed
	BatchClosed   BatchState = 2 // finishes when its last job has ended
	BatchComplete BatchState = 3 // all jobs have ended, and some did not succeed
	BatchSuccess  BatchState = 4 // all jobs have succeeded
	BatchCanceled BatchState = 5
	BatchExpired  BatchState = 6
)

var batchStateNames = map[BatchState]string{
	BatchOpen: "OPEN", BatchClosed: "CLOSED", BatchComplete: "COMPLETE", BatchSuccess: "SUCCESS",
	BatchCanceled: "CANCELED", BatchExpired: "EXPIRED",
}

// String returns the name that users see.
func (s BatchState) String() string { return batchStateNames[s] }

// Ended reports whether all of the batch's jobs have ended.
func (s BatchState) Ended() bool { return s >= BatchComplete }

// ParseBatchState is the inverse of BatchState.String.
func ParseBatchState(name string) (BatchState, bool) {
	for s := BatchOpen; s <= BatchExpired; s++ {
		if batchStateNames[s] == name {
			return s, true
		}
	}
	return 0, false
}
