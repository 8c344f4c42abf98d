package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// crowd runs a child job for each item of its input, two at a time.
func crowd(t *testing.T) *dag.Graph {
	once := dag.Options{Retry: dag.Retry{MaxAttempts: 1}}
	inner := fsmtest.Build(t, "inner", func(b *dag.Builder) {
		b.Output(b.Task("b", dag.Step{Task: "u", Input: b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: once}), Options: once}))
	})
	return fsmtest.Build(t, "crowd", func(b *dag.Builder) {
		b.Output(b.Jobs("all", inner, dag.Step{Input: dag.Input(), Options: dag.Options{MaxParallel: 2}}))
	})
}

// work completes each granted task with its own input until none is left, and fails the one whose
// step and input are dies. It returns the tasks that ran, and the most that ran at a time.
func work(h *fsmtest.Harness, r *txn.Result, dies string) (ran []string, most int) {
	grants := r.Grants
	for idle := 0; idle < 3; {
		most = max(most, len(grants))
		if len(grants) == 0 {
			idle++
			h.Now++
			grants = h.Apply().Grants
			continue
		}
		idle = 0
		g := grants[0]
		in := h.Input(g)
		ran = append(ran, g.Step+in)
		c := fsmtest.Complete(g, in)
		if g.Step+in == dies {
			c = fsmtest.Failure(g, "no", true)
		}
		grants = append(grants[1:], h.Apply(c).Grants...)
	}
	return ran, most
}

func TestJobs_EachItemIsAJob(t *testing.T) {
	for _, n := range []int{0, 1, 7} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u"))
		var list []string
		for i := range n {
			list = append(list, fmt.Sprint(i))
		}
		in := "[" + strings.Join(list, ",") + "]"
		ran, most := work(h, h.Apply(fsmtest.Submit("a", crowd(t), in)), "")
		if len(ran) != 2*n || most > 2 {
			t.Errorf("%d items: %d tasks ran, %d at a time", n, len(ran), most)
		}
		if j := h.Job(jobA); j.State != record.JobSuccess || h.Result(jobA) != in {
			t.Errorf("%d items: %s with %s", n, j.State, h.Result(jobA))
		}
		h.Replay(100)
	}
}

func TestJobs_OneFailsAll_AndARetryRunsWhatIsLeft(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u"))
	ran, _ := work(h, h.Apply(fsmtest.Submit("a", crowd(t), `[0,1,2,3,4]`)), "b3")
	if j := h.Job(jobA); j.State != record.JobFailure || !strings.Contains(j.Error.Err.Message, "of item 3, ended as FAILURE") {
		t.Fatalf("%s: %+v after %v", j.State, j.Error, ran)
	}
	again, _ := work(h, h.Apply(fsmtest.Retry(jobA)), "")
	for _, s := range again {
		if s == "a0" || s == "b0" || s == "a3" {
			t.Errorf("%s ran again: %v", s, again)
		}
	}
	if j := h.Job(jobA); j.State != record.JobSuccess || h.Result(jobA) != `[0,1,2,3,4]` {
		t.Errorf("%s with %s", j.State, h.Result(jobA))
	}
	h.Replay(100)
}

func TestJobs_AreCanceledWithTheJobAroundThem(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u"))
	h.Apply(fsmtest.Submit("a", crowd(t), `[0,1,2,3,4]`))
	h.Now++
	h.Apply()
	if r := h.Apply(fsmtest.Cancel(jobA)); len(r.Revokes) != 2 || len(r.Finished) != 3 {
		t.Errorf("%d leases and %d jobs have ended", len(r.Revokes), len(r.Finished))
	}
	h.Replay(100)
}

// A job may be purged before the timer that cancels its items has fired.
func TestJobs_AreCanceledWhenTheJobAroundThemIsRemoved(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u"))
	h.Apply(fsmtest.Submit("a", crowd(t), `[0,1,2,3,4]`))
	h.Now++
	h.Apply()
	if r := h.Apply(fsmtest.Cancel(jobA), fsmtest.Purge(jobA)); len(r.Revokes) != 2 {
		t.Errorf("%d leases have ended", len(r.Revokes))
	}
	h.Now++
	if r := h.Apply(); len(r.Grants) > 0 {
		t.Errorf("more items run: %v", r.Grants)
	}
	h.Replay(100)
}

// A plan may contain another plan, up to the nesting limit.
func TestExpand_ATaskSaysWhatComesNext(t *testing.T) {
	next := fsmtest.Build(t, "next", func(b *dag.Builder) {
		b.Output(b.Task("b", dag.Step{Task: "u", Input: dag.Input()}))
	})
	g := fsmtest.Build(t, "planning", func(b *dag.Builder) {
		b.Output(b.Expand("steps", dag.Step{Input: b.Task("plan", dag.Step{Task: "t", Input: dag.Input()})}))
	})
	for plan, want := range map[string]string{
		`{"graph":` + string(dag.Encode(next)) + `,"input":[7]}`: "SUCCESS",
		`{"graph":{},"input":[7]}`:                               "FAILURE",
		`7`:                                                      "FAILURE",
	} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u"))
		r := h.Apply(fsmtest.Submit("a", g, `1`))
		r = h.Apply(fsmtest.Complete(r.Grants[0], plan))
		if len(r.Grants) > 0 {
			if in := h.Input(r.Grants[0]); in != `[7]` {
				t.Errorf("the planned step gets %s", in)
			}
			h.Apply(fsmtest.Complete(r.Grants[0], `"done"`))
		}
		if j := h.Job(jobA); j.State.String() != want || (want == "SUCCESS" && h.Result(jobA) != `"done"`) {
			t.Errorf("%.30s: %s, %+v", plan, j.State, j.Error)
		}
		h.Replay(100)
	}
	endless := fmt.Sprintf(`{"graph":%s,"input":1}`, dag.Encode(g))
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u"))
	r := h.Apply(fsmtest.Submit("a", g, `1`))
	plans := 0
	for ; len(r.Grants) > 0; plans++ {
		r = h.Apply(fsmtest.Complete(r.Grants[0], endless))
	}
	if j := h.Job(jobA); plans != 33 || j.State != record.JobFailure {
		t.Errorf("%s after %d plans", j.State, plans)
	}
}
