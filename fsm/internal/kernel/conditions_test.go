package kernel_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// completeTasks completes every granted task with the result [1,2]. It returns the steps that ran,
// in order and without consecutive repeats.
func completeTasks(h *fsmtest.Harness, r *txn.Result) (ran []string) {
	for range 100 {
		var next []txn.Grant
		for _, g := range r.Grants {
			if len(ran) == 0 || ran[len(ran)-1] != g.Step {
				ran = append(ran, g.Step)
			}
			next = append(next, h.Apply(fsmtest.Complete(g, `[1,2]`)).Grants...)
		}
		if len(next) == 0 {
			h.Now += 100
			r = h.Apply()
			if len(r.Grants) == 0 {
				return ran
			}
			continue
		}
		r = &txn.Result{Grants: next}
	}
	return ran
}

func TestChoose_TakesOneWayAndSkipsTheOther(t *testing.T) {
	for input, want := range map[string]struct {
		ran    []string
		states string
		result string
	}{
		`[1]`: {[]string{"a", "yes", "more", "last"}, "SUCCESS SUCCESS SUCCESS SKIPPED SKIPPED SUCCESS",
			`{"last":{"value":[1,2]},"yes":[1,2]}`},
		`[2]`: {[]string{"a", "no", "sum", "last"}, "SUCCESS SKIPPED SKIPPED SUCCESS SUCCESS SUCCESS",
			`{"last":{"value":[1,2]},"yes":null}`},
	} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u", "sum"))
		ran := completeTasks(h, h.Apply(fsmtest.Submit("a", fsmtest.Choosing(t), input)))
		if diff := cmp.Diff(want.ran, ran); diff != "" {
			t.Error(input, diff)
		}
		j := h.Job(fsmtest.JobID("a"))
		states := make(map[string]string)
		for _, s := range j.Steps {
			states[s.Name] = s.State.String()
		}
		var got []string
		for _, name := range []string{"a", "yes", "more", "no", "sum", "last"} {
			got = append(got, states[name])
		}
		if diff := cmp.Diff(want.states, strings.Join(got, " ")); diff != "" || j.State != record.JobSuccess {
			t.Error(input, j.State, diff)
		}
		if out := h.Result(fsmtest.JobID("a")); out != want.result {
			t.Errorf("%s: result %s, want %s", input, out, want.result)
		}
		h.Replay(100)
	}
}

// A condition that cannot be evaluated fails the job. A retry evaluates it again.
func TestChoose_WhatCannotDecideFailsTheJob(t *testing.T) {
	g := fsmtest.Build(t, "w", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input()})
		b.Output(b.Task("b", dag.Step{Task: "t", Input: a, When: []dag.Condition{{Of: a, Is: []dag.Raw{dag.Raw("true")}}}}))
	})
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t"))
	completeTasks(h, h.Apply(fsmtest.Submit("a", g, `1`)))
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobFailure || j.Steps[1].State != record.TaskDead ||
		j.Error.Err.Type != "fanfold.BadCondition" {
		t.Fatalf("job is %s with %+v", j.State, j.Error)
	}
	h.Apply(fsmtest.Retry(fsmtest.JobID("a")))
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobFailure {
		t.Fatalf("job is %s after a retry", j.State)
	}
	h.Replay(100)
}
