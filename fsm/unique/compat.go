package unique

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// MayReopen rejects the retry of a job while another job holds its key.
//
// Deprecated: Use the function MayReopen.
func (t Tx) MayReopen(j *job.Job) *refusal.Refusal { return MayReopen(t.Tx, j, j.Plan.Graph.Name) }

// JobGranted is called when a task of a job with a key is leased.
//
// Deprecated: Use Tx.JobStarted.
func (t Tx) JobGranted(j *job.Job) { t.JobStarted(j) }
