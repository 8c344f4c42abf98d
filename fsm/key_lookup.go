package fsm

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/unique"
)

// KeyWaiters returns how many jobs wait for the unique key under which a job runs.
func (v *View) KeyWaiters(id JobID) (n uint64, err error) {
	defer record.Catch(&err)
	if j := job.ReadJob(v.Disk, id); j != nil {
		n = unique.WaitingBehind(v.Disk, j, v.StoredGraph(j.Graph).Name)
	}
	return n, nil
}

// FindJob returns the unfinished job of a workflow that has a unique key, in any mode, or else its
// stored job with that idempotency key. The ID is zero if there is none.
func (v *View) FindJob(namespace, workflow, key, sharedScope string) (id JobID, err error) {
	defer record.Catch(&err)
	for mode := fsmpb.Unique_UNIQUE; mode <= fsmpb.Unique_KEEP_LATEST; mode++ {
		b := v.Disk.Get(unique.KeyUnique(job.UniqueHash(namespace, workflow, &fsmpb.Unique{Mode: mode, Key: key, SharedScope: sharedScope})))
		if b == nil {
			continue
		}
		k := unique.DecodeUniqueKey(b)
		for _, id := range []JobID{k.Holder, k.Next} { // a canceled job holds its key until its handler stops
			if in, state, err := v.Disk.JobHead(id); err == nil && in == namespace && !state.Ended() {
				return id, nil
			}
		}
	}
	if id, ok := v.JobOfKey(namespace, key); ok {
		if j := job.ReadJob(v.Disk, id); j != nil && j.Namespace == namespace && j.Key == key && v.StoredGraph(j.Graph).Name == workflow {
			return id, nil
		}
	}
	return id, nil
}
