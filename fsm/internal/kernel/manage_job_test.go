package kernel_test

import (
	"fmt"
	"math"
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
)

func harnessWithWorker(t *testing.T, slots uint32) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", slots, "t", "u", "sum"))
	return h
}

// granted lists the steps that an entry dispatched, as "workflow/step".
func granted(r *txn.Result) string {
	var all []string
	for _, g := range r.Grants {
		all = append(all, g.Workflow+"/"+g.Step)
	}
	return strings.Join(all, " ")
}

func TestPauseJob_StartsNoTasksAndLetsRunningOnesFinish(t *testing.T) {
	h, job := harnessWithWorker(t, 2), fsmtest.JobID("a")
	r := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{
		MaxParallel: 2, Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2},
	}), `[1,2,3]`))
	first, second := r.Grants[0], r.Grants[1]
	h.Apply(fsmtest.Pause(job, ""), fsmtest.Pause(job, ""))
	r = h.Apply(fsmtest.Complete(first, `1`), fsmtest.Failure(second, "no", false))
	h.Now += 500 // the retry is due
	if also := h.Apply(); granted(r)+granted(also) != "" || h.Job(job).State != record.JobPaused {
		t.Errorf("began %s %s, the job is %s", granted(r), granted(also), h.Job(job).State)
	}
	h.Reopen()
	r = h.Apply(fsmtest.Resume(job))
	if len(r.Grants) != 2 || r.Grants[0].Attempt != 2 {
		t.Errorf("resumed with %s", granted(r))
	}
	for len(r.Grants) > 0 {
		var done []*fsmpb.Command
		for _, g := range r.Grants {
			done = append(done, fsmtest.Complete(g, `1`))
		}
		r = h.Apply(done...)
	}
	if s := h.Job(job).State; s != record.JobSuccess {
		t.Errorf("the job ended as %s", s)
	}
	h.Refused(fsmtest.Pause(job, ""), refusal.CodeConflict)
	h.Replay(100)
}

func TestPauseJob_BeforeAStep(t *testing.T) {
	h, job := harnessWithWorker(t, 9), fsmtest.JobID("a")
	r := h.Apply(fsmtest.Submit("a", fsmtest.Family(t), `1`), fsmtest.Pause(job, "job"), fsmtest.Pause(job, "b"))
	r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	if granted(r) != "" || h.Job(job).Halt.At != "job" {
		t.Fatalf("began %s, stopped before %+v", granted(r), h.Job(job).Halt)
	}
	h.Refused(fsmtest.Pause(job, "a"), refusal.CodeConflict)
	h.Refused(fsmtest.Pause(job, "none"), refusal.CodeNotFound)
	r = h.Apply(fsmtest.Resume(job))
	if granted(r) != "middle/a" {
		t.Fatalf("resumed with %s", granted(r))
	}
	for len(r.Grants) > 0 {
		r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	}
	if halt := h.Job(job).Halt; h.Job(job).State != record.JobPaused || halt.At != "b" || halt.Reason != "test" {
		t.Fatalf("the job is %s: %+v", h.Job(job).State, halt)
	}
	r = h.Apply(fsmtest.Resume(job), fsmtest.Pause(job, "b"), fsmtest.Resume(job))
	if granted(r) != "outer/b" {
		t.Errorf("resumed with %s", granted(r))
	}
	h.Replay(100)
}

func TestPauseJob_TimeLimitsStandStill(t *testing.T) {
	h, job := harnessWithWorker(t, 9), fsmtest.JobID("a")
	c := fsmtest.Submit("a", fsmtest.Listening(t), `[1]`)
	c.GetSubmitJob().Options = []byte{0x60, 0x88, 0x27} // timeout_ms: 5000
	h.Apply(c)
	h.Now += 1000
	h.Apply(fsmtest.Pause(job, ""))
	h.Now += 60_000
	h.Apply()
	if j := h.Job(job); j.State != record.JobPaused || j.Steps[0].State != record.TaskWaiting {
		t.Fatalf("the job is %s, its first step %s", j.State, j.Steps[0].State)
	}
	h.Apply(fsmtest.Resume(job))
	h.Apply() // the wait for the signal times out
	if s := h.Job(job).Steps[0].State; s != record.TaskSuccess {
		t.Errorf("the first step is %s", s)
	}
	h.Now += 3999
	h.Apply()
	if s := h.Job(job).State; s != record.JobRunning {
		t.Errorf("the job is %s before its time is over", s)
	}
	h.Now++
	h.Apply()
	if s := h.Job(job).State; s != record.JobFailure {
		t.Errorf("the job is %s after its time", s)
	}
	h.Replay(100)
}

func TestSetMap_TheWindowCountsAtOnce(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "sum"))
	id := fsmtest.JobID("a")
	held := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{MaxParallel: 2}), "[1,2,3,4,5,6,7,8]")).Grants
	for _, c := range []struct {
		window uint32
		ends   int // items completed after the change
		grants int
	}{{5, 0, 3}, {2, 3, 0}, {2, 1, 1}, {9, 0, 2}} {
		r := h.Apply(fsmtest.SetMap(id, "m", c.window, -1))
		if r.Answers[0].Refusal != nil {
			t.Fatal(r.Answers[0].Refusal)
		}
		held = append(held, r.Grants...)
		grants := len(r.Grants)
		for range c.ends {
			r = h.Apply(fsmtest.Complete(held[0], h.Input(held[0])))
			for _, g := range r.Grants {
				if g.Kind == "t" {
					grants, held = grants+1, append(held, g)
				}
			}
			held = held[1:]
		}
		if grants != c.grants {
			t.Errorf("a window of %d, after %d ends: %d new items run, want %d", c.window, c.ends, grants, c.grants)
		}
		h.Reopen()
	}
	if s := h.Job(id).Steps[0]; s.MaxParallel != 9 {
		t.Errorf("people read %+v", s)
	}
	h.Replay(3)
}

// Raising a map's failure tolerance lets the job succeed, whether it is raised while the job runs
// or between its failure and a retry.
func TestSetMap_ABudgetThatIsRaisedLetsTheJobGoOn(t *testing.T) {
	for _, early := range []bool{true, false} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t", "sum"))
		id, broken := fsmtest.JobID("a"), 0
		r := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{Tolerate: 1}), "[1,2,3,4,5,6]"))
		if early {
			h.Apply(fsmtest.SetMap(id, "m", 0, 2))
		}
		work := func(g txn.Grant, in string) *fsmpb.Command {
			if g.Kind == "t" && (in == "1" || in == "2") {
				broken++
				return fsmtest.Failure(g, "no", true)
			}
			return fsmtest.Work(g, in)
		}
		h.Run(t, r, work)
		if j := h.Job(id); !early {
			if j.State != record.JobFailure {
				t.Fatalf("the job is %s", j.State)
			}
			h.Apply(fsmtest.SetMap(id, "m", 0, 2))
			h.Run(t, h.Apply(fsmtest.Retry(id)), work)
		}
		if j := h.Job(id); j.State != record.JobSuccess || h.Result(id) != "18" || j.Steps[0].Dead != 2 || j.Steps[0].Tolerate != 2 {
			t.Errorf("early %v: %s, %+v", early, j.State, j.Steps[0])
		}
		h.Replay(1)
	}
}

func TestSetMap_Refusals(t *testing.T) {
	h := fsmtest.NewHarness(t)
	id := fsmtest.JobID("a")
	g := fsmtest.Build(t, "maps", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Input()})
		b.Map("all", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{RunAll: true}})
		b.Output(b.Map("later", dag.Step{Task: "t", Input: m, After: []string{"all"}}))
	})
	if a := h.Apply(fsmtest.SetMap(id, "m", 1, -1)).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeInvalid {
		t.Errorf("an old cluster answers %+v", a)
	}
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.Submit("a", g, "[1,2]"))
	for _, c := range []struct {
		step     string
		window   uint32
		tolerate int
		code     refusal.Code
	}{
		{"m", 10_001, -1, refusal.CodeInvalid},
		{"all", 0, 1, refusal.CodeInvalid},
		{"all", 1, -1, ""},
		{"none", 1, -1, refusal.CodeNotFound},
		{"later", 1, -1, refusal.CodeConflict},
		{"m", 1, 3, ""},
	} {
		got := refusal.Code("")
		if r := h.Apply(fsmtest.SetMap(id, c.step, c.window, c.tolerate)).Answers[0].Refusal; r != nil {
			got = r.Code
		}
		if got != c.code {
			t.Errorf("%+v: %q", c, got)
		}
	}
	h.Refused(fsmtest.SetMap(fsmtest.JobID("b"), "m", 1, -1), refusal.CodeNotFound)
	h.Apply(fsmtest.Cancel(id), fsmtest.SetMap(id, "m", 2, -1))
	h.Replay(2)
}

func TestChangeInput_IsThatOfWhatBeginsLater(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	job, list := fsmtest.JobID("chain"), fsmtest.JobID("list")
	h.Apply(fsmtest.Submit("chain", fsmtest.Chain(t, 2), `1`), fsmtest.Submit("list", fsmtest.MapFold(t, 2, dag.Options{}), `[1,2,3]`))
	second := fsmtest.Chain(t, 2).Steps[1].Name
	h.Apply(fsmtest.ChangeInput(job, "", `2`), fsmtest.ChangeInput(job, second, `"other"`), fsmtest.ChangeInput(list, "", `[7]`))
	h.Reopen()
	r := h.Apply(workerOf("w", ""))
	var inputs []string
	for _, g := range r.Grants {
		inputs = append(inputs, h.Input(g))
	}
	if fmt.Sprint(inputs) != "[2 7]" {
		t.Errorf("what began had the inputs %s", inputs)
	}
	h.Refused(fsmtest.ChangeInput(job, "", `3`), refusal.CodeConflict)
	h.Refused(fsmtest.ChangeInput(list, "", `[3]`), refusal.CodeConflict)
	h.Refused(fsmtest.ChangeInput(job, "none", `3`), refusal.CodeNotFound)
	r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	if len(r.Grants) != 1 || h.Input(r.Grants[0]) != `"other"` {
		t.Errorf("the second step has %s", h.Input(r.Grants[0]))
	}
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	h.Refused(fsmtest.ChangeInput(job, "", `3`), refusal.CodeConflict)
	h.Replay(100)
}

func TestRetain_ForEverIsNotAtOnce(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 2, "t"))
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)
	c.GetSubmitJob().RetainMs = math.MaxInt64
	r := h.Apply(fsmtest.Complete(h.Apply(c).Grants[0], `2`))
	if r.NextDueMS <= h.Now {
		t.Errorf("the job is removed at %d, now is %d", r.NextDueMS, h.Now)
	}
	h.Now += 1000
	h.Apply()
	if h.M.State.JobsPurged != 0 {
		t.Error("the job was removed")
	}
}

func TestRetryJob_TypesThatHaveChangedAreRefused(t *testing.T) {
	h := fsmtest.NewHarness(t)
	typed := func(types string) *dag.Graph {
		return fsmtest.Build(t, "typed", func(b *dag.Builder) {
			b.Output(b.Task("s", dag.Step{Task: "t", Types: types, Input: dag.Input()}))
		})
	}
	h.Apply(fsmtest.Submit("a", typed("old"), `1`), fsmtest.Cancel(fsmtest.JobID("a")))
	h.Apply(fsmtest.Submit("b", typed("new"), `1`))
	if a := h.Apply(fsmtest.Retry(fsmtest.JobID("a"))).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeTypeMismatch {
		t.Errorf("%+v", a)
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("b")))
	if a := h.Apply(fsmtest.Retry(fsmtest.JobID("a"))).Answers[0]; a.Refusal != nil {
		t.Errorf("%+v", a)
	}
	h.Replay(3)
}
