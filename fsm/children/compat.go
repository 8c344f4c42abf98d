package children

import "github.com/fanfold/fanfold/fsm/record"

// KeyChild returns the key of the link from a step or item to its child job.
//
// Deprecated: Use record.KeyChild.
func KeyChild(ref record.TaskRef) []byte { return record.KeyChild(ref) }
