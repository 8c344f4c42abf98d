package fsmtest

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// testCost is the work budget of an entry under Load, low enough for small jobs to exhaust it.
// maxEntryMicros is the most that Work may report for one entry. It is higher because Work counts
// slightly differently, and because the operation that exceeds the budget still completes.
const (
	testCost       = 10_000
	maxEntryMicros = 5 * testCost
)

// Load is a Harness with a small work budget that records the most expensive entry.
type Load struct {
	*Harness
	Worst   nodestats.Work
	Ticks   int         // entries that Wait has applied
	Grants  []txn.Grant // from every Do, until the caller clears them
	Measure func(nodestats.Work) int
	Mixed   bool // Do tolerates rejections, because commands of several scenarios interfere
}

// SetEntryBudget changes how much work a log entry may do, until the test ends.
func SetEntryBudget(t testing.TB, budget int) {
	was := txn.EntryBudget
	txn.EntryBudget = budget
	t.Cleanup(func() { txn.EntryBudget = was })
}

// NewLoad returns a Load at the latest cluster version. It lowers the budget of an entry until the
// test ends.
func NewLoad(t *testing.T) *Load {
	SetEntryBudget(t, testCost)
	l := &Load{Harness: NewHarness(t), Measure: nodestats.Work.Micros}
	l.M.Opts.CheckInvariants = false // they would dominate the run time; Judge checks them
	l.Apply(kernel.FinishUpgrade(meta.Version))
	return l
}

// Do applies cmds as one entry and records its grants and its cost. A rejection fails the test
// unless Mixed is set.
func (l *Load) Do(cmds ...*fsmpb.Command) *txn.Result {
	l.T.Helper()
	r := l.Apply(cmds...)
	for i, a := range r.Answers {
		if a.Refusal != nil && !l.Mixed {
			l.T.Fatalf("command %d: %v", i, a.Refusal)
		}
	}
	l.Grants = append(l.Grants, r.Grants...)
	if l.Measure(r.Work) > l.Measure(l.Worst) {
		l.Worst = r.Work
	}
	return r
}

// Wait advances the clock by ms. Like the leader's ticker, it applies an empty entry whenever a
// timer is due or work is left over.
func (l *Load) Wait(ms int64) {
	l.T.Helper()
	end := l.Now + ms
	for {
		due := l.Last.NextDueMS
		if l.Last.More {
			due = l.Now
		}
		if due == 0 || due > end {
			break
		}
		l.Now = max(l.Now, due)
		l.Do()
		l.Ticks++
	}
	l.Now = end
}

// Judge fails the test if an entry since the previous call was too expensive or an invariant is
// broken. It then resets Worst and Ticks.
func (l *Load) Judge(what string) {
	l.T.Helper()
	if l.Worst.Micros() > maxEntryMicros {
		l.T.Errorf("%s: one entry has cost %d, and %d are allowed: %+v", what, l.Worst.Micros(), maxEntryMicros, l.Worst)
	}
	if err := l.M.Check(); err != nil {
		l.T.Errorf("%s: %v", what, err)
	}
	l.Worst, l.Ticks = nodestats.Work{}, 0
}

// Ended returns the number of canceled jobs that the queue "default" retains.
func (l *Load) Ended() uint64 {
	return l.M.Names.Queues[l.M.Names.QueueIDs[[2]string{"default", "default"}]].Ended[2].Jobs
}
