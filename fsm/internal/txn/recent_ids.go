package txn

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// maxRecentIDs limits the IDs in recentJobIDs. That is 0.4 MB, or half a second of submissions at
// the highest rate.
const maxRecentIDs = 1 << 14

// recentJobIDs can usually tell that a job ID is new without a lookup in the store, because it
// knows all job IDs above a floor. Looking up an absent key is expensive, about half the cost of a
// submission.
//
// IDs arrive roughly in ascending order. The exceptions are IDs of the same millisecond, requests
// that overtake each other, and clients with skewed clocks. They are common enough that remembering
// only the greatest ID would leave half of all submissions to be looked up.
//
// It only summarizes the stored jobs, so it may differ between replicas.
type recentJobIDs struct {
	Floor record.JobID // every stored job with a greater ID is in ids
	ids   map[record.JobID]struct{}
}

// Add records the ID of a new job. When the set is full, it raises Floor to the greatest ID and
// clears the set.
func (r *recentJobIDs) Add(id record.JobID) {
	if bytes.Compare(id[:], r.Floor[:]) <= 0 {
		return
	}
	if r.ids == nil {
		r.ids = make(map[record.JobID]struct{}, maxRecentIDs)
	}
	r.ids[id] = struct{}{}
	if len(r.ids) >= maxRecentIDs {
		for known := range r.ids { // Order-independent: finds the maximum.
			if bytes.Compare(known[:], r.Floor[:]) > 0 {
				r.Floor = known
			}
		}
		clear(r.ids)
	}
}

// IsNew reports whether it is certain that no job has this ID. If it returns false, the caller must
// check the store.
func (r *recentJobIDs) IsNew(id record.JobID) bool {
	if bytes.Compare(id[:], r.Floor[:]) <= 0 {
		return false
	}
	_, known := r.ids[id]
	return !known
}
