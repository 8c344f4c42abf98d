package kernel_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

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

func TestCompleteTask_StaleFencingTokenIsRejected(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("zombie", 1, "t"))
	g1 := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)).Grants[0]
	h.Apply(fsmtest.OpenWorker("other", 1, "t"))
	g2 := h.Apply(fsmtest.CloseWorker(1, true)).Grants[0]
	if g2.Fence.Compare(g1.Fence) <= 0 || g2.Crashes != 1 || g2.Attempt != 1 {
		t.Fatalf("second grant %+v after %+v", g2, g1)
	}
	if a := h.Apply(fsmtest.Complete(g1, `"late"`)).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeStale {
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
		b.Output(b.Task("s", dag.Step{
			Task: "t", Input: dag.Input(),
			Options: dag.Options{Retry: dag.Retry{MaxAttempts: 3, FirstMS: 1000, JitterPercent: -1}},
		}))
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
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobFailure ||
		j.Error.Err.Type != "fanfold.WorkerLost" || j.Steps[0].Attempts != 0 {
		t.Fatalf("%+v", j)
	}
}

func TestCancelJob_StartsNoTasksAndFreesSlots(t *testing.T) {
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
	if a := r.Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeCanceled {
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
	h.Run(t, h.Apply(fsmtest.Complete(h.GrantOfB(t), `1`), fsmtest.Work(r.Grants[0], h.Input(r.Grants[0])),
		fsmtest.Work(r.Grants[1], h.Input(r.Grants[1]))), fsmtest.Work)
	if got := h.Result(fsmtest.JobID("a")); got != "21" {
		t.Fatal(got)
	}
	h.Replay(4)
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
	if a := h.Apply(fsmtest.Purge(fsmtest.JobID("a"))).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeNotEnded {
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
	if a := h.Apply(fsmtest.Cancel(fsmtest.JobID("a"))).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeNotFound {
		t.Fatalf("%+v", a)
	}
	h.Replay(100)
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

func TestTellJob_OfTheLeaseAlone(t *testing.T) {
	h := fsmtest.NewHarness(t)
	job := fsmtest.JobID("a")
	r := h.Apply(kernel.FinishUpgrade(meta.Version), workerOf("w", ""),
		submitTo(t, "a", "v", fsmtest.Chain(t, 1)), fsmtest.Bind(job, ""))
	g := r.Grants[0]
	h.Apply(fsmtest.Tell(g, map[string]string{"b": "2", "a": "1"}, "place", `"Kiel"`),
		fsmtest.Tell(g, map[string]string{"b": ""}, "place", `"Ulm"`))
	j := h.Job(job)
	v := h.M.View()
	shown, err := v.Shown(job)
	_ = v.Close()
	if len(j.Attributes) != 1 || j.Attributes["a"] != "1" || err != nil || len(shown) != 1 || string(shown[0].Doc) != `"Ulm"` {
		t.Errorf("attributes %v, shown %+v, %v", j.Attributes, shown, err)
	}
	many := map[string]string{}
	for i := range worker.MaxAttributes {
		many[fmt.Sprint(i)] = "x"
	}
	h.Refused(fsmtest.Tell(g, many, "", ""), refusal.CodeTooLarge)
	h.Refused(fsmtest.Tell(g, map[string]string{"a b": "1"}, "", ""), refusal.CodeInvalid)
	h.Refused(fsmtest.Tell(g, nil, "x", strings.Repeat("1", worker.MaxViewBytes+1)), refusal.CodeTooLarge)
	for i := range worker.MaxViews - 1 {
		h.Apply(fsmtest.Tell(g, nil, fmt.Sprint(i), "1"))
	}
	h.Refused(fsmtest.Tell(g, nil, "more", "1"), refusal.CodeTooLarge)
	h.Apply(fsmtest.Complete(g, `1`))
	h.Refused(fsmtest.Tell(g, nil, "late", "1"), refusal.CodeStale)
	h.Apply(fsmtest.Purge(job))
	h.M.Disk.Scan([]byte{record.TagData}, []byte{record.TagData + 1}, func(k, _ []byte) bool {
		t.Errorf("%x is left of the job", k)
		return true
	})
	h.Replay(100)
}

func atLatestVersion(t *testing.T) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	return h
}

func oneTask(t *testing.T, task string, o dag.Options) *dag.Graph {
	return fsmtest.Build(t, task, func(b *dag.Builder) {
		b.Output(b.Task(task, dag.Step{Task: task, Input: dag.Input(), Options: o}))
	})
}

// A job whose only step maps over an empty list finishes during its submission, and must be counted
// once.
func TestEnd_AJobThatEndsAsItBeginsIsCountedOnce(t *testing.T) {
	g := fsmtest.Build(t, "w", func(b *dag.Builder) { b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()})) })
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	r := h.Apply(fsmtest.Submit("a", g, `[]`))
	if n := h.M.State.JobsSucceeded; n != 1 || len(r.Finished) != 1 {
		t.Errorf("%d jobs have succeeded, %d are reported", n, len(r.Finished))
	}
	h.Replay(100)
}

// An upgrade corrects the counters of jobs that cluster version 1 counted twice.
func TestFinishUpgrade_CountsAnew(t *testing.T) {
	empty := fsmtest.Build(t, "w", func(b *dag.Builder) { b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()})) })
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false // version 1 violates them
	for _, name := range []string{"a", "b", "c"} {
		h.Apply(fsmtest.Submit(name, empty, `[]`))
	}
	h.Apply(fsmtest.Submit("d", empty, `[1,2]`))
	h.Apply(fsmtest.Purge(fsmtest.JobID("a")))
	h.M.Opts.CheckInvariants = true
	h.Apply(fsmtest.Purge(fsmtest.JobID("b")), kernel.FinishUpgrade(meta.Version), fsmtest.Submit("e", empty, `[]`))
	h.Apply()
}
