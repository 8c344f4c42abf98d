package featuretest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// wantRefused checks that a retry and its dry run are rejected alike, with a message that names a
// job.
func (d *driver) wantRefused(id record.JobID, code refusal.Code, names record.JobID) {
	d.T.Helper()
	v := d.M.View()
	_, _, err := v.RetryPlan(id)
	v.Close()
	r := d.Answer(fsmtest.Retry(id)).Refusal
	if r == nil || r.Code != code || !strings.Contains(r.Message, names.String()) {
		d.T.Fatalf("the retry is answered with %v, want %s about job %s", r, code, names)
	}
	if dry, ok := errors.AsType[*refusal.Refusal](err); !ok || *dry != *r {
		d.T.Fatalf("the dry run is answered with %v, and the retry with %v", err, r)
	}
}

func redrive(c *fsmpb.StartRedrive) *fsmpb.Command {
	id := fsmtest.JobID("redrive")
	c.Id, c.Namespace = id[:], "default"
	return &fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{StartRedrive: c}}
}

func (d *driver) wantRedrive(done, refused uint64) {
	d.T.Helper()
	v := d.M.View()
	defer v.Close()
	all, err := v.Redrives("default")
	if err != nil || all[0].State != deadletter.RedriveDone || all[0].Done != done || all[0].Refused != refused {
		d.T.Fatalf("redrives %+v, %v; want %d done and %d refused", all, err, done, refused)
	}
}

// nested wraps a workflow in two levels of parents.
func nested(t *testing.T, g *dag.Graph) *dag.Graph {
	return parent(t, dag.StepJob, parent(t, dag.StepJob, g, dag.Options{}, false), dag.Options{}, false)
}

func underKey(t *testing.T, id, input string, u *fsmpb.Unique) *fsmpb.Command {
	u.Key = "k"
	return fsmtest.Unique(fsmtest.Submit(id, nested(t, plainGraph(t)), input), u)
}

func TestRetry_AChildRunsUnderTheKeyOfItsTopLevelJob(t *testing.T) {
	for name, c := range map[string]struct {
		key     *fsmpb.Unique
		running string // after a submission while the retried child runs
	}{
		"existing":    {&fsmpb.Unique{}, "do1"},
		"keep-latest": {&fsmpb.Unique{Mode: fsmpb.Unique_KEEP_LATEST}, "do1"},
		"replace":     {&fsmpb.Unique{OnConflict: fsmpb.Unique_REPLACE}, "do3"},
		"until-start": {&fsmpb.Unique{Scope: fsmpb.Unique_UNTIL_START}, "do1 do3"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(underKey(t, "a", `1`, c.key))
			d.fail("do1")
			child := d.jobOf["do1"]
			if name != "until-start" {
				d.do(underKey(t, "b", `2`, c.key))
				d.wantRefused(child, refusal.CodeExists, jobA)
				d.finish("do2")
			}
			d.do(fsmtest.Retry(child))
			d.do(underKey(t, "c", `3`, c.key))
			d.wait(100)
			d.wantRunning(c.running)
			switch name {
			case "existing":
				d.finish("do1")
				d.do(underKey(t, "c", `3`, c.key))
				d.wantRunning("do3")
			case "keep-latest":
				d.wantRefused(jobA, refusal.CodeExists, fsmtest.JobID("c"))
				d.finish("do1")
				d.wantRunning("do3")
			}
		})
	}
}

func TestRetry_AChildKeepsItsTopLevelJobUntilThatIsPurged(t *testing.T) {
	key := &fsmpb.Unique{Mode: fsmpb.Unique_KEEP_LATEST}
	d := newDriver(t, meta.Version)
	first := underKey(t, "a", `1`, key)
	first.GetSubmitJob().RetainMs = 1000
	d.do(first)
	d.fail("do1")
	child := d.jobOf["do1"]
	d.do(fsmtest.Retry(child), underKey(t, "b", `2`, key))
	d.wait(hour)
	d.wantRunning("do1")
	d.do(fsmtest.Purge(jobA))
	d.wantRunning("do1 do2")
	d.fail("do1")
	d.wantRefused(child, refusal.CodeExists, fsmtest.JobID("b"))
}

func TestRetry_ACompensationRunsUnderTheKeyOfItsSaga(t *testing.T) {
	key := &fsmpb.Unique{Mode: fsmpb.Unique_UNIQUE, OnConflict: fsmpb.Unique_REPLACE}
	d := newDriver(t, meta.Version)
	d.do(keyedParent(t, "a", `1`, key))
	d.finish("do1", "ship1")
	d.fail("last0")
	d.fail("undo")
	stuck := d.Job(jobA).Undo.By
	d.do(keyedParent(t, "b", `2`, key))
	d.wantRefused(stuck, refusal.CodeExists, fsmtest.JobID("b"))
	d.fail("do2")
	d.do(fsmtest.Retry(stuck))
	d.do(keyedParent(t, "c", `3`, key))
	d.wantRunning("undo")
	d.finish("undo")
	d.wantRunning("do3")
}

func TestRetry_RespectsTheOverlapPolicy(t *testing.T) {
	for _, overlap := range []fsmpb.Overlap{fsmpb.Overlap_OVERLAP_SKIP, fsmpb.Overlap_OVERLAP_ALLOW} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Every(t, "s", hour, func(c *fsmpb.SetSchedule) {
			c.Graph, c.Overlap = dag.Encode(parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false)), overlap
		}))
		d.wait(hour)
		d.fail("do1")
		child := d.jobOf["do1"]
		first := d.Job(child).PartOf
		d.wait(hour)
		if overlap == fsmpb.Overlap_OVERLAP_ALLOW {
			d.do(fsmtest.Retry(first))
			continue
		}
		second := d.Job(d.jobOf["do1"]).PartOf
		d.wantRefused(first, refusal.CodeConflict, second)
		d.wantRefused(child, refusal.CodeConflict, first)
		d.do(fsmtest.Purge(first))
		d.wantRefused(child, refusal.CodeConflict, second)
		d.finish("do1")
		d.do(fsmtest.Retry(child))
		d.wait(hour)
		if s := d.Schedule("s"); s.Fired != 2 || s.Skipped != 1 {
			t.Errorf("%d runs fired and %d were skipped, want the third to be skipped for the retried child", s.Fired, s.Skipped)
		}
	}
}

func TestRedrive_RunsTheJobsOfAScheduleOneAtATimeAndLast(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Every(t, "s", hour, func(c *fsmpb.SetSchedule) { c.Graph = dag.Encode(plainGraph(t)) }))
	var failed []record.JobID
	for range 3 {
		d.wait(hour)
		d.fail("do1")
		failed = append(failed, d.jobOf["do1"])
	}
	d.do(fsmtest.Submit("a", plainGraph(t), `2`))
	d.fail("do2")
	d.wait(hour)
	current := d.jobOf["do1"]
	d.do(redrive(&fsmpb.StartRedrive{}))
	for _, want := range append([]record.JobID{current}, failed...) {
		d.wait(1000)
		d.wait(1000)
		d.wantRunning("do1 do2")
		if s := d.Schedule("s"); d.jobOf["do1"] != want || s.Running != 1 {
			t.Fatalf("job %s runs, one of %d; want only %s", d.jobOf["do1"], s.Running, want)
		}
		d.finish("do1")
	}
	d.wantRedrive(4, 0)
}

func TestSchedule_WaitsForTheHandlerOfACanceledCompensation(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Every(t, "s", hour, func(c *fsmpb.SetSchedule) {
		c.Graph, c.Overlap = dag.Encode(sagaGraph(t)), fsmpb.Overlap_OVERLAP_QUEUE_ONE
	}))
	d.wait(hour)
	d.finish("do1")
	d.fail("ship1")
	d.wait(hour)
	handler := d.take("undo")
	d.do(fsmtest.Cancel(handler.Task.Job))
	d.wait(1000)
	d.wantRunning("")
	d.do(fsmtest.Release(handler))
	d.wait(1000)
	d.wantRunning("do1")
}

func TestRetry_RevivesNoPartOfASagaThatWasRolledBack(t *testing.T) {
	beside := func(other func(b *dag.Builder)) *dag.Graph {
		return fsmtest.Build(t, "both", func(b *dag.Builder) {
			other(b)
			b.Output(b.Job("child", plainGraph(t), dag.Step{Input: dag.Const([]byte("2"))}))
		})
	}
	for name, c := range map[string]struct {
		graph         *dag.Graph
		input, finish string
		rolledBack    bool
	}{
		"only child": {graph: sagaGraph(t), input: `2`},
		"item":       {graph: parent(t, dag.StepJobs, sagaGraph(t), dag.Options{}, false), input: `[1,2]`, finish: "do1 ship1", rolledBack: true},
		"canceled sibling": {input: `1`, finish: "do1", rolledBack: true,
			graph: beside(func(b *dag.Builder) { b.Job("sibling", sagaGraph(t), dag.Step{Input: dag.Input()}) })},
		"parallel step": {input: `1`, finish: "do1", rolledBack: true,
			graph: beside(func(b *dag.Builder) {
				b.Task("do", dag.Step{Task: "do", Input: dag.Input(), Undo: &dag.Undo{Task: "undo"}})
			})},
		"step that never ran": {input: `1`, graph: beside(func(b *dag.Builder) {
			b.Task("do", dag.Step{Task: "do", Input: dag.Input(), After: []string{"child"}, Undo: &dag.Undo{Task: "undo"}})
		})},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", nested(t, c.graph), c.input))
			d.finish(strings.Fields(c.finish)...)
			d.fail("do2")
			for range 4 {
				if d.wait(300); d.names() == "undo" {
					d.finish("undo")
				}
			}
			if !c.rolledBack {
				d.do(fsmtest.Retry(d.jobOf["do2"]))
				return
			}
			d.wantRefused(d.jobOf["do2"], refusal.CodeConflict, jobA)
			d.do(fsmtest.Retry(jobA))
			if _, ok := d.running["do2"]; !ok {
				t.Errorf("after the retry of the top-level job, these run: %s", d.names())
			}
		})
	}
}

func TestRedrive_RetriesEachTopLevelJobOnce(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, plainGraph(t), dag.Options{}, false), `[1,2,3]`),
		fsmtest.Submit("tolerant", parent(t, dag.StepJobs, plainGraph(t), dag.Options{Tolerate: 1}, false), `[4]`),
		fsmtest.Submit("alone", plainGraph(t), `5`))
	d.do(fsmtest.Pause(jobA, "")) // so that all of its children fail before it does
	for _, task := range []string{"do1", "do2", "do3", "do4", "do5"} {
		d.fail(task)
	}
	d.do(fsmtest.Resume(jobA))
	// The retried job is canceled before it has resumed its children, so they are still dead.
	d.entry(redrive(&fsmpb.StartRedrive{Filter: &fsmpb.DeadFilter{Workflow: "plain"}, TopLevel: true, Jobs: 2, PeriodMs: 100}))
	d.Now++
	if a := d.Answer(fsmtest.Pause(jobA, "")); a.Refusal != nil {
		t.Fatalf("the top-level job was not retried: %v", a.Refusal)
	}
	d.do(fsmtest.Cancel(jobA))
	for range 3 {
		d.wait(100)
	}
	d.wantRunning("do5")
	d.wantState(jobA, record.JobCanceled)
	d.wantRedrive(2, 0) // the failure of do4 was tolerated, so it is no dead letter
}

func TestExplain_NamesTheWorkerThatACompensationWaitsFor(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJob, sagaGraph(t), dag.Options{}, false), `1`))
	handler := d.take("do1")
	d.do(fsmtest.Cancel(jobA))
	d.wait(hour)
	v := d.M.View()
	defer v.Close()
	for _, id := range []record.JobID{jobA, d.Job(jobA).Undo.By, d.Job(handler.Task.Job).Undo.By} {
		e, err := v.Explain(id, "", nil)
		want := "step do of job " + handler.Task.Job.String() + " to stop on worker w"
		if err != nil || !slices.ContainsFunc(e.Reasons, func(r view.Reason) bool { return strings.Contains(r.Text, want) }) ||
			e.Reasons[0].Why == view.WhyBlocked {
			t.Errorf("job %s is explained as %+v, %v", id, e.Reasons, err)
		}
	}
}
