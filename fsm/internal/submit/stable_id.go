package submit

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// StableID returns the ID of a job that is derived from origin. Idempotency keys start with the job's
// ID, so it must be the same when a restored cluster creates the job again: neither the time nor a
// counter of the cluster may be among name and path. Its timestamp is 1 ms after that of origin, which
// lists a family together.
//
// It reports false if the ID is taken, which happens when a user has reused the ID of a purged job.
func StableID(t *txn.Tx, origin record.JobID, name string, path ...uint64) (record.JobID, bool) {
	numbers := make([]byte, 0, 8*len(path))
	for _, n := range path {
		numbers = record.BigEndian.AppendUint64(numbers, n)
	}
	id := job.DerivedID(int64(record.BigEndian.Uint64(origin[:])>>16)+1, string(origin[:]), name, string(numbers))
	return id, t.Env.RecentIDs.IsNew(id) || t.Job(id) == nil
}

// StableIDIn is StableID for a job that belongs to the current run of j. It also reports false if j's
// family is older than stable IDs.
func StableIDIn(t *txn.Tx, j *job.Job, name string, path ...uint64) (record.JobID, bool) {
	if !j.StableIDs {
		return record.JobID{}, false
	}
	var run uint64
	if j.Round > 0 {
		run = job.ReadRunInfo(t, j.ID).Number
	}
	return StableID(t, j.ID, name, append(path, run)...)
}

// hasStableIDs returns Job.StableIDs for a new job.
func hasStableIDs(t *txn.Tx, o *fsmpb.JobOptions) bool {
	if !t.Since(meta.VersionStableIDs) {
		return false
	}
	for _, id := range [...][]byte{o.Parent, o.UndoOf} {
		if len(id) > 0 {
			origin := t.Lookup(id)
			return origin != nil && origin.StableIDs
		}
	}
	return true
}
