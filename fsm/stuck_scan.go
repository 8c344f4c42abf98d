package fsm

import (
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	// stuckScanPage is how many jobs one firing of the timer reads. It is small because jobs can
	// be large.
	stuckScanPage = 50
	// stuckScanWork is the amount of timer work that one page counts as. 20 pages fill an entry.
	stuckScanWork = 2500
)

// indexStuckAfter continues the scan that indexes the compensations that got stuck before
// VersionKeepUnsettled. Retention keeps them in the meantime, because it reads their own records.
func indexStuckAfter(t *txn.Tx, after record.TaskRef) {
	page := queues.JobsAfter(t, after.Job, stuckScanPage)
	for _, j := range page {
		t.SpendJob(j)
		manage.IndexStuck(t, j)
	}
	if len(page) == stuckScanPage {
		t.TimerWork += stuckScanWork
		t.SetTimer(t.Now, record.TimerIndexStuck, record.TaskRef{Job: page[stuckScanPage-1].ID})
	}
}
