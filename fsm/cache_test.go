package fsm_test

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// forCacheVersions runs a history at the current version and at the last one that had stale caches,
// and compares it with a replica that has no caches at all.
func forCacheVersions(t *testing.T, history func(t *testing.T, h *fsmtest.Harness)) {
	for _, version := range []uint32{meta.Version4, meta.Version} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.M.Opts.CheckInvariants = version == meta.Version // a retry at version 4 violates some
			h.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 1, "t", "u"))
			history(t, h)
			if err := fsmtest.CompareColdReplica(h.Log, 1); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// runUntilIdle reports each granted task with the command that work returns, and advances the clock
// until nothing more is granted.
func runUntilIdle(h *fsmtest.Harness, r *txn.Result, work func(txn.Grant) *fsmpb.Command) {
	for idle := 0; idle < 3; {
		if len(r.Grants) == 0 {
			idle++
			h.Now += 1000
			r = h.Apply()
			continue
		}
		idle, r = 0, h.Apply(work(r.Grants[0]))
	}
}

// A compensated step returns another list when it runs again. The list comes from a task or a map.
func TestCache_RetryDoesNotReadThePreviousList(t *testing.T) {
	for name, add := range map[string]func(*dag.Builder, string,
		dag.Step) dag.Expr{"task": (*dag.Builder).Task, "map": (*dag.Builder).Map} {
		t.Run(name, func(t *testing.T) {
			forCacheVersions(t, func(t *testing.T, h *fsmtest.Harness) {
				g := fsmtest.Build(t, "list", func(b *dag.Builder) {
					list := add(b, "list", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}})
					b.Output(b.Map("m", dag.Step{Task: "t", Input: list, Options: dag.Options{MaxParallel: 1}}))
				})
				runUntilIdle(h, h.Apply(fsmtest.Submit("a", g, `[1,2,3,4]`)), func(g txn.Grant) *fsmpb.Command {
					if g.Step == "m" && g.Task.Shard == 1 {
						return fsmtest.Failure(g, "no", true)
					}
					return fsmtest.Complete(g, `[1,2,3,4]`)
				})
				runUntilIdle(h, h.Apply(fsmtest.Retry(fsmtest.JobID("a"))), func(g txn.Grant) *fsmpb.Command {
					return fsmtest.Complete(g, `[5,6,777,8888]`)
				})
			})
		})
	}
}

// A cached list already has the map's current result open, but reading it must be charged as if it
// had not.
func TestCache_FlattenedListCostsTheSame(t *testing.T) {
	forCacheVersions(t, func(t *testing.T, h *fsmtest.Harness) {
		g := fsmtest.Build(t, "flatten", func(b *dag.Builder) {
			lists := b.Map("lists", dag.Step{Task: "t", Input: dag.Input()})
			b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Flatten(lists)}))
		})
		runUntilIdle(h, h.Apply(fsmtest.Submit("a", g, `[1,2]`)), func(g txn.Grant) *fsmpb.Command {
			return fsmtest.Complete(g, `[1,2,3]`)
		})
	})
}
