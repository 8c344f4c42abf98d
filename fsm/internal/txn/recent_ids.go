package txn

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/record"
)

// maxRecentIDs bounds the ids that recent remembers: 0.4 MB, and half a second of submissions at the highest rate.
const maxRecentIDs = 1 << 14

// recentJobIDs answers most questions whether a job is new without a look-up: it knows all jobs above a floor.
//
// Ids come in the order of time, but for those of the same millisecond, of calls that overtook each other, and
// of submitters whose clocks differ. With the greatest id alone half of all submissions had to be looked up, and an
// absent key is the dearest to look up: it was half the cost of a submission.
//
// It says nothing that the stored jobs do not say, so replicas need not agree on it.
type recentJobIDs struct {
	Floor record.JobID // every stored job above it is in ids
	ids   map[record.JobID]struct{}
}

// Add notes a job that was created.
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

// IsNew reports that there is no such job for certain. (A job that was purged may still be known.)
func (r *recentJobIDs) IsNew(id record.JobID) bool {
	if bytes.Compare(id[:], r.Floor[:]) <= 0 {
		return false
	}
	_, known := r.ids[id]
	return !known
}
