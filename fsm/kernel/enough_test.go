package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// TestEnough_AMapEndsEarly runs maps that need only some of their results. The worker takes four
// items at a time, in order, and the item 6 fails permanently. want is the job's result, or "" if
// the job fails.
func TestEnough_AMapEndsEarly(t *testing.T) {
	for _, c := range []struct {
		o    dag.Options
		list string
		want string
	}{
		{dag.Options{Need: 3}, "[1,2,3,4,5,6,7,8]", `{"m":[1,2,3],"f":6}`},
		{dag.Options{Need: 3, MaxParallel: 1}, "[1,2,3,4,5,6,7,8]", `{"m":[1,2,3],"f":6}`},
		{dag.Options{NeedMilli: 500}, "[1,2,3,4,5,6,7,8]", `{"m":[1,2,3,4],"f":10}`},
		{dag.Options{NeedMilli: 1}, "[1,2,3]", `{"m":[1],"f":1}`},
		{dag.Options{Need: 6}, "[1,2,3,4,5,6,7,8]", `{"m":[1,2,3,4,5,7],"f":22}`},
		{dag.Options{Need: 9}, "[1,2,3]", `{"m":[1,2,3],"f":6}`},
		{dag.Options{Need: 2}, "[]", `{"m":[],"f":0}`},
		{dag.Options{Need: 8}, "[1,2,3,4,5,6,7,8]", ""},
		{dag.Options{Need: 8, RunAll: true}, "[1,2,3,4,5,6,7,8]", ""},
		{dag.Options{Need: 5, RunAll: true}, "[6,1,2,3,4,5,7,8]", `{"m":[1,2,3,4,5],"f":15}`},
		{dag.Options{Need: 2, Settled: true}, "[6,1,2]", `{"m":[{"error":{"type":"test","message":"no"}},{"value":1},{"value":2}],"f":0}`},
	} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.OpenWorker("w", 4, "t", "sum"))
		g := fsmtest.Build(t, "early", func(b *dag.Builder) {
			m := b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: c.o})
			f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 2}})
			b.Output(dag.Object(dag.Field{Name: "m", Of: m}, dag.Field{Name: "f", Of: f}))
		})
		h.Run(t, h.Apply(fsmtest.Submit("a", g, c.list)), func(g kernel.Grant, in string) *fsmpb.Command {
			switch {
			case g.Kind == "sum" && c.o.Settled:
				return fsmtest.Complete(g, "0")
			case g.Kind == "t" && in == "6":
				return fsmtest.Failure(g, "no", true)
			}
			return fsmtest.Work(g, in)
		})
		j := h.Job(fsmtest.JobID("a"))
		got := ""
		if j.State == record.JobSuccess {
			got = h.Result(j.ID)
			if s := j.Steps[0]; s.Pending+s.Started+s.Retrying != 0 {
				t.Errorf("%+v: %+v", c.o, s)
			}
		}
		if got != c.want {
			t.Errorf("%+v over %s: %s, want %s", c.o, c.list, got, c.want)
		}
		h.Replay(1)
	}
}

// When a map has enough results, its running items are revoked with that reason, and their late
// results are rejected.
func TestEnough_WhatRunsHearsWhy(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.OpenWorker("w", 3, "t"))
	g := fsmtest.Build(t, "early", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Need: 1}}))
	})
	grants := h.Apply(fsmtest.Submit("a", g, "[1,2,3,4,5]")).Grants
	r := h.Apply(fsmtest.Complete(grants[1], "2"))
	if len(r.Revokes) != 2 || r.Revokes[0].Cause != "JOB_CANCELED" || r.Revokes[0].Reason != "other items were enough" || len(r.Grants) != 0 {
		t.Errorf("%+v", r)
	}
	if a := h.Apply(fsmtest.Complete(grants[0], "1")).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeCanceled {
		t.Errorf("a late result: %+v", a)
	}
	if got := h.Result(fsmtest.JobID("a")); got != "[2]" {
		t.Error(got)
	}
	h.Replay(100)
}

// An item that is running when its job is paused may supply the last result that its map needs.
func TestEnough_APausedJob(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.OpenWorker("w", 2, "t", "sum"))
	grants := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{Need: 1}), "[1,2,3,4,5]")).Grants
	h.Apply(fsmtest.Pause(fsmtest.JobID("a"), ""))
	h.Apply(fsmtest.Complete(grants[0], "1"))
	h.Run(t, h.Apply(fsmtest.Resume(fsmtest.JobID("a"))), fsmtest.Work)
	if got := h.Result(fsmtest.JobID("a")); got != "1" {
		t.Error(got)
	}
	h.Replay(3)
}
