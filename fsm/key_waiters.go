package fsm

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/unique"
)

// KeyWaiters returns how many jobs wait for the unique key under which a job runs.
func (v *View) KeyWaiters(id JobID) (n uint64, err error) {
	defer record.Catch(&err)
	if j := job.ReadJob(v.Disk, id); j != nil {
		n = unique.WaitingBehind(v.Disk, j, v.StoredGraph(j.Graph).Name)
	}
	return n, nil
}
