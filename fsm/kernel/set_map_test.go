package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

func TestSetMap_TheWindowCountsAtOnce(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.OpenWorker("w", 9, "t", "sum"))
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
		h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.OpenWorker("w", 1, "t", "sum"))
		id, broken := fsmtest.JobID("a"), 0
		r := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{Tolerate: 1}), "[1,2,3,4,5,6]"))
		if early {
			h.Apply(fsmtest.SetMap(id, "m", 0, 2))
		}
		work := func(g kernel.Grant, in string) *fsmpb.Command {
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
	if a := h.Apply(fsmtest.SetMap(id, "m", 1, -1)).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeInvalid {
		t.Errorf("an old cluster answers %+v", a)
	}
	h.Apply(kernel.FinishUpgrade(kernel.Version), fsmtest.Submit("a", g, "[1,2]"))
	for _, c := range []struct {
		step     string
		window   uint32
		tolerate int
		code     kernel.Code
	}{
		{"m", 10_001, -1, kernel.CodeInvalid},
		{"all", 0, 1, kernel.CodeInvalid},
		{"all", 1, -1, ""},
		{"none", 1, -1, kernel.CodeNotFound},
		{"later", 1, -1, kernel.CodeConflict},
		{"m", 1, 3, ""},
	} {
		got := kernel.Code("")
		if r := h.Apply(fsmtest.SetMap(id, c.step, c.window, c.tolerate)).Answers[0].Refusal; r != nil {
			got = r.Code
		}
		if got != c.code {
			t.Errorf("%+v: %q", c, got)
		}
	}
	h.Refused(fsmtest.SetMap(fsmtest.JobID("b"), "m", 1, -1), kernel.CodeNotFound)
	h.Apply(fsmtest.Cancel(id), fsmtest.SetMap(id, "m", 2, -1))
	h.Replay(2)
}
