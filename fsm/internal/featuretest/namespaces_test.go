package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func setNamespace(name string, change func(*fsmpb.SetNamespace)) *fsmpb.Command {
	c := &fsmpb.SetNamespace{Name: name}
	change(c)
	return &fsmpb.Command{Kind: &fsmpb.Command_SetNamespace{SetNamespace: c}}
}

func remove(name string) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: name}}}
}

//go:fix inline
func number(n uint64) *uint64 { return new(n) }

func submitIn(t *testing.T, ns, job, queue string) *fsmpb.Command {
	c := fsmtest.Submit(job, fsmtest.OneStep(t, dag.Options{Queue: queue}), `1`)
	c.GetSubmitJob().Namespace = ns
	return c
}

func worker(ns, queue string, slots uint32) *fsmpb.Command {
	c := fsmtest.OpenWorker(ns+queue, slots, "t")
	c.GetOpenSession().Namespace, c.GetOpenSession().Queues[0].Queue = ns, queue
	return c
}

func upgraded(t *testing.T) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.Refused(setNamespace("eu", func(c *fsmpb.SetNamespace) { c.Jobs = number(1) }), refusal.CodeInvalid)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	return h
}

func TestAdmit_BoundsOneNamespaceAlone(t *testing.T) {
	h := upgraded(t)
	h.Accepted(h.Apply(setNamespace("eu", func(c *fsmpb.SetNamespace) { c.Jobs, c.Bytes = number(2), number(1000) })))
	h.Accepted(h.Apply(submitIn(t, "eu", "a", "x"), submitIn(t, "eu", "b", "y")))
	h.Reopen()
	h.Refused(submitIn(t, "eu", "c", "z"), refusal.CodeOverBudget)
	if r := h.Apply(submitIn(t, "eu", "a", "x")).Answers[0]; !r.Existing {
		t.Errorf("the same submission again: %+v", r)
	}
	h.Accepted(h.Apply(submitIn(t, "us", "d", "x")))
	r := h.Apply(worker("eu", "x", 1))
	h.Apply(fsmtest.Complete(r.Grants[0], `"`+strings.Repeat("x", 1000)+`"`))
	h.Refused(submitIn(t, "eu", "e", "x"), refusal.CodeOverBudget) // the result's bytes count until the job is purged
	h.Apply(fsmtest.Purge(fsmtest.JobID("a")))
	h.Accepted(h.Apply(submitIn(t, "eu", "e", "x")))
	h.Accepted(h.Apply(setNamespace("eu", func(c *fsmpb.SetNamespace) { c.Jobs, c.Bytes = number(0), number(0) }), submitIn(t, "eu", "f", "x")))
	h.Replay(3)
}

// A whole period's submissions may arrive in one burst. After that they are admitted at the rate.
func TestAdmit_ARateSaysWhenToComeAgain(t *testing.T) {
	h := upgraded(t)
	h.Accepted(h.Apply(setNamespace("eu", func(c *fsmpb.SetNamespace) { c.Rate = &fsmpb.Rate{N: 4, PeriodMs: 1000} })))
	took := func(n int) (taken int, retry int64) {
		var cmds []*fsmpb.Command
		for i := range n {
			cmds = append(cmds, submitIn(t, "eu", fmt.Sprint(h.Index, i), "x"))
		}
		for _, a := range h.Apply(cmds...).Answers {
			if a.Refusal == nil {
				taken++
				continue
			}
			retry = a.Refusal.RetryAfterMS
			if a.Refusal.Code != refusal.CodeOverloaded {
				t.Fatalf("%v", a.Refusal)
			}
		}
		return taken, retry
	}
	if n, retry := took(6); n != 4 || retry != 251 {
		t.Errorf("%d at once, and again in %d ms", n, retry)
	}
	h.Reopen()
	h.Now += 251
	if n, _ := took(3); n != 1 {
		t.Errorf("%d after a quarter of the period", n)
	}
	h.Now += 10_000
	if n, _ := took(6); n != 4 {
		t.Errorf("%d after a long pause", n)
	}
	h.Replay(2)
}

// The slot quota is shared by all queues of a namespace, including those created later.
func TestSlots_AreOfAllQueuesTogether(t *testing.T) {
	h := upgraded(t)
	h.Apply(worker("eu", "x", 5), worker("eu", "y", 5), worker("us", "x", 5))
	h.Accepted(h.Apply(setNamespace("eu", func(c *fsmpb.SetNamespace) { c.Slots = number(2) })))
	h.Apply(worker("eu", "z", 5))
	var cmds []*fsmpb.Command
	for i, queue := range []string{"x", "x", "y", "y", "z", "z"} {
		cmds = append(cmds, submitIn(t, "eu", fmt.Sprint("eu", i), queue), submitIn(t, "us", fmt.Sprint("us", i), "x"))
	}
	running := map[string]int{}
	var grants []txn.Grant
	note := func(r *txn.Result) {
		for _, g := range r.Grants {
			for i := range 6 {
				if g.Task.Job == fsmtest.JobID(fmt.Sprint("eu", i)) {
					running["eu"]++
					grants = append(grants, g)
				}
			}
		}
	}
	note(h.Apply(cmds...))
	if running["eu"] != 2 {
		t.Fatalf("%d tasks of eu run, and 2 may", running["eu"])
	}
	h.Reopen()
	for done := 0; done < len(grants); done++ {
		note(h.Apply(fsmtest.Complete(grants[done], `1`)))
		if now := running["eu"] - done - 1; now > 2 || now < min(2, 6-done-1) {
			t.Fatalf("%d tasks of eu run after %d have ended", now, done+1)
		}
	}
	if running["eu"] != 6 {
		t.Errorf("%d of 6 tasks were run", running["eu"])
	}
	h.Accepted(h.Apply(setNamespace("eu", func(c *fsmpb.SetNamespace) { c.Slots = number(0) })))
	h.Replay(3)
}

// The deletion completes even while workers are running the namespace's tasks.
func TestDeleteNamespace_TakesAllThatIsThereAndNothingElse(t *testing.T) {
	h := upgraded(t)
	graph := dag.Encode(fsmtest.OneStep(t, dag.Options{}))
	batch := fsmtest.JobID("batch")
	for _, ns := range []string{"eu", "us"} {
		h.Accepted(h.Apply(
			&fsmpb.Command{Kind: &fsmpb.Command_SetSchedule{SetSchedule: &fsmpb.SetSchedule{Namespace: ns, Name: "s",
				EveryMs: 3_600_000, Graph: graph, Input: fsmtest.Inline("1")}}},
			&fsmpb.Command{Kind: &fsmpb.Command_SetQueue{SetQueue: &fsmpb.SetQueue{Namespace: ns, Queue: "x",
				Budget: &fsmpb.Budget{Jobs: 1000}, Success: &fsmpb.Retention{Count: 10}}}},
			&fsmpb.Command{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: &fsmpb.Limit{Namespace: ns,
				Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "x", Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 50}}}},
		))
		h.Apply(worker(ns, "x", 20))
		var cmds []*fsmpb.Command
		for i := range 30 {
			cmds = append(cmds, submitIn(t, ns, fmt.Sprint(ns, i), "x"))
		}
		r := h.Apply(cmds...)
		h.Apply(fsmtest.Complete(r.Grants[0], `1`), fsmtest.Complete(r.Grants[1], `1`))
	}
	h.Accepted(h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_CreateBatch{CreateBatch: &fsmpb.CreateBatch{Batch: batch[:], Namespace: "eu",
		OnComplete: &fsmpb.BatchCallback{Graph: graph, Data: []byte("1")}}}}, setNamespace("eu", func(c *fsmpb.SetNamespace) { c.Slots = number(9) })))

	h.Accepted(h.Apply(remove("eu")))
	h.Refused(submitIn(t, "eu", "late", "x"), refusal.CodeConflict)
	h.Refused(setNamespace("eu", func(c *fsmpb.SetNamespace) { c.Jobs = number(1) }), refusal.CodeConflict)
	h.Reopen()
	for entries := 0; ; entries++ {
		h.Now++
		h.Apply()
		v := h.M.View()
		n, err := v.Namespace("eu")
		v.Close()
		if err != nil || entries > 50 {
			t.Fatalf("after %d entries: %+v, %v", entries, n, err)
		}
		if !n.Deleting {
			// The worker was told to stop its tasks, but has not responded yet.
			if n.Used.Jobs+n.Used.Bytes+n.Ended+n.Schedules+n.Batches != 0 || n.Running != 20 || n.Workers != 1 {
				t.Errorf("what is left: %+v", n)
			}
			break
		}
	}
	v := h.M.View()
	if n, err := v.Namespace("us"); err != nil || n.Used.Jobs != 28 || n.Ended != 2 || n.Schedules != 1 || n.Running != 20 {
		t.Errorf("the other namespace: %+v, %v", n, err)
	}
	if limits, err := v.Limits("eu"); err != nil || len(limits) != 0 {
		t.Errorf("limits that are left: %v, %v", limits, err)
	}
	v.Close()
	h.Accepted(h.Apply(submitIn(t, "eu", "new", "x")))
	h.Replay(5)
}
