package fsm_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// TestQueueRules checks that each rule holds from the cluster version that introduced it, and does
// not hold at version 4, because old logs must keep their effect.
func TestQueueRules(t *testing.T) {
	one, a := fsmtest.Chain(t, 1), fsmtest.JobID("a")
	byTenant := fsmtest.OneStep(t, dag.Options{PartitionBy: "/tenant"})
	parent := fsmtest.Build(t, "parent", func(b *dag.Builder) {
		b.Output(b.Job("c", one, dag.Step{Input: dag.Input()}))
	})
	worker := fsmtest.OpenWorker("w", 5, "t")
	onePerTenant := &fsmpb.Command{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: &fsmpb.Limit{
		Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", PerPartition: true,
		Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1,
	}}}}
	wipe := &fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: "default"}}}
	debounce := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 1000}
	keyed := func(job string, g *dag.Graph, input string, u *fsmpb.Unique) *fsmpb.Command {
		return fsmtest.Unique(fsmtest.Submit(job, g, input), u)
	}
	b, latest := fsmtest.JobID("b"), &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST}
	batch := fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "batch"))
	member := func(job string, u *fsmpb.Unique) *fsmpb.Command {
		return fsmtest.With(fsmtest.Submit(job, one, `1`), &fsmpb.JobOptions{Batch: batch.GetCreateBatch().Batch, Unique: u})
	}
	idempotent := func(c *fsmpb.Command) *fsmpb.Command {
		c.GetSubmitJob().Key = "once"
		return c
	}
	quota := func(jobs uint64) *fsmpb.Command {
		return fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", Budget: &fsmpb.Budget{Jobs: jobs}})
	}
	redrive := &fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{StartRedrive: &fsmpb.StartRedrive{Id: a[:], Namespace: "default"}}}
	// wait lets time pass in ten entries, and returns what they dispatch.
	wait := func(h *fsmtest.Harness, ms int64) (grants []txn.Grant) {
		for range 10 {
			h.Now += max(ms/10, 1)
			grants = append(grants, h.Apply().Grants...)
		}
		return grants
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
				return fsmtest.With(fsmtest.Submit(job, one, `1`), &fsmpb.JobOptions{
					Unique: debounce, Headers: map[string]string{"traceparent": job},
				})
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
			h.Apply(keyed("a", one, `1`, u), keyed("b", one, `1`, debounce),
				fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", Budget: &fsmpb.Budget{Jobs: 2}}))
			h.Refused(keyed("c", one, `1`, &fsmpb.Unique{Key: "other"}), refusal.CodeOverBudget)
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
		"a deletion frees keys whose jobs were purged": func(h *fsmtest.Harness) bool {
			throttle := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_THROTTLE, PeriodMs: 3_600_000}
			h.Apply(idempotent(fsmtest.Submit("a", one, `1`)), keyed("b", one, `1`, throttle), fsmtest.Cancel(a),
				fsmtest.Cancel(b), fsmtest.Purge(a), fsmtest.Purge(b), wipe)
			wait(h, 10)
			r := h.Apply(idempotent(fsmtest.Submit("c", one, `1`)), keyed("d", one, `1`, throttle))
			return !r.Answers[0].Existing && !r.Answers[1].Existing
		},
		"a batch waits for the job that answers": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker, idempotent(fsmtest.Submit("a", one, `1`)), batch,
				idempotent(member("b", nil)), fsmtest.CloseBatchCmd("batch")).Grants[0]
			waited := h.Batch("batch").State == record.BatchClosed
			h.Apply(fsmtest.Complete(g, `1`))
			return waited && h.Batch("batch").State == record.BatchSuccess
		},
		"a batch counts a purged job that failed": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker, idempotent(fsmtest.Submit("a", one, `1`))).Grants[0]
			h.Apply(fsmtest.Failure(g, "no", true), fsmtest.Purge(a), batch,
				idempotent(member("b", nil)), fsmtest.CloseBatchCmd("batch"))
			return h.Batch("batch").State == record.BatchComplete
		},
		"a superseded job does not fail its batch": func(h *fsmtest.Harness) bool {
			h.Apply(batch, member("a", latest), fsmtest.CloseBatchCmd("batch"), keyed("b", one, `2`, latest))
			h.Apply(fsmtest.Complete(h.Apply(worker).Grants[0], `1`))
			return h.Batch("batch").State == record.BatchSuccess
		},
		"keep-latest waits until the worker lets go": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker, keyed("a", one, `1`, latest)).Grants[0]
			early := len(h.Apply(fsmtest.Cancel(a), fsmtest.Purge(a), keyed("b", one, `2`, latest)).Grants) + len(wait(h, 200))
			h.Apply(fsmtest.Release(g))
			return early == 0 && len(wait(h, 100)) == 1
		},
		"a repeated debounced call brings no old input back": func(h *fsmtest.Harness) bool {
			h.Apply(worker, keyed("a", one, `1`, debounce), keyed("b", one, `2`, debounce), keyed("c", one, `3`, debounce))
			h.Now += 1000
			h.Apply()
			return h.Answer(keyed("b", one, `2`, debounce)).Job == a
		},
		"a redrive runs the latest input last": func(h *fsmtest.Harness) bool {
			h.Apply(worker)
			for _, name := range []string{"a", "b"} {
				h.Now++
				h.Apply(fsmtest.Failure(h.Apply(keyed(name, one, `1`, latest)).Grants[0], "no", true))
			}
			h.Apply(redrive)
			h.Apply(fsmtest.Complete(wait(h, 1)[0], `1`))
			next := wait(h, 300)
			return len(next) == 1 && next[0].Task.Job == b
		},
		"a redrive keeps to a quota": func(h *fsmtest.Harness) bool {
			for _, g := range h.Apply(worker, fsmtest.Submit("a", one, `1`), fsmtest.Submit("b", one, `1`)).Grants {
				h.Apply(fsmtest.Failure(g, "no", true))
			}
			h.Apply(quota(1), redrive)
			first := wait(h, 1)
			h.Apply(fsmtest.Complete(first[0], `1`))
			return len(first) == 1 && len(wait(h, 300)) == 1
		},
		"child jobs keep to a quota": func(h *fsmtest.Harness) bool {
			each := fsmtest.Build(t, "each", func(b *dag.Builder) { b.Output(b.Jobs("c", one, dag.Step{Input: dag.Input()})) })
			h.Apply(worker, &fsmpb.Command{Kind: &fsmpb.Command_SetBudget{
				SetBudget: &fsmpb.SetBudget{Budget: &fsmpb.Budget{Jobs: 3}},
			}})
			running, most := append(h.Apply(fsmtest.Submit("a", each, `[1,2,3,4]`)).Grants, wait(h, 2)...), 0
			for len(running) > 0 {
				most = max(most, len(running))
				running = append(append(running[1:], h.Apply(fsmtest.Complete(running[0], `1`)).Grants...), wait(h, 2)...)
			}
			return most == 2 && h.State("a") == record.JobSuccess
		},
		"a replacement passes a quota": func(h *fsmtest.Harness) bool {
			h.Apply(keyed("a", one, `1`, latest), quota(1))
			return h.Answer(keyed("b", one, `2`, latest)).Refusal == nil
		},
		"a drained queue rejects a child workflow": func(h *fsmtest.Harness) bool {
			inner := fsmtest.OneStep(t, dag.Options{Queue: "old"})
			outer := fsmtest.Build(t, "outer", func(b *dag.Builder) { b.Output(b.Job("c", inner, dag.Step{Input: dag.Input()})) })
			h.Apply(fsmtest.Submit("a", inner, `1`), fsmtest.DrainQ("old"))
			return h.Answer(fsmtest.Submit("b", outer, `1`)).Refusal != nil
		},
		"a derived key follows the input": func(h *fsmtest.Harness) bool {
			derived := func(job, input string) *fsmpb.Command {
				return keyed(job, one, input, &fsmpb.Unique{
					Derived: true, Key: portable.InputKeyOfBytes([]byte(input)), ByValue: portable.InputKeyOfValue([]byte(input)),
				})
			}
			r := h.Apply(derived("a", `7`), fsmtest.ChangeInput(a, "", `8`), derived("b", `7`),
				derived("c", `8`), fsmtest.ChangeInput(a, "", `7`))
			return !r.Answers[2].Existing && r.Answers[3].Job == a && r.Answers[4].Refusal != nil
		},
		"an unreadable input has its job's fairness key": func(h *fsmtest.Harness) bool {
			sealed := fsmtest.With(fsmtest.Submit("b", byTenant, `"sealed"`), &fsmpb.JobOptions{Partition: "x"})
			return len(h.Apply(onePerTenant, fsmtest.Submit("a", byTenant, `{"tenant":"x"}`), sealed, worker).Grants) == 1
		},
		"shared slots do not starve under a limit": func(h *fsmtest.Harness) bool {
			limit := proto.CloneOf(onePerTenant)
			limit.GetSetLimit().Limit.PerPartition = false
			sharing := fsmtest.OpenWorker("sharing", 1, "t")
			sharing.GetOpenSession().Queues[0].Queue, sharing.GetOpenSession().Slots = "urgent", 2
			g := h.Apply(limit, worker, sharing, fsmtest.Submit("c", one, `1`)).Grants[0]
			h.Apply(fsmtest.Submit("a", fsmtest.OneStep(t, dag.Options{Queue: "urgent"}), `1`), fsmtest.Submit("b", one, `1`))
			return h.Apply(fsmtest.Complete(g, `1`)).Grants[0].Task.Job == a
		},
		"cancel-old spares a backfill": func(h *fsmtest.Harness) bool {
			h.Apply(fsmtest.Every(t, "s", 1000, func(c *fsmpb.SetSchedule) { c.Overlap = fsmpb.Overlap_OVERLAP_CANCEL_OLD }))
			h.Apply(fsmtest.Backfill("s", h.Now-3500, h.Now-500))
			h.Now += 1000
			return len(h.Apply().Finished) == 0
		},
		"a snooze keeps to the retry deadline": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker,
				fsmtest.Submit("a", fsmtest.OneStep(t, dag.Options{Retry: dag.Retry{DeadlineMS: 1000}}), `1`)).Grants[0]
			snooze := fsmtest.Failure(g, "later", false)
			snooze.GetFailTask().Snooze, snooze.GetFailTask().RetryAfterMs = true, 4000
			return h.Answer(snooze).State == record.JobFailure
		},
		"a retry keeps to its deadline behind a paused queue": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker,
				fsmtest.Submit("a", fsmtest.OneStep(t, dag.Options{Retry: dag.Retry{DeadlineMS: 1000, FirstMS: 100}}),
					`1`)).Grants[0]
			h.Apply(fsmtest.PauseQ("default"), fsmtest.Failure(g, "no", false))
			wait(h, 1100)
			return h.State("a") == record.JobFailure && strings.Contains(h.AttemptText(a, 1), "retry deadline")
		},
		"a retry keeps to its deadline in a paused job": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker,
				fsmtest.Submit("a", fsmtest.OneStep(t, dag.Options{Retry: dag.Retry{DeadlineMS: 1000, FirstMS: 100}}),
					`1`)).Grants[0]
			h.Apply(fsmtest.Pause(a, ""), fsmtest.Failure(g, "no", false))
			wait(h, 1100)
			return len(h.Apply(fsmtest.Resume(a)).Grants) == 0 && h.State("a") == record.JobFailure
		},
		"a dead job can be pinned": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker, fsmtest.Submit("a", one, `1`)).Grants[0]
			h.Apply(fsmtest.Failure(g, "no", true))
			return h.Answer(fsmtest.Bind(a, "v2")).Refusal == nil && len(h.Apply(fsmtest.Retry(a)).Grants) == 0
		},
		"a deletion removes buffered signals": func(h *fsmtest.Harness) bool {
			signal := fsmtest.Signal(record.JobID{}, "order-7", "once", `1`)
			h.Apply(signal, wipe)
			wait(h, 10)
			return h.Count(record.TagBufferedSignal) == 0 && !h.Answer(signal).Existing
		},
		"keep-latest waits for the child of a purged job": func(h *fsmtest.Harness) bool {
			g := h.Apply(worker, keyed("a", parent, `1`, latest)).Grants[0]
			early := h.Apply(keyed("b", parent, `2`, latest), fsmtest.Cancel(a), fsmtest.Purge(a)).Grants
			if len(early)+len(wait(h, 1000)) > 0 {
				return false
			}
			h.Apply(fsmtest.Release(g))
			return len(wait(h, 1000)) == 1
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
			for _, version := range []uint32{meta.Version4, meta.VersionQueueRules} {
				h := fsmtest.NewHarness(t)
				h.Apply(kernel.FinishUpgrade(version))
				if got := holds(h); got != (version == meta.VersionQueueRules) {
					t.Errorf("at version %d the rule holds: %v", version, got)
				}
				h.Replay(2)
			}
		})
	}
}
