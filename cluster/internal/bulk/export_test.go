package bulk

import (
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// NextBatch returns what the leader would propose for an operation.
func NextBatch(m *fsm.Machine, op fsm.BulkView) (*fsmpb.AdvanceBulk, error) {
	return runner{machine: m}.nextBatch(op)
}
