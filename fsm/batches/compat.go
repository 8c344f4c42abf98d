package batches

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// MayReopen rejects the retry of a job if one of its batches is being canceled.
//
// Deprecated: Use the function MayReopen.
func (t Tx) MayReopen(j *job.Job) *refusal.Refusal { return MayReopen(t.Tx, j) }
