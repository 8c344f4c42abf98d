package worker

import "testing"

// NewQuietWorker returns a worker with a real client that reaches no node. Package sdk imports this
// one, so only the external test package can supply it.
var NewQuietWorker func(t *testing.T) *Worker
