package fsm_test

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// TestQueueRules runs each case at the version that fixed it, where it must hold, and at version 4,
// where it must not: old logs keep their effect.
func TestQueueRules(t *testing.T) {
	one, a := fsmtest.Chain(t, 1), fsmtest.JobID("a")
	byTenant := fsmtest.OneStep(t, dag.Options{PartitionBy: "/tenant"})
	parent := fsmtest.Build(t, "parent", func(b *dag.Builder) {
		b.Output(b.Job("c", one, dag.Step{Input: dag.Input()}))
	})
	worker := fsmtest.OpenWorker("w", 5, "t")
	onePerTenant := &fsmpb.Command{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: &fsmpb.Limit{
		Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", PerPartition: true, Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1,
	}}}}
	wipe := &fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: "default"}}}
	debounce := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 1000}
	keyed := func(job string, g *dag.Graph, input string, u *fsmpb.Unique) *fsmpb.Command {
		return fsmtest.Unique(fsmtest.Submit(job, g, input), u)
	}
	for name, holds := range map[string]func(h *fsmtest.Harness) bool{
		"keep-latest waits for a running child": func(h *fsmtest.Harness) bool {
			u := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST}
			h.Apply(worker, keyed("a", parent, `1`, u))
			return len(h.Apply(keyed("b", parent, `2`, u)).Grants) == 0 && h.State("a") == record.JobRunning
		},
		"a child releases an until-start key": func(h *fsmtest.Harness) bool {
			u := &fsmpb.Unique{Key: "k", Scope: fsmpb.Unique_UNTIL_START}
			h.Apply(worker, keyed("a", parent, `1`, u))
			return !h.Answer(keyed("b", parent, `2`, u)).Existing
		},
		"a purge skips a job whose child runs": func(h *fsmtest.Harness) bool {
			h.Apply(worker, fsmtest.Submit("a", fsmtest.Build(t, "both", func(b *dag.Builder) {
				c := b.Job("c", one, dag.Step{Input: dag.Input()})
				b.Task("idle", dag.Step{Task: "idle", Input: dag.Input(), Options: dag.Options{Queue: "idle"}})
				b.Output(c)
			}), `1`))
			h.Apply(fsmtest.PurgeQ("idle"))
			return h.State("a") == record.JobRunning
		},
		"debounce ignores headers": func(h *fsmtest.Harness) bool {
			traced := func(job string) *fsmpb.Command {
				return fsmtest.With(fsmtest.Submit(job, one, `1`), &fsmpb.JobOptions{Unique: debounce, Headers: map[string]string{"traceparent": job}})
			}
			return h.Apply(traced("a"), traced("b")).Answers[1].Job == a
		},
		"debounce replaces the input of a task": func(h *fsmtest.Harness) bool {
			h.Apply(worker, keyed("a", one, `1`, debounce), fsmtest.ChangeInput(a, "s0", `2`), keyed("b", one, `3`, debounce))
			h.Now += 1000
			return h.Input(h.Apply().Grants[0]) == `3`
		},
		"duplicates bypass a quota": func(h *fsmtest.Harness) bool {
			u := &fsmpb.Unique{Key: "k"}
			h.Apply(keyed("a", one, `1`, u), keyed("b", one, `1`, debounce), fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", Budget: &fsmpb.Budget{Jobs: 2}}))
			h.Refused(keyed("c", one, `1`, &fsmpb.Unique{Key: "other"}), kernel.CodeOverBudget)
			return h.Answer(keyed("c", one, `1`, u)).Existing && h.Answer(keyed("d", one, `2`, debounce)).Existing
		},
		"a fairness key follows the input": func(h *fsmtest.Harness) bool {
			h.Apply(onePerTenant, fsmtest.Submit("a", byTenant, `{"tenant":"x"}`), fsmtest.Submit("b", byTenant, `{"tenant":"y"}`))
			return len(h.Apply(fsmtest.ChangeInput(a, "", `{"tenant":"y"}`), worker).Grants) == 1
		},
		"a large input has its fairness key": func(h *fsmtest.Harness) bool {
			chunks, blob := fsmtest.Upload("large", []byte(`{"tenant":"x","pad":"`+strings.Repeat("p", 1<<20)+`"}`))
			large := fsmtest.Submit("b", byTenant, `1`)
			large.GetSubmitJob().Input = blob
			h.Apply(chunks...)
			return len(h.Apply(onePerTenant, fsmtest.Submit("a", byTenant, `{"tenant":"x"}`), large, worker).Grants) == 1
		},
		"a new input discards checkpoints": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker, fsmtest.Submit("a", one, `1`)).Grants[0]
			return !h.Apply(fsmtest.Save(g, 0, "", 1, `7`), fsmtest.Release(g), fsmtest.ChangeInput(a, "", `2`)).Grants[0].Saved
		},
		"a retry after the expiry time runs": func(h *fsmtest.Harness) bool {
			b := fsmtest.NewBatch(t, "batch")
			b.ExpiresMs = h.Now + 1000
			member := fsmtest.With(fsmtest.Submit("a", one, `1`), &fsmpb.JobOptions{Batch: b.Batch})
			g := h.Apply(worker, fsmtest.CreateBatchCmd(b), member, fsmtest.CloseBatchCmd("batch")).Grants[0]
			h.Apply(fsmtest.Failure(g, "no", true))
			h.Now += 2000
			g = h.Apply(fsmtest.Retry(a)).Grants[0]
			h.Apply(fsmtest.Complete(g, `1`))
			return h.Batch("batch").State == record.BatchSuccess
		},
		"missed runs take turns": func(h *fsmtest.Harness) bool {
			h.Apply(worker, fsmtest.Every(t, "s", 1000, func(c *fsmpb.SetSchedule) { c.Missed = fsmpb.Missed_MISSED_FIRE_ALL }))
			h.Now += 5000
			runs := 0
			for r := h.Apply(); len(r.Grants) == 1; r = h.Apply() {
				runs++
				h.Apply(fsmtest.Complete(r.Grants[0], `1`))
			}
			return runs == 5
		},
		"nothing starts during a deletion": func(h *fsmtest.Harness) bool {
			return len(h.Apply(fsmtest.Submit("a", one, `1`), wipe, worker).Grants) == 0
		},
		"a deletion ends the pauses of handlers": func(h *fsmtest.Harness) bool {
			limited := fsmtest.Failure(h.Apply(worker, fsmtest.Submit("a", one, `1`)).Grants[0], "429", false)
			limited.GetFailTask().RateLimitedMs = 3_600_000
			h.Apply(limited, wipe)
			for range 10 {
				h.Now++
				h.Apply()
			}
			return len(h.Created(fsmtest.Submit("b", one, `1`)).Grants) == 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, version := range []uint32{kernel.Version4, kernel.VersionQueueRules} {
				h := fsmtest.NewHarness(t)
				h.Apply(kernel.FinishUpgrade(version))
				if got := holds(h); got != (version == kernel.VersionQueueRules) {
					t.Errorf("at version %d the rule holds: %v", version, got)
				}
				h.Replay(2)
			}
		})
	}
}
