package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func broke(task string) string { return `{"error":{"type":"test","message":"` + task + ` broke"}}` }

func TestSettled_ReturnsTheValueOrTheInnermostError(t *testing.T) {
	nested := parent(t, dag.StepJobs, parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false), dag.Options{}, false)
	g := parent(t, dag.StepJob, nested, dag.Options{Settled: true}, false)

	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", g, `[1,2]`))
	d.finish("do1", "do2")
	d.wantResult(`{"value":[1,2]}`)

	d = newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", g, `[1,2]`))
	d.fail("do2")
	d.wantResult(broke("do2"))
}

func TestSettled_JobsReturnsOneOutcomeForEachItem(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, plainGraph(t), dag.Options{Settled: true}, false), `[1,2,3]`))
	d.fail("do2")
	d.do(fsmtest.Cancel(d.jobOf["do3"]))
	d.finish("do1")
	d.wantResult(fmt.Sprintf(`[{"value":1},%s,{"error":{"type":"fanfold.JobCanceled","message":"job %s was canceled: test"}}]`, broke("do2"), d.jobOf["do3"]))
}

func TestSettled_WaitsForTheChildsCompensation(t *testing.T) {
	for kind, format := range map[dag.StepKind]string{dag.StepJob: `%s`, dag.StepJobs: `[%s]`} {
		for name, end := range map[string]func(*driver){
			"compensated": func(d *driver) { d.finish("undo") },
			"stuck":       func(d *driver) { d.fail("undo") },
			"purged":      func(d *driver) { d.do(fsmtest.Purge(d.jobOf["do1"])) },
		} {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				d := newDriver(t, meta.Version)
				d.do(fsmtest.Submit("a", parent(t, kind, sagaGraph(t), dag.Options{Settled: true}, true), fmt.Sprintf(format, "1")))
				d.finish("do1")
				d.fail("ship1")
				d.wait(1000)
				d.Reopen()
				d.wantRunning("undo")
				end(d)
				d.finish("last0")
				d.wantResult(fmt.Sprintf(format, broke("ship1")))
			})
		}
	}
}

func TestTolerate_OneMoreFailsTheJob_AndTheToleratedStayDead(t *testing.T) {
	for _, o := range []dag.Options{{Tolerate: 1}, {TolerateMilli: 250}} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, plainGraph(t), o, false), `[1,2,3,4]`))
		d.fail("do4")
		d.wantState(jobA, record.JobRunning)
		d.Refused(fsmtest.Retry(d.jobOf["do4"]), refusal.CodeConflict)
		d.fail("do1")
		d.wantState(jobA, record.JobFailure)
		if text := d.Job(jobA).Error.Err.Message; !strings.HasSuffix(text, "do1 broke") {
			t.Errorf("the parent's error lacks the child's: %s", text)
		}
		d.do(fsmtest.Retry(jobA))
		d.wantRunning("do1 do2 do3")
		d.fail("do2") // the tolerance is still used up
		d.wantState(jobA, record.JobFailure)
		d.do(fsmtest.Retry(jobA))
		d.finish("do1", "do2", "do3")
		d.wantResult(`[1,2,3]`)
	}
}

func TestTolerate_AChildStaysDeadWhenItsSiblingsAreCompensatedAndRunAgain(t *testing.T) {
	for want, o := range map[string]dag.Options{`[2]`: {Tolerate: 1}, `[` + broke("do1") + `,{"value":2}]`: {Settled: true}} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, sagaGraph(t), o, true), `[1,2]`))
		d.fail("do1")
		d.finish("do2", "ship2")
		d.fail("last0")
		d.wait(1000)
		d.finish("undo")
		d.do(fsmtest.Retry(jobA))
		d.wantRunning("do2")
		d.finish("do2", "ship2", "last0")
		d.wantResult(want)
	}
}
