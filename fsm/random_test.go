package fsm_test

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/samplecommands"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// TestRandomCommands drives the machine with random commands, clock jumps, restarts and snapshot
// restores. It checks the invariants after every entry, and the guarantees after every action. At
// the end it replays the log in batches of several sizes, and on a replica that drops its caches at
// random points. All must reach the same hash.
func TestRandomCommands(t *testing.T) { randomCommands(t) }

// TestRandomCommands_SmallBudget uses a work budget so small that nearly every entry defers work to
// the next.
func TestRandomCommands_SmallBudget(t *testing.T) {
	defer func(was int) { txn.EntryBudget = was }(txn.EntryBudget)
	txn.EntryBudget = 25
	randomCommands(t, kernel.FinishUpgrade(meta.Version))
}

// TestRandomCommands_StartedFirst runs with the usual work budget and with a small one.
func TestRandomCommands_StartedFirst(t *testing.T) {
	testrun.Slow(t)
	defer func(was int) { txn.EntryBudget = was }(txn.EntryBudget)
	for _, cost := range []int{txn.EntryBudget, 25} {
		txn.EntryBudget = cost
		randomCommands(t, kernel.FinishUpgrade(meta.Version), setOrder(true))
	}
}

func setOrder(startedFirst bool) *fsmpb.Command {
	return fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", StartedFirst: &startedFirst})
}

func randomCommands(t *testing.T, first ...*fsmpb.Command) {
	testrun.CheckN(t, 20, func(rt *rapid.T) {
		s := fsmtest.NewScript(t, rt)
		defer func() { s.H.M.Close() }()
		s.H.Apply(first...)
		var outside monitor
		rt.Repeat(map[string]func(*rapid.T){
			"":         func(t *rapid.T) { s.Check(t); outside.check(t, s.H.M) },
			"submit":   s.Submit,
			"open":     s.Open,
			"close":    s.Close,
			"drain":    s.Drain,
			"prefetch": s.Prefetch,
			"away":     s.Away,
			"report":   s.Report,
			"report2":  s.Report,
			"report3":  s.Report,
			"together": s.Together,
			"zombie":   s.Zombie,
			"save":     s.Save,
			"append":   s.Append,
			"log":      s.Log,
			"time":     s.Time,
			"cancel":   s.Cancel,
			"start":    s.Start,
			"signal":   s.Signal,
			"pause":    s.Pause,
			"bind":     s.Bind,
			"tell":     s.Tell,
			"change":   s.Change,
			"set map":  s.SetMap,
			"link":     s.Link,
			"retry":    s.Retry,
			"purge":    s.Purge,
			"webhook":  s.Webhook,
			"webhook2": s.Webhook,
			"schedule": s.Schedule,
			"silent":   s.Silent,
			"redrive":  s.Redrive,
			"discard":  s.Discard,
			"reopen":   func(*rapid.T) { s.H.Reopen() },
			"snapshot": s.Snapshot,
			"queues":   s.Queues,
			"bound":    s.Bound,
			"weights":  s.Weights,
			"space":    s.Space,
			"unique":   s.Unique,
			"unique2":  s.Unique,
			"order":    func(t *rapid.T) { s.Apply(setOrder(rapid.IntRange(0, 3).Draw(t, "order") < 3)) },
			"batch":    s.Batch,
			"clocks":   s.Clocks,
			"upgrade":  s.Upgrade,
			"sample":   applySample(s),
			"disk":     func(t *rapid.T) { s.Apply(fsmtest.DiskPause(rapid.IntRange(0, 2).Draw(t, "disk") == 0)) },
		})
		s.Apply(fsmtest.DiskPause(false))
		s.Settle(rt)
		for _, n := range []int{1, 7, 1000} {
			s.H.Replay(n)
		}
		s.H.CheckColdReplica()
	})
}

// TestRandomCommands_Stretches concentrates on lease ranges: map items that are granted and
// reported together.
func TestRandomCommands_Stretches(t *testing.T) {
	defer func(was uint32) { worker.RangesPerPrefetch = was }(worker.RangesPerPrefetch)
	worker.RangesPerPrefetch = 1
	t.Run("", randomLeaseRanges)
	defer func(was int) { txn.EntryBudget = was }(txn.EntryBudget)
	txn.EntryBudget = 60 // entries run out of budget in the middle of their work
	t.Run("small budget", randomLeaseRanges)
}

func randomLeaseRanges(t *testing.T) {
	joined := 0
	testrun.CheckN(t, 20, func(rt *rapid.T) {
		s := fsmtest.NewScript(t, rt)
		defer func() { s.H.M.Close() }()
		s.ShortItems(rt)
		rt.Repeat(map[string]func(*rapid.T){
			"":          s.Check,
			"submit":    s.Submit,
			"open":      s.Open,
			"close":     s.Close,
			"drain":     s.Drain,
			"prefetch":  s.Prefetch,
			"away":      s.Away,
			"together":  s.Together,
			"together2": s.Together,
			"together3": s.Together,
			"report":    s.Report,
			"zombie":    s.Zombie,
			"save":      s.Save,
			"append":    s.Append,
			"log":       s.Log,
			"time":      s.Time,
			"cancel":    s.Cancel,
			"pause":     s.Pause,
			"set map":   s.SetMap,
			"retry":     s.Retry,
			"purge":     s.Purge,
			"redrive":   s.Redrive,
			"discard":   s.Discard,
			"change":    s.Change,
			"bind":      s.Bind,
			"space":     s.Space,
			"reopen":    func(*rapid.T) { s.H.Reopen() },
			"snapshot":  s.Snapshot,
			"queues":    s.Queues,
			"bound":     s.Bound,
		})
		s.Settle(rt)
		joined += s.Joined
		for _, n := range []int{1, 7, 1000} {
			s.H.Replay(n)
		}
		s.H.CheckColdReplica()
	})
	if joined == 0 {
		t.Error("no two items were ever reported together")
	}
}

// TestRandomCommands_SlowItems concentrates on the speculative execution of slow map items.
func TestRandomCommands_SlowItems(t *testing.T) {
	testrun.CheckN(t, 20, func(rt *rapid.T) {
		if rapid.IntRange(0, 3).Draw(rt, "skip") > 0 { // run a quarter as many histories as the other tests
			return
		}
		s := fsmtest.NewScript(t, rt)
		defer func() { s.H.M.Close() }()
		s.SlowItems()
		if s.Copies != 2 {
			t.Fatalf("%d items run twice, want 2", s.Copies)
		}
		rt.Repeat(map[string]func(*rapid.T){
			"":         s.Check,
			"submit":   s.Submit,
			"open":     s.Open,
			"close":    s.Close,
			"report":   s.Report,
			"report2":  s.Report,
			"zombie":   s.Zombie,
			"save":     s.Save,
			"append":   s.Append,
			"silent":   s.Silent,
			"time":     s.Time,
			"cancel":   s.Cancel,
			"retry":    s.Retry,
			"reopen":   func(*rapid.T) { s.H.Reopen() },
			"snapshot": s.Snapshot,
		})
		s.Settle(rt)
		s.H.Replay(7)
		s.H.CheckColdReplica()
	})
}

// applySample returns an action that applies a job command of the samples table to a random job,
// which may reject it.
func applySample(s *fsmtest.Script) func(*rapid.T) {
	rows := samplecommands.JobCommands()
	return func(t *rapid.T) {
		var jobs []fsm.JobID
		for n := range s.N + 1 {
			id := fsmtest.JobID(fmt.Sprint("job", n)) // as Script names its jobs
			if _, _, err := s.H.M.JobHead(id); err == nil {
				jobs = append(jobs, id)
			}
		}
		if len(jobs) == 0 || s.H.M.Version() < meta.Version {
			t.Skip()
		}
		row := rows[rapid.IntRange(0, len(rows)-1).Draw(t, "row")]
		s.Apply(row.For(rapid.SampledFrom(jobs).Draw(t, "job")))
	}
}
