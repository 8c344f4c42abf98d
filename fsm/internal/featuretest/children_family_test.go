package featuretest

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
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func TestChild_IgnoresAJobThatReusesItsParentsID(t *testing.T) {
	for _, version := range []uint32{meta.Version4, meta.Version} {
		d := newDriver(t, version)
		d.do(fsmtest.Submit("a", fsmtest.Build(t, "parent", func(b *dag.Builder) {
			first := b.Task("first", dag.Step{Task: "ship", Input: dag.Input()})
			b.Output(b.Job("child", plainGraph(t), dag.Step{Input: first}))
		}), `1`))
		d.finish("ship1")
		d.fail("do1")
		d.do(fsmtest.Purge(jobA), fsmtest.Submit("a", plainGraph(t), `2`), fsmtest.Retry(d.jobOf["do1"]))
		d.finish("do1")
		d.wantState(jobA, record.JobRunning)
		d.finish("do2")
		d.wantResult(`2`)
	}
}

func TestParent_IgnoresAJobThatReusesItsChildsID(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false), `1`))
	d.fail("do1")
	id, stranger := d.jobOf["do1"], fsmtest.Submit("b", plainGraph(t), `2`)
	stranger.GetSubmitJob().Job = id[:]
	d.do(fsmtest.Purge(id), stranger)
	d.finish("do2")
	d.do(fsmtest.Retry(jobA))
	d.finish("do1")
	d.wantResult(`1`)
}

func TestParent_ResubmittedInTheSameMillisecondGetsANewChild(t *testing.T) {
	d := newDriver(t, meta.Version)
	submit := fsmtest.Submit("a", parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false), `1`)
	d.do(submit, fsmtest.Cancel(jobA), fsmtest.Purge(jobA), submit)
	d.finish("do1")
	d.wantResult(`1`)
}

// A detached child may end between the parent's retry and the timer that counts the children.
func TestJobs_AChildThatEndsDuringARetryIsCountedOnce(t *testing.T) {
	for _, version := range []uint32{meta.Version4, meta.Version} {
		d := newDriver(t, version)
		d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, plainGraph(t), dag.Options{Detached: true, MaxParallel: 2}, false), `[1,2,3]`))
		d.do(fsmtest.Cancel(jobA), fsmtest.Retry(jobA), fsmtest.Complete(d.take("do1"), `1`))
		if version == meta.Version4 {
			d.wantRunning("do2") // the count has underflowed, and nothing starts
			d.do(kernel.FinishUpgrade(meta.Version))
		}
		d.wantRunning("do2 do3")
		d.finish("do3", "do2")
		d.wantResult(`[1,2,3]`)
	}
}

func TestJobs_CancelAfterRetryReachesTheChildrenOfBefore(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, plainGraph(t), dag.Options{}, false), `[1,2]`))
	d.do(fsmtest.Cancel(jobA), fsmtest.Retry(jobA), fsmtest.Cancel(jobA))
	d.wantRunning("")
}

func TestJobs_ThatLostARaceAreCanceledBeforeContinueAsNew(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "loop", func(b *dag.Builder) {
		first := []dag.Condition{{Of: dag.Input(), Is: []dag.Raw{dag.Raw("1")}}}
		slow := b.Jobs("slow", plainGraph(t), dag.Step{Input: dag.Const([]byte("[7]")), When: first})
		fast := b.Task("fast", dag.Step{Task: "ship", Input: dag.Input()})
		b.Output(b.Some("race", []dag.Expr{slow, fast}, dag.Options{}))
		b.Again(dag.Again{Input: dag.Const([]byte("2")), When: first})
	}), `1`))
	d.wantRunning("do7 ship1")
	d.finish("ship1")
	d.wait(200)
	d.wantRunning("ship2")
}

func TestJobs_NoChildStartsATaskAfterTheCancel(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, sagaGraph(t), dag.Options{}, false), `[1]`))
	for _, g := range d.Apply(fsmtest.Complete(d.take("do1"), `1`), fsmtest.Cancel(jobA)).Grants {
		if g.Kind != "undo" {
			t.Errorf("task %s was dispatched", g.Kind)
		}
	}
}

func TestPause_AStepThatLostARaceMeanwhileDoesNotStart(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "race", func(b *dag.Builder) {
		fast := b.Task("fast", dag.Step{Task: "ship", Input: dag.Input()})
		slow := b.Job("slow", plainGraph(t), dag.Step{Input: dag.Input(), After: []string{"fast"}})
		b.Output(b.Some("race", []dag.Expr{fast, slow}, dag.Options{}))
	}), `1`))
	d.do(fsmtest.Pause(jobA, ""))
	d.finish("ship1")
	d.do(fsmtest.Resume(jobA))
	d.wantRunning("")
	d.wantState(jobA, record.JobSuccess)
}

func TestPause_AJobNeitherStartsChildrenNorFinishesWithThem(t *testing.T) {
	for _, c := range []struct {
		kind         dag.StepKind
		input        string
		fails        bool
		after        record.JobState
		runningAfter string
	}{
		{dag.StepJob, `1`, false, record.JobSuccess, ""},
		{dag.StepJob, `1`, true, record.JobFailure, ""},
		{dag.StepJobs, `[1]`, false, record.JobSuccess, ""},
		{dag.StepJobs, `[1,2]`, false, record.JobRunning, "do2"},
		{dag.StepJobs, `[1,2]`, true, record.JobFailure, ""},
	} {
		t.Run(fmt.Sprint(c.kind, c.input, c.fails), func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", parent(t, c.kind, plainGraph(t), dag.Options{MaxParallel: 1}, false), c.input))
			d.do(fsmtest.Pause(jobA, ""))
			if c.fails {
				d.fail("do1")
			} else {
				d.finish("do1")
			}
			d.wait(30 * day) // longer than the child's retention
			d.Reopen()
			d.wantRunning("")
			d.wantState(jobA, record.JobPaused)
			d.do(fsmtest.Resume(jobA))
			d.wantRunning(c.runningAfter)
			d.wantState(jobA, c.after)
		})
	}
}

func TestPause_AChildThatWasRetriedMeanwhileCounts(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, plainGraph(t), dag.Options{}, false), `[1]`))
	d.do(fsmtest.Pause(jobA, ""))
	d.fail("do1")
	d.do(fsmtest.Retry(d.jobOf["do1"]))
	d.finish("do1")
	d.do(fsmtest.Resume(jobA))
	d.wantResult(`[1]`)
}

func TestChild_HasTheTimeoutOfItsStep(t *testing.T) {
	for kind, input := range map[dag.StepKind]string{dag.StepJob: `1`, dag.StepJobs: `[1]`} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", parent(t, kind, plainGraph(t), dag.Options{JobTimeoutMS: 1000}, false), input))
		d.wait(900)
		d.wantState(jobA, record.JobRunning)
		d.wait(100)
		d.wantState(d.jobOf["do1"], record.JobFailure)
		d.wantState(jobA, record.JobFailure)
	}
}

func TestBind_ReachesChildrenAtAnyDepth(t *testing.T) {
	cost := txn.EntryBudget
	t.Cleanup(func() { txn.EntryBudget = cost })
	txn.EntryBudget = 60 // so that binding takes several entries
	d := newDriver(t, meta.Version)
	inner := parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false)
	submit := fsmtest.Submit("a", parent(t, dag.StepJobs, inner, dag.Options{}, false), `[1,2,3,4,5,6]`)
	d.do(fsmtest.With(submit, &fsmpb.JobOptions{Version: "old"}))
	d.wantRunning("")
	d.do(fsmtest.Bind(jobA, ""))
	d.wantRunning("do1 do2 do3 do4 do5 do6")
}

func TestBind_ReachesCompensation(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJob, sagaGraph(t), dag.Options{}, true), `1`))
	d.finish("do1", "ship1")
	d.do(fsmtest.Bind(jobA, "gone")) // the child has ended, but is pinned too
	d.fail("last0")
	d.wait(1000)
	d.wantRunning("")

	v := d.M.View()
	ids, _, err := v.BoundTo("default", "parent", "gone", record.JobID{}, 10, func() bool { return false })
	v.Close()
	if err != nil || len(ids) != 1 || ids[0] != jobA {
		t.Fatalf("a roll of the workflow finds %v, %v", ids, err)
	}
	d.do(fsmtest.Bind(jobA, ""))
	d.finish("undo")
	d.do(fsmtest.Bind(jobA, "new")) // allowed on an ended job, for a later retry
}

func TestJobs_ARetryReopensCompensatedChildren(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, sagaGraph(t), dag.Options{}, false), `[1,2]`))
	d.finish("do1", "ship1")
	d.fail("do2")
	d.wait(1000)
	d.finish("undo")
	d.do(fsmtest.Retry(jobA))
	d.wantRunning("do1 do2")
	d.do(fsmtest.Complete(d.take("do1"), `9`))
	d.finish("ship9", "do2", "ship2")
	d.wantResult(`[9,2]`)
}

func TestChild_OfAStaleStepIsReplaced(t *testing.T) {
	for kind, format := range map[dag.StepKind]string{dag.StepJob: `%d`, dag.StepJobs: `[%d]`} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", fsmtest.Build(t, "parent", func(b *dag.Builder) {
			made := b.Task("make", dag.Step{Task: "ship", Input: dag.Input(), Undo: &dag.Undo{Task: "undo"}})
			add := map[dag.StepKind]func(string, *dag.Graph, dag.Step) dag.Expr{dag.StepJob: b.Job, dag.StepJobs: b.Jobs}[kind]
			b.Output(add("child", plainGraph(t), dag.Step{Input: made}))
		}), `0`))
		d.do(fsmtest.Complete(d.take("ship0"), fmt.Sprintf(format, 1)))
		d.fail("do1")
		d.wait(1000)
		d.finish("undo")
		d.do(fsmtest.Retry(jobA))
		d.do(fsmtest.Complete(d.take("ship0"), fmt.Sprintf(format, 2)))
		d.wait(8 * day)
		if d.exists(d.jobOf["do1"]) {
			t.Errorf("%s: the replaced child outlives its retention", kind)
		}
		d.finish("do2")
		d.wantResult(fmt.Sprintf(format, 2))
	}
}

func TestChildOptions_NeedVersion5(t *testing.T) {
	d := newDriver(t, meta.Version4)
	settled := parent(t, dag.StepJob, plainGraph(t), dag.Options{Settled: true}, false)
	for _, g := range []*dag.Graph{
		settled,
		parent(t, dag.StepJob, settled, dag.Options{}, false),
		parent(t, dag.StepJobs, plainGraph(t), dag.Options{Tolerate: 1}, false),
		parent(t, dag.StepJob, plainGraph(t), dag.Options{JobTimeoutMS: 1}, false),
	} {
		if r := d.Answer(fsmtest.Submit("a", g, `[]`)).Refusal; r == nil || !strings.Contains(r.Message, "version 5") {
			t.Errorf("%s: %v", dag.Encode(g), r)
		}
	}
}

// The expected texts are those of release 0.2.
func TestExpand_BelowVersion5RejectsANewPlanInTheOldWords(t *testing.T) {
	const unknown = `dag: the encoded graph: json: unknown field "job_timeout_ms"`
	timed := parent(t, dag.StepJob, plainGraph(t), dag.Options{JobTimeoutMS: 1}, false)
	for want, plan := range map[string]*dag.Graph{
		unknown: timed,
		`dag: step "child": is a job whose graph is wrong: ` + unknown: parent(t, dag.StepJob, timed, dag.Options{}, false),
		`dag: step "child": tolerate is for a map, and settled for a map or a task: leave them out`: parent(t, dag.StepJob,
			plainGraph(t), dag.Options{Settled: true}, false),
	} {
		d := newDriver(t, meta.Version4)
		d.do(fsmtest.Submit("a", fsmtest.Build(t, "planning", func(b *dag.Builder) {
			b.Output(b.Expand("steps", dag.Step{Input: dag.Input()}))
		}), fmt.Sprintf(`{"graph":%s,"input":1}`, dag.Encode(plan))))
		if got := d.Job(jobA).Error.Err.Message; got != "fsm: the graph cannot be used: "+want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
