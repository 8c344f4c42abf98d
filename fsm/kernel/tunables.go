package kernel

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Limits that tests change, each documented at the variable that initializes it. They are declared
// here because their names are released and Go cannot alias a variable. The internal packages read
// them through the pointers that init sets.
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
