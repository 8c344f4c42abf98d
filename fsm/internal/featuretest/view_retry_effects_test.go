package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

func (d *driver) retryEffects() view.RetryEffects {
	d.T.Helper()
	v := d.M.View()
	defer v.Close()
	effects, err := v.RetryEffects(jobA, "", nil)
	if err != nil {
		d.T.Fatal(err)
	}
	return effects
}

// The steps after "ship" start clean if it is compensated, and otherwise resume.
func TestRetry_ReportsTheLoopsThatRestartAndTheSignalsThatReturn(t *testing.T) {
	loop := fsmtest.Build(t, "loop", func(b *dag.Builder) {
		b.Output(b.Task("do", dag.Step{Task: "do", Input: dag.Input()}))
		b.Again(dag.Again{Input: dag.Const([]byte("2"))})
	})
	signal := fsmtest.Signal(jobA, "", "", `true`)
	name := signal.GetSendSignal().Name
	for _, undo := range []*dag.Undo{nil, {Task: "undo"}} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", fsmtest.Build(t, "top", func(b *dag.Builder) {
			b.Task("ship", dag.Step{Task: "ship", Input: dag.Input(), Undo: undo})
			b.Signal("approval", dag.Step{Task: name, Input: dag.Const([]byte("null")), After: []string{"ship"}})
			middle := parent(t, dag.StepJob, loop, dag.Options{}, false)
			b.Output(b.Jobs("each", middle, dag.Step{Input: dag.Input(), After: []string{"approval"}}))
		}), `[1]`), signal)
		d.finish("ship[1]", "do1")
		d.do(fsmtest.Cancel(jobA))
		d.wait(1000)
		if undo == nil {
			if e := d.retryEffects(); len(e.Questions.Open)+len(e.Signals) > 0 {
				t.Errorf("a retry that resumes has the effects %+v", e)
			}
			d.do(fsmtest.Retry(jobA))
			d.wantRunning("do2")
			continue
		}
		d.finish("undo")
		e := d.retryEffects()
		if !strings.Contains(e.Questions.String(), "step each#0: it has continued as new") {
			t.Errorf("the questions are %q", e.Questions)
		}
		if fmt.Sprint(e.Signals) != "["+name+" (step approval)]" {
			t.Errorf("the signals are %q", e.Signals)
		}
		d.do(fsmtest.Retry(jobA))
		d.finish("ship[1]")
		d.wantRunning("do1")
	}
}

func TestRetry_ReportsAnUncompensatedTaskThatGetsANewKey(t *testing.T) {
	for _, undo := range []*dag.Undo{nil, {Task: "undo"}} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", fsmtest.Build(t, "order", func(b *dag.Builder) {
			done := b.Task("do", dag.Step{Task: "do", Input: dag.Input(), Undo: undo})
			b.Output(b.Task("ship", dag.Step{Task: "ship", Input: done, Undo: &dag.Undo{Task: "undo"}}))
		}), `1`))
		d.finish("do1")
		d.do(fsmtest.Failure(d.take("ship1"), "connection reset", false))
		d.wait(hour)
		d.fail("ship1")
		if undo != nil {
			d.finish("undo")
		}
		if got := d.retryEffects().Questions.String(); strings.Contains(got, "step ship") != (undo != nil) {
			t.Errorf("with the compensation %v before it, the warnings are %s", undo, got)
		}
	}
}

func TestRetry_ReportsAnAtMostOnceTaskThatMayHaveHadItsEffect(t *testing.T) {
	interrupt := func(d *driver) { d.do(fsmtest.Release(d.take("do1"))) }
	reject := func(d *driver) { d.fail("do1") }
	cancel := func(d *driver) { d.do(fsmtest.Cancel(jobA)) }
	// The first child's step is rejected, so it cannot stand for the second's.
	rejectThenInterrupt := func(d *driver) {
		second := d.take("do1")
		d.do(fsmtest.Failure(d.take("do0"), "declined", true), fsmtest.Release(second))
	}
	once := dag.Options{AtMostOnce: true}
	task := func(o dag.Options) *dag.Graph {
		return fsmtest.Build(t, "task", func(b *dag.Builder) {
			b.Output(b.Task("do", dag.Step{Task: "do", Input: dag.Input(), Options: o}))
		})
	}
	items := fsmtest.Build(t, "items", func(b *dag.Builder) {
		b.Output(b.Map("do", dag.Step{Task: "do", Input: dag.Input(), Options: once}))
	})
	saga := fsmtest.Build(t, "saga", func(b *dag.Builder) {
		shipped := b.Task("ship", dag.Step{Task: "ship", Input: dag.Input(), Undo: &dag.Undo{Task: "undo"}})
		b.Output(b.Map("do", dag.Step{Task: "do", Input: shipped, Options: once}))
	})
	compensate := func(d *driver) {
		d.finish("ship[1]")
		interrupt(d)
		d.finish("undo")
	}
	finally := fsmtest.Build(t, "finally", func(b *dag.Builder) {
		b.Output(b.Task("do", dag.Step{Task: "do", Input: dag.Input()}))
		b.Task("last", dag.Step{Task: "last", Input: dag.Input(), Finally: true, Options: once})
	})
	cleanUp := func(d *driver) {
		reject(d)
		d.finish("last1")
	}
	children := parent(t, dag.StepJobs, task(once), dag.Options{}, false)
	for _, c := range []struct {
		name  string
		graph *dag.Graph
		input string
		end   func(*driver)
		warns bool
	}{
		{"interrupted", task(once), `1`, interrupt, true},
		{"canceled", task(once), `1`, cancel, true},
		{"an item", items, `[1]`, interrupt, true},
		{"an item after a compensated step", saga, `[1]`, compensate, true},
		{"a finally step", finally, `1`, cleanUp, true},
		{"a later child", children, `[0,1]`, rejectThenInterrupt, true},
		{"rejected", task(once), `1`, reject, false},
		{"an ordinary task", task(dag.Options{}), `1`, cancel, false},
	} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", c.graph, c.input))
		c.end(d)
		if got := d.retryEffects().Questions.String(); (got != "") != c.warns {
			t.Errorf("%s: the warnings are %s", c.name, got)
		}
	}
}

func TestRepair_ReportsOnlyTheAtMostOnceTasksThatWereNotRuledOut(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "order", func(b *dag.Builder) {
		once := dag.Options{AtMostOnce: true}
		b.Task("mail", dag.Step{Task: "do", Input: dag.Const([]byte("0")), Options: once})
		b.Output(b.Task("ship", dag.Step{Task: "ship", Input: dag.Input(), Options: once}))
	}), `1`))
	d.do(fsmtest.Release(d.take("ship1")))
	v := d.M.View()
	defer v.Close()
	effects, err := v.RepairEffects(jobA, job.Repair{Input: []byte("2"), NoEffect: []string{"ship"}})
	got := effects.Questions.String()
	if err != nil || !strings.Contains(got, "step mail") || strings.Contains(got, "step ship") {
		t.Errorf("the warnings are %s, with the error %v", got, err)
	}
}

func TestRepair_RulesOutAnAtMostOnceTaskOnlyInItsOwnChildJob(t *testing.T) {
	child := fsmtest.Build(t, "child", func(b *dag.Builder) {
		b.Output(b.Task("ship", dag.Step{Task: "ship", Input: dag.Input(), Options: dag.Options{AtMostOnce: true}}))
		b.Task("note", dag.Step{Task: "note", Input: dag.Input(), After: []string{"ship"}})
	})
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "order", func(b *dag.Builder) {
		b.Output(b.Job("first", child, dag.Step{Input: dag.Input()}))
		b.Job("second", child, dag.Step{Input: dag.Const([]byte("0"))})
	}), `1`))
	first, second := d.take("ship1"), d.take("ship0")
	d.do(fsmtest.Release(first), fsmtest.Release(second))
	d.wait(hour)
	v := d.M.View()
	defer v.Close()
	effects, err := v.RepairEffects(jobA, job.Repair{Input: []byte("2"), NoEffect: []string{"first/ship"}})
	got := effects.Questions.String()
	names := func(id record.JobID) bool { return strings.Contains(got, id.String()) }
	if err != nil || names(first.Task.Job) || !names(second.Task.Job) {
		t.Errorf("want a question about job %s alone, got %q and the error %v", second.Task.Job, got, err)
	}
}

func TestFork_ReportsACompensatedStepWhoseResultIsGiven(t *testing.T) {
	for _, undo := range []*dag.Undo{nil, {Task: "undo"}} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", fsmtest.Build(t, "order", func(b *dag.Builder) {
			held := b.Task("hold", dag.Step{Task: "do", Input: dag.Input(), Undo: undo})
			b.Output(b.Task("pay", dag.Step{Task: "ship", Input: held}))
		}), `1`))
		d.finish("do1")
		d.fail("ship1")
		if undo != nil {
			d.finish("undo")
		}
		v := d.M.View()
		fork, err := v.Fork(jobA, "pay", nil, map[string][]byte{"hold": []byte("2")})
		if err != nil {
			t.Fatal(err)
		}
		questions, _ := v.AdmitFork(fork, nil, false)
		v.Close()
		if strings.Contains(questions.String(), "step hold") != (undo != nil) {
			t.Errorf("with the compensation %v, the questions are %q", undo, questions)
		}
	}
}
