package kernel_test

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

func harnessWithWorker(t *testing.T, slots uint32) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.OpenWorker("w", slots, "t", "u", "sum"))
	return h
}

// granted lists the steps that an entry dispatched, as "workflow/step".
func granted(r *kernel.Result) string {
	var all []string
	for _, g := range r.Grants {
		all = append(all, g.Workflow+"/"+g.Step)
	}
	return strings.Join(all, " ")
}

func TestPauseJob_NothingBegins_AndWhatRunsEnds(t *testing.T) {
	h, job := harnessWithWorker(t, 2), fsmtest.JobID("a")
	r := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{MaxParallel: 2, Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}}), `[1,2,3]`))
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
	h.Refused(fsmtest.Pause(job, ""), kernel.CodeConflict)
	h.Replay(100)
}

func TestPauseJob_BeforeAStep(t *testing.T) {
	h, job := harnessWithWorker(t, 9), fsmtest.JobID("a")
	r := h.Apply(fsmtest.Submit("a", fsmtest.Family(t), `1`), fsmtest.Pause(job, "job"), fsmtest.Pause(job, "b"))
	r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	if granted(r) != "" || h.Job(job).Halt.At != "job" {
		t.Fatalf("began %s, stopped before %+v", granted(r), h.Job(job).Halt)
	}
	h.Refused(fsmtest.Pause(job, "a"), kernel.CodeConflict)
	h.Refused(fsmtest.Pause(job, "none"), kernel.CodeNotFound)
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
