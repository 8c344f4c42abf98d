package batches

import "github.com/fanfold/fanfold/fsm/kernel"

// MayReopen rejects the retry of a job if one of its batches is being canceled.
//
// Deprecated: Use the function MayReopen.
func (t Tx) MayReopen(j *kernel.Job) *kernel.Refusal { return MayReopen(t.Tx, j) }
