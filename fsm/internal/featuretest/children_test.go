package featuretest

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// run completes granted tasks until none is left, and fails the one named by dies. It returns the
// workflows and steps that ran.
func run(h *fsmtest.Harness, r *txn.Result, dies string) string {
	var ran []string
	for len(r.Grants) > 0 {
		g := r.Grants[0]
		at := g.Workflow + "/" + g.Step
		ran = append(ran, at)
		c := fsmtest.Complete(g, `"`+at+`"`)
		if at == dies {
			c = fsmtest.Failure(g, "no", true)
		}
		r = h.Apply(c)
	}
	return strings.Join(ran, " ")
}

func startFamily(t *testing.T) (*fsmtest.Harness, *txn.Result) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t", "u"))
	return h, h.Apply(fsmtest.Submit("a", fsmtest.Family(t), `1`))
}

func TestChild_ItsResultIsTheStepsResult(t *testing.T) {
	h, r := startFamily(t)
	const want = "outer/a middle/a inner/a inner/b middle/b outer/b"
	if got := run(h, r, ""); got != want {
		t.Errorf("ran %s", got)
	}
	if j := h.Job(jobA); j.State != record.JobSuccess || h.Result(jobA) != `"outer/b"` {
		t.Errorf("%s with %s", j.State, h.Result(jobA))
	}
	h.Replay(100)
}

func TestChild_ThatFailsFailsAllAroundIt_AndARetryGoesOnInIt(t *testing.T) {
	h, r := startFamily(t)
	run(h, r, "inner/b")
	j := h.Job(jobA)
	if j.State != record.JobFailure || j.Error.Err.Type != "fanfold.JobFailed" || !strings.Contains(j.Error.Err.Message, "ended as FAILURE") {
		t.Fatalf("%s: %+v", j.State, j.Error)
	}
	if got := run(h, h.Apply(fsmtest.Retry(jobA)), ""); got != "inner/b middle/b outer/b" {
		t.Errorf("the retry ran %s", got)
	}
	h.Replay(100)
}

func TestChild_EndsWithTheJobAroundIt(t *testing.T) {
	h, r := startFamily(t)
	r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	h.Apply(fsmtest.Complete(r.Grants[0], `1`)) // inner/a runs
	r = h.Apply(fsmtest.Cancel(jobA))
	if len(r.Finished) != 3 || len(r.Revokes) != 1 {
		t.Errorf("%d jobs have ended, %d leases", len(r.Finished), len(r.Revokes))
	}
	h.Replay(100)
}

func TestChild_LargeValuesComeThrough(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t", "u"))
	chunks, value := fsmtest.Upload("big", []byte(`"`+strings.Repeat("x", 2*job.MaxInline)+`"`))
	h.Apply(chunks...)
	c := fsmtest.Submit("a", fsmtest.Family(t), ``)
	c.GetSubmitJob().Input = value
	r := h.Apply(c)
	for len(r.Grants) > 0 {
		g := r.Grants[0]
		in := h.Input(g)
		chunks, out := fsmtest.Upload(g.Workflow+g.Step, []byte(in))
		h.Apply(chunks...)
		done := fsmtest.Complete(g, ``)
		done.GetCompleteTask().Result = out
		r = h.Apply(done)
	}
	if out := h.Result(jobA); len(out) != 2*job.MaxInline+2 {
		t.Errorf("%s, %d bytes", h.Job(jobA).State, len(out))
	}
}
