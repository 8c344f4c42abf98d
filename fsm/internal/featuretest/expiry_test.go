package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const shortRetentionMS = 5000

func expiring(name string, g *dag.Graph, input string) *fsmpb.Command {
	c := fsmtest.Submit(name, g, input)
	c.GetSubmitJob().RetainMs = shortRetentionMS
	return c
}

func TestExpiry_OnlyALargeJobNeedsARangeTombstone(t *testing.T) {
	for items, wantRange := range map[int]bool{5: false, 300: true} {
		h := upgraded(t)
		h.M.Opts.CheckInvariants = false // it commits after every entry
		g := fsmtest.Build(t, "each", func(b *dag.Builder) {
			b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()}))
		})
		input := "[" + strings.Repeat("1,", items-1) + "1]"
		h.Apply(fsmtest.OpenWorker("w", 50, "t"))
		var usedRange bool
		h.M.Opts.AfterOperation = func(string, record.JobID, string) {
			usedRange = usedRange || h.M.Writes.HasRanges()
		}
		// The second job has the ID of the first, whose deletion is still in the write buffer.
		for range 2 {
			h.Run(t, h.Apply(expiring("j", g, input)), func(g txn.Grant, _ string) *fsmpb.Command {
				return fsmtest.Complete(g, "2")
			})
			if got := h.Result(fsmtest.JobID("j")); got != strings.ReplaceAll(input, "1", "2") {
				t.Fatalf("the result is %s", got)
			}
			h.Now += shortRetentionMS
			h.Apply()
		}
		h.M.Settle()
		if left := h.Count(record.TagData) + h.Count(record.TagJob); left > 0 || usedRange != wantRange {
			t.Errorf("a map of %d items left %d keys; range tombstone: %v", items, left, usedRange)
		}
		h.CheckColdReplica()
	}
}

// Where the commits fall decides which keys are stored, and so how a replica deletes them.
func TestExpiry_ReplicasAgreeHoweverTheyDelete(t *testing.T) {
	for _, items := range []int{30, 280} {
		h := upgraded(t)
		h.M.Opts.CheckInvariants = false
		h.Apply(fsmtest.OpenWorker("w", 100, "t", "sum"))
		g := fsmtest.MapFold(t, 4, dag.Options{RunAll: true})
		input := "[" + strings.Repeat("1,", items-1) + "1]"
		for round := range 4 {
			if round%2 == 0 { // or the entry that reuses the ID also deletes its job
				h.Apply()
			}
			h.Run(t, h.Created(expiring("j", g, input)), func(g txn.Grant, _ string) *fsmpb.Command {
				if int(g.Task.Shard)%7 == round { // a dead item keeps its record
					return fsmtest.Failure(g, "no", true)
				}
				return fsmtest.Complete(g, "2")
			})
			h.Now += shortRetentionMS
		}
		for _, every := range []int{1, 2, 5} {
			if err := fsmtest.CompareColdReplica(h.Log, every); err != nil {
				t.Errorf("%d items: %v", items, err)
			}
		}
	}
}

// cancelExpiring ends n jobs in one entry.
func cancelExpiring(t *testing.T, h *fsmtest.Harness, prefix string, n int) *txn.Result {
	var commands []*fsmpb.Command
	for i := range n {
		name := fmt.Sprint(prefix, i)
		commands = append(commands, expiring(name, fsmtest.Chain(t, 1), "1"), fsmtest.Cancel(fsmtest.JobID(name)))
	}
	return h.Apply(commands...)
}

func TestExpiry_WaitsForAnotherEntryAndDelaysNothingElse(t *testing.T) {
	h := upgraded(t)
	h.M.Opts.LazyExpiry = true
	wantEntryIn := func(r *txn.Result, want int64) {
		t.Helper()
		if got := r.NextDueMS - h.Now; got != want {
			t.Errorf("the next entry is needed in %d ms, want %d", got, want)
		}
	}
	wantEntryIn(cancelExpiring(t, h, "few", 3), shortRetentionMS+100)
	delayed := fsmtest.Submit("delayed", fsmtest.Chain(t, 1), "1")
	delayed = fsmtest.With(delayed, &fsmpb.JobOptions{StartInMs: shortRetentionMS + 30})
	wantEntryIn(h.Apply(delayed), shortRetentionMS+30)
	wantEntryIn(cancelExpiring(t, h, "many", 100), shortRetentionMS)
}

func TestExpiry_ReadsItsJobsTogether(t *testing.T) {
	const jobs = 100
	h := upgraded(t)
	cancelExpiring(t, h, "job", jobs)
	h.Reopen()
	var cached int
	h.M.Opts.OnCommand = func(*fsmpb.Command) {
		cached = len(h.M.Jobs)
		h.M.Opts.OnCommand = nil
	}
	h.Now += shortRetentionMS
	h.Apply()
	if left := h.Count(record.TagJob); cached != jobs || left > 0 {
		t.Errorf("%d of %d jobs were in memory before the first expired, and %d are left", cached, jobs, left)
	}
}
