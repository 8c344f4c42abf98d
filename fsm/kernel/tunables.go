package kernel

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Released variables, which tests change. The packages below read them through pointers.
var (
	EntryCost      = *txn.EntryBudget
	NamesMax       = *dispatch.MaxNames
	PartitionsMax  = *dispatch.MaxPartitions
	IndexedClasses = *dispatch.IndexThreshold
	StretchPart    = *worker.RangesPerPrefetch
	FailedItemsMax = *workflow.MaxFailedItems
	SparedJobs     = *dispatch.GraceJobs
)

func init() {
	txn.EntryBudget = &EntryCost
	dispatch.MaxNames = &NamesMax
	dispatch.MaxPartitions = &PartitionsMax
	dispatch.IndexThreshold = &IndexedClasses
	worker.RangesPerPrefetch = &StretchPart
	workflow.MaxFailedItems = &FailedItemsMax
	dispatch.GraceJobs = &SparedJobs
}
