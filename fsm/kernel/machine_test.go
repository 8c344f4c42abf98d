package kernel_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/view"
)

// fullRun makes slow tests run all their seeds and cases.
var fullRun = os.Getenv("FANFOLD_TEST_FULL") != ""

func TestChain_OneEntryAStep(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	r := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 10), `0`))
	for i := range 10 {
		if len(r.Grants) != 1 {
			t.Fatalf("step %d: %d grants, want 1\n%s", i, len(r.Grants), h.M.Dump())
		}
		g := r.Grants[0]
		if got := h.Input(g); got != fmt.Sprint(i) {
			t.Fatalf("step %d got input %s", i, got)
		}
		r = h.Apply(fsmtest.Complete(g, fmt.Sprint(i+1)))
		if r.Answers[0].Refusal != nil {
			t.Fatal(r.Answers[0].Refusal)
		}
	}
	if h.Index != 12 { // one session, one submission and ten results
		t.Fatalf("%d entries, want 12", h.Index)
	}
	if len(r.Finished) != 1 || h.Result(fsmtest.JobID("a")) != "10" {
		t.Fatalf("finished %v, result %s", r.Finished, h.Result(fsmtest.JobID("a")))
	}
	h.Replay(3)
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
						b.Output(b.Fold("f", dag.Step{Task: "sum", Input: dag.Input(), Options: dag.Options{FanIn: 4, MaxParallel: 5}}))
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

func TestCompleteTask_StaleFenceIsRefused(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("zombie", 1, "t"))
	g1 := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)).Grants[0]
	h.Apply(fsmtest.OpenWorker("other", 1, "t"))
	g2 := h.Apply(fsmtest.CloseWorker(1, true)).Grants[0]
	if g2.Fence.Compare(g1.Fence) <= 0 || g2.Crashes != 1 || g2.Attempt != 1 {
		t.Fatalf("second grant %+v after %+v", g2, g1)
	}
	if a := h.Apply(fsmtest.Complete(g1, `"late"`)).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeStale {
		t.Fatalf("late result: %+v", a)
	}
	if a := h.Apply(fsmtest.Complete(g2, `"good"`)).Answers[0]; a.Refusal != nil {
		t.Fatal(a.Refusal)
	}
	if a := h.Apply(fsmtest.Complete(g2, `"good"`)).Answers[0]; !a.Duplicate {
		t.Fatalf("the same again: %+v", a)
	}
	if a := h.Apply(fsmtest.Complete(g2, `"other"`)).Answers[0]; a.Refusal == nil {
		t.Fatalf("another result under the same fence: %+v", a)
	}
	if got := h.Result(fsmtest.JobID("a")); got != `"good"` {
		t.Fatal(got)
	}
	c := h.M.State.Counters
	if c.Stale != 2 || c.Duplicates != 1 || c.Completions != 1 || c.Crashes != 1 {
		t.Fatalf("%+v", c)
	}
}

func TestFailTask_RetriesThenDies(t *testing.T) {
	h := fsmtest.NewHarness(t)
	g := fsmtest.Build(t, "w", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: dag.Retry{MaxAttempts: 3, FirstMS: 1000, JitterPercent: -1}}}))
	})
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	r := h.Apply(fsmtest.Submit("a", g, `1`))
	for attempt := uint32(1); attempt <= 3; attempt++ {
		if len(r.Grants) != 1 || r.Grants[0].Attempt != attempt {
			t.Fatalf("attempt %d: %+v", attempt, r.Grants)
		}
		r = h.Apply(fsmtest.Failure(r.Grants[0], "boom", false))
		if attempt == 3 {
			break
		}
		if len(r.Grants) != 0 || r.NextDueMS != h.Now+1000<<(attempt-1) {
			t.Fatalf("after attempt %d: due %d, now %d", attempt, r.NextDueMS, h.Now)
		}
		h.Now = r.NextDueMS - 1
		r = h.Apply()
		if len(r.Grants) != 0 {
			t.Fatal("granted before its backoff was over")
		}
		h.Now++
		r = h.Apply()
	}
	j := h.Job(fsmtest.JobID("a"))
	if j.State != record.JobFailure || j.Error == nil || j.Error.Err.Message != "boom" || j.Steps[0].State != record.TaskDead {
		t.Fatalf("%+v", j)
	}
	h.Replay(2)
	r = h.Apply(fsmtest.Retry(fsmtest.JobID("a")))
	if len(r.Grants) != 1 || r.Grants[0].Attempt != 1 {
		t.Fatalf("retried: %+v", r)
	}
	h.Run(t, r, fsmtest.Work)
	if h.Job(fsmtest.JobID("a")).State != record.JobSuccess {
		t.Fatal(h.M.Dump())
	}
}

func TestCrashLimit_TaskThatKillsItsWorkersDies(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`))
	for i := range 3 {
		r := h.Apply(fsmtest.OpenWorker(fmt.Sprint("w", i), 1, "t"))
		if len(r.Grants) != 1 {
			t.Fatalf("crash %d: no grant", i)
		}
		h.Apply(fsmtest.CloseWorker(r.Answers[0].Session, true))
	}
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobFailure || j.Error.Err.Type != "fanfold.WorkerLost" || j.Steps[0].Attempts != 0 {
		t.Fatalf("%+v", j)
	}
}

func TestCancelJob_NothingStartsAndSlotsComeBack(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 3, "t", "sum"))
	r := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{}), `[1,2,3,4,5,6]`))
	held := r.Grants
	r = h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	if len(r.Revokes) != 3 || r.Revokes[0].Cause != "JOB_CANCELED" || len(r.Finished) != 1 {
		t.Fatalf("%+v", r)
	}
	r = h.Apply(fsmtest.Submit("b", fsmtest.Chain(t, 1), `1`))
	if len(r.Grants) != 0 {
		t.Fatal("a slot was given away while its worker is still busy")
	}
	r = h.Apply(fsmtest.Complete(held[0], `1`))
	if a := r.Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeCanceled {
		t.Fatalf("%+v", a)
	}
	if len(r.Grants) != 1 || r.Grants[0].Task.Job != fsmtest.JobID("b") {
		t.Fatalf("the freed slot got %+v", r.Grants)
	}
	h.Apply(fsmtest.Failure(held[1], "x", false), fsmtest.Release(held[2]))
	r = h.Apply(fsmtest.Retry(fsmtest.JobID("a")))
	if len(r.Grants) != 2 {
		t.Fatalf("retried: %+v", r.Grants)
	}
	h.Run(t, h.Apply(fsmtest.Complete(h.GrantOfB(t), `1`), fsmtest.Work(r.Grants[0], h.Input(r.Grants[0])), fsmtest.Work(r.Grants[1], h.Input(r.Grants[1]))), fsmtest.Work)
	if got := h.Result(fsmtest.JobID("a")); got != "21" {
		t.Fatal(got)
	}
	h.Replay(4)
}

func TestMap_TolerateAndSettled(t *testing.T) {
	bad := func(g kernel.Grant, in string) *fsmpb.Command {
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
			h.Run(t, h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, c.o), `[1,2,3,4,5,6]`)), func(g kernel.Grant, in string) *fsmpb.Command { return bad(g, in) })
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
		if err != nil || len(e.Reasons) != 2 || e.Reasons[1].Why != why || strings.Contains(e.Reasons[1].Text, "bad 2") != (why == view.WhyDead) {
			t.Errorf("item %d: %+v, %v", shard, e, err)
		}
	}
}

func TestPurgeJob_NothingIsLeft(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 4, "t", "sum"))
	doc := "[" + strings.Repeat("1,", 300_000) + "1]"
	up, v := fsmtest.Upload("doc", []byte(doc))
	c := fsmtest.Submit("a", fsmtest.MapFold(t, 1000, dag.Options{MaxParallel: 2}), "")
	c.GetSubmitJob().Input = v
	h.Apply(append(up, c)...)
	h.Apply(fsmtest.Submit("b", fsmtest.Chain(t, 2), `1`))
	if a := h.Apply(fsmtest.Purge(fsmtest.JobID("a"))).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeNotEnded {
		t.Fatalf("%+v", a)
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")), fsmtest.Cancel(fsmtest.JobID("b")))
	h.Apply(fsmtest.CloseWorker(1, false))
	h.Apply(fsmtest.Purge(fsmtest.JobID("a")), fsmtest.Purge(fsmtest.JobID("b")))
	for tag := byte(record.TagJob); tag <= record.TagChunk; tag++ {
		if tag == record.TagQueue || tag == record.TagKind {
			continue
		}
		h.M.Disk.Scan([]byte{tag}, []byte{tag + 1}, func(k, _ []byte) bool {
			t.Errorf("left: %x", k)
			return true
		})
	}
	if a := h.Apply(fsmtest.Cancel(fsmtest.JobID("a"))).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeNotFound {
		t.Fatalf("%+v", a)
	}
	h.Replay(100)
}

func TestSubmitJob_AgainChangesNothing(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`))
	if a := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`)).Answers[0]; !a.Existing || a.Job != fsmtest.JobID("a") {
		t.Fatalf("%+v", a)
	}
	for _, c := range []*fsmpb.Command{fsmtest.Submit("a", fsmtest.Chain(t, 2), `2`), fsmtest.Submit("a", fsmtest.Chain(t, 3), `1`)} {
		if a := h.Apply(c).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeConflict {
			t.Fatalf("%+v", a)
		}
	}
	if h.M.State.JobsSubmitted != 1 {
		t.Fatal(h.M.State.JobsSubmitted)
	}
}

func TestTypes_MismatchIsRefusedAtVersion1(t *testing.T) {
	h := fsmtest.NewHarness(t)
	g := fsmtest.Build(t, "w", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Types: "int->int", Input: dag.Input()}))
	})
	h.Apply(fsmtest.Submit("a", g, `1`))
	o := fsmtest.OpenWorker("w", 1, "t")
	o.GetOpenSession().Kinds[0].Types = "string->int"
	r := h.Apply(o)
	if a := r.Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeTypeMismatch {
		t.Fatalf("%+v", a)
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	if a := h.Apply(o).Answers[0]; a.Refusal != nil {
		t.Fatalf("nobody uses the task any more: %v", a.Refusal)
	}
}

// From cluster version 2 on, differing type fingerprints are accepted, because a fingerprint cannot
// distinguish an extended type from an incompatible one.
func TestTypes_AreNoRefusalFromVersion2(t *testing.T) {
	h := fsmtest.NewHarness(t)
	typed := func(types string) *dag.Graph {
		return fsmtest.Build(t, "w", func(b *dag.Builder) {
			b.Output(b.Task("s", dag.Step{Task: "t", Types: types, Input: dag.Input()}))
		})
	}
	h.Apply(fsmtest.Submit("old", typed("old"), `1`), fsmtest.Cancel(fsmtest.JobID("old")))
	h.Apply(kernel.FinishUpgrade(kernel.Version2), fsmtest.Submit("a", typed("a"), `1`))
	o := fsmtest.OpenWorker("w", 3, "t")
	o.GetOpenSession().Kinds[0].Types = "b"
	for i, c := range []*fsmpb.Command{o, fsmtest.Submit("c", typed("c"), `1`), fsmtest.Retry(fsmtest.JobID("old"))} {
		r := h.Apply(c)
		if a := r.Answers[0]; a.Refusal != nil || len(r.Grants) != 1 {
			t.Errorf("%d: %v, %d tasks begin", i, a.Refusal, len(r.Grants))
		}
	}
	h.Replay(2)
}

func TestNotBefore_StartsWhenDue(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	c := fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`)
	c.GetSubmitJob().NotBeforeMs = h.Now + 500
	r := h.Apply(c)
	if len(r.Grants) != 0 || r.NextDueMS != h.Now+500 || h.Job(fsmtest.JobID("a")).Steps[0].State != record.TaskScheduled {
		t.Fatalf("%+v", r)
	}
	h.Now += 500
	h.Run(t, h.Apply(), fsmtest.Work)
	if h.Job(fsmtest.JobID("a")).State != record.JobSuccess {
		t.Fatal(h.M.Dump())
	}
}

func TestBadInput_FailsTheJobAndSaysWhy(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{}), `{"not":"a list"}`))
	j := h.Job(fsmtest.JobID("a"))
	if j.State != record.JobFailure || j.Error == nil || !strings.Contains(j.Error.Err.Message, "list") {
		t.Fatalf("%+v", j)
	}
}

func TestLane_BacklogBeyondTheWindowKeepsItsOrder(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	const n = 2500
	for i := range n {
		h.Apply(fsmtest.Submit(fmt.Sprint("job", i), fsmtest.Chain(t, 1), fmt.Sprint(i)))
		if i == n/2 {
			h.Reopen()
			h.M.Opts.CheckInvariants = false
		}
	}
	r := h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	for i := range n {
		if got := h.Input(r.Grants[0]); got != fmt.Sprint(i) {
			t.Fatalf("task %d is number %s", i, got)
		}
		if i == n/3 {
			h.Reopen()
			h.M.Opts.CheckInvariants = false
		}
		r = h.Apply(fsmtest.Complete(r.Grants[0], "1"))
	}
	if err := h.M.Check(); err != nil {
		t.Fatal(err)
	}
	h.Replay(64)
}
