package kernel_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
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
		{
			dag.Options{Need: 2, Settled: true}, "[6,1,2]",
			`{"m":[{"error":{"type":"test","message":"no"}},{"value":1},{"value":2}],"f":0}`,
		},
	} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 4, "t", "sum"))
		g := fsmtest.Build(t, "early", func(b *dag.Builder) {
			m := b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: c.o})
			f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 2}})
			b.Output(dag.Object(dag.Field{Name: "m", Of: m}, dag.Field{Name: "f", Of: f}))
		})
		h.Run(t, h.Apply(fsmtest.Submit("a", g, c.list)), func(g txn.Grant, in string) *fsmpb.Command {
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
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 3, "t"))
	g := fsmtest.Build(t, "early", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Need: 1}}))
	})
	grants := h.Apply(fsmtest.Submit("a", g, "[1,2,3,4,5]")).Grants
	r := h.Apply(fsmtest.Complete(grants[1], "2"))
	if len(r.Revokes) != 2 || r.Revokes[0].Cause != "JOB_CANCELED" ||
		r.Revokes[0].Reason != "other items were enough" || len(r.Grants) != 0 {
		t.Errorf("%+v", r)
	}
	if a := h.Apply(fsmtest.Complete(grants[0], "1")).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeCanceled {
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
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 2, "t", "sum"))
	grants := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{Need: 1}), "[1,2,3,4,5]")).Grants
	h.Apply(fsmtest.Pause(fsmtest.JobID("a"), ""))
	h.Apply(fsmtest.Complete(grants[0], "1"))
	h.Run(t, h.Apply(fsmtest.Resume(fsmtest.JobID("a"))), fsmtest.Work)
	if got := h.Result(fsmtest.JobID("a")); got != "1" {
		t.Error(got)
	}
	h.Replay(3)
}

// A fold receives every result of its items, even if there are more than one read-ahead holds,
// their sizes vary widely, and some items have failed.
func TestNextResults_AFoldGetsAllThatIsThere(t *testing.T) {
	const items, fanIn = 2500, 1000
	result := func(i int) string {
		if i%600 == 5 {
			return fmt.Sprintf("%q", strings.Repeat("x", 150<<10))
		}
		return fmt.Sprint(i)
	}
	gap := func(i int) bool { return i%7 == 3 || (i > 1200 && i < 2000) }
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false // too slow for so many items
	h.Apply(fsmtest.OpenWorker("w", fsmtest.BenchBatch, "t", "sum"))
	h.Run(t, h.Apply(fsmtest.Submit("map", fsmtest.MapFold(t, fanIn, dag.Options{Tolerate: items}),
		"[0"+strings.Repeat(",0", items-1)+"]")),
		func(g txn.Grant, in string) *fsmpb.Command {
			if g.Kind == "t" {
				if i := int(g.Task.Shard); !gap(i) {
					return fsmtest.Complete(g, result(i))
				}
				return fsmtest.Failure(g, "no", true)
			}
			node := dag.NodeOf(g.Task.Shard)
			if node.Level == 2 {
				return fsmtest.Complete(g, in)
			}
			var want []string
			for i := int(node.Index) * fanIn; i < min(items, int(node.Index+1)*fanIn); i++ {
				if !gap(i) {
					want = append(want, result(i))
				}
			}
			if in != "["+strings.Join(want, ",")+"]" {
				t.Errorf("node %d gets %d bytes, not the %d results that are there", node.Index, len(in), len(want))
			}
			return fsmtest.Complete(g, fmt.Sprint(len(want)))
		})
	left := 0
	for i := range items {
		if !gap(i) {
			left++
		}
	}
	var sums [3]int
	if _, err := fmt.Sscanf(h.Result(fsmtest.JobID("map")), "[%d,%d,%d]", &sums[0], &sums[1], &sums[2]); err != nil ||
		sums[0]+sums[1]+sums[2] != left {
		t.Errorf("%v results in the end, want %d: %v", sums, left, err)
	}
}

// When a lease range completes, later commands of the same entry must not see its items, although
// the store still has them. The outcome must be the same on a restarted replica.
func TestStretch_ItemsThatHaveEndedAreGoneBeforeTheDiskKnows(t *testing.T) {
	job := fsmtest.JobID("a")
	for name, then := range map[string][]*fsmpb.Command{
		"pause":  {fsmtest.Pause(job, ""), fsmtest.Resume(job)},
		"cancel": {fsmtest.Cancel(job), fsmtest.Retry(job)},
	} {
		hashes := map[string]bool{}
		for _, restart := range []bool{false, true} {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(meta.Version))
			h.Apply(fsmtest.Prefetch(h.Apply(fsmtest.OpenWorker("w", 1, "t", "sum")).Answers[0].Session, "default", 24))
			first := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 4, dag.Options{RunAll: true}), `[1,2,3,4,5,6,7]`)).Grants[1]
			if h.Stretches[first.Fence] != 3 {
				t.Fatalf("stretches: %v", h.Stretches)
			}
			if restart {
				h.Reopen()
			}
			for i, a := range h.Apply(append([]*fsmpb.Command{fsmtest.Together(first, "2", "3", "4")}, then...)...).Answers {
				if a.Refusal != nil {
					t.Errorf("%s, command %d: %v", name, i, a.Refusal)
				}
			}
			hash, err := h.M.Hash()
			if err != nil {
				t.Fatal(err)
			}
			hashes[hash] = true
		}
		if len(hashes) != 1 {
			t.Errorf("%s: a restart has changed what the entry does", name)
		}
	}
}

func TestMap_OneEntryMakesAMillion(t *testing.T) {
	h := fsmtest.NewHarness(t)
	doc := "[" + strings.Repeat("1,", 999_999) + "1]"
	up, v := fsmtest.Upload("doc", []byte(doc))
	for _, c := range up {
		h.Apply(c)
	}
	before := h.Index
	c := fsmtest.Submit("a", fsmtest.MapFold(t, 16, dag.Options{}), "")
	c.GetSubmitJob().Input = v
	if r := h.Apply(c); r.Answers[0].Refusal != nil {
		t.Fatal(r.Answers[0].Refusal)
	}
	if h.Index != before+1 {
		t.Fatalf("%d entries, want 1", h.Index-before)
	}
	if s := h.Job(fsmtest.JobID("a")).Steps[0]; s.Total != 1_000_000 || s.Pending != 1_000_000 {
		t.Fatalf("map has %d items, %d pending; want a million", s.Total, s.Pending)
	}
	r := h.Apply(fsmtest.OpenWorker("w", 100, "t", "sum"))
	if len(r.Grants) != 100 {
		t.Fatalf("%d grants, want 100", len(r.Grants))
	}
}

func TestMapFold_EveryItemOnce(t *testing.T) {
	for _, n := range []int{0, 1, 2, 15, 16, 17, 33, 300} {
		for _, over := range []string{"map", "list"} {
			t.Run(fmt.Sprintf("%s of %d", over, n), func(t *testing.T) {
				h := fsmtest.NewHarness(t)
				g := fsmtest.MapFold(t, 4, dag.Options{MaxParallel: 7})
				if over == "list" {
					g = fsmtest.Build(t, "fold", func(b *dag.Builder) {
						b.Output(b.Fold("f", dag.Step{
							Task: "sum", Input: dag.Input(), Options: dag.Options{FanIn: 4, MaxParallel: 5},
						}))
					})
				}
				var items []string
				want := 0
				for i := range n {
					items = append(items, fmt.Sprint(i))
					want += i
				}
				h.Apply(fsmtest.OpenWorker("w", 10, "t", "sum"))
				h.Run(t, h.Apply(fsmtest.Submit("a", g, "["+strings.Join(items, ",")+"]")), fsmtest.Work)
				if j := h.Job(fsmtest.JobID("a")); j.State != record.JobSuccess {
					t.Fatalf("%s\n%s", j.State, h.M.Dump())
				}
				if got := h.Result(fsmtest.JobID("a")); got != fmt.Sprint(want) {
					t.Fatalf("sum %s, want %d", got, want)
				}
				h.Replay(5)
			})
		}
	}
}

func TestMap_TolerateAndSettled(t *testing.T) {
	bad := func(g txn.Grant, in string) *fsmpb.Command {
		if g.Kind == "t" && (in == "2" || in == "5") {
			return fsmtest.Failure(g, "bad "+in, true)
		}
		return fsmtest.Work(g, in)
	}
	for name, c := range map[string]struct {
		o    dag.Options
		want string
	}{
		"tolerated": {dag.Options{Tolerate: 2}, "14"}, // 1+3+4+6
		"one short": {dag.Options{Tolerate: 1}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(fsmtest.OpenWorker("w", 2, "t", "sum"))
			h.Run(t, h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, c.o), `[1,2,3,4,5,6]`)),
				func(g txn.Grant, in string) *fsmpb.Command { return bad(g, in) })
			j := h.Job(fsmtest.JobID("a"))
			if c.want == "" {
				if j.State != record.JobFailure {
					t.Fatal(j.State)
				}
				return
			}
			if j.State != record.JobSuccess || h.Result(fsmtest.JobID("a")) != c.want {
				t.Fatalf("%s %s", j.State, h.Result(fsmtest.JobID("a")))
			}
			h.Replay(3)
		})
	}
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 2, "t"))
	g := fsmtest.Build(t, "settled", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Settled: true}}))
	})
	h.Run(t, h.Apply(fsmtest.Submit("a", g, `[1,2,3]`)), bad)
	want := `[{"value":1},{"error":{"type":"test","message":"bad 2"}},{"value":3}]`
	if got := h.Result(fsmtest.JobID("a")); got != want {
		t.Fatalf("got %s\nwant %s", got, want)
	}
	v := h.M.View()
	defer v.Close()
	for shard, why := range []view.Why{view.WhyDone, view.WhyDead, view.WhyDone} {
		e, err := v.Explain(fsmtest.JobID("a"), "m", new(uint64(shard)))
		if err != nil || len(e.Reasons) != 2 || e.Reasons[1].Why != why ||
			strings.Contains(e.Reasons[1].Text, "bad 2") != (why == view.WhyDead) {
			t.Errorf("item %d: %+v, %v", shard, e, err)
		}
	}
}
