package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

const (
	hour = 3_600_000
	day  = 24 * hour
)

// retain applies one retention policy to all ended jobs of the default queue.
func (d *driver) retain(r *fsmpb.Retention) {
	d.do(fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", Success: r, Failure: r, Canceled: r}))
}

func (d *driver) wantExists(want bool, ids ...record.JobID) {
	d.T.Helper()
	for _, id := range ids {
		if d.exists(id) != want {
			d.T.Fatalf("job %s exists: %v, want %v", id, !want, want)
		}
	}
}

func TestRetention_KeepsChildrenUntilTheirParentHasSucceeded(t *testing.T) {
	for name, r := range map[string]*fsmpb.Retention{"age": {AgeMs: 1000}, "count": {Count: 1}, "bytes": {Bytes: 1}} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.retain(r)
			middle := parent(t, dag.StepJobs, plainGraph(t), dag.Options{}, false)
			d.do(fsmtest.Submit("a", parent(t, dag.StepJob, middle, dag.Options{}, true), `[1,2]`))
			d.finish("do1", "do2")
			for range 3 {
				d.wait(10 * day)
				d.Reopen()
				d.wantExists(true, d.jobOf["do1"], d.jobOf["do2"])
			}
			d.finish("last0")
			d.wait(day)
			d.wantExists(false, d.jobOf["do1"], d.jobOf["do2"])
		})
	}
}

func TestRetention_ChecksTheOldChildrenOfARunningJobDaily(t *testing.T) {
	for _, c := range []struct {
		version    uint32
		isRunning  bool
		wantChecks int
	}{
		{version: meta.Version11, isRunning: true, wantChecks: 48},
		{version: meta.VersionRareRechecks, isRunning: true, wantChecks: 2},
		{version: meta.VersionRareRechecks, isRunning: false, wantChecks: 48},
	} {
		d := newDriver(t, c.version)
		d.do(fsmtest.SetQ(&fsmpb.SetQueue{
			Queue: "default", Success: &fsmpb.Retention{AgeMs: 1000}, Failure: &fsmpb.Retention{AgeMs: 100 * day},
		}))
		middle := parent(t, dag.StepJobs, plainGraph(t), dag.Options{}, false)
		d.do(fsmtest.Submit("a", parent(t, dag.StepJob, middle, dag.Options{}, true), `[1]`))
		d.finish("do1")
		if !c.isRunning {
			d.fail("last0")
		}
		d.wait(10 * day)
		checks := map[string]bool{} // each one rewrites the record
		for range 48 {
			checks[string(d.M.Stored().Get(record.KeyJob(d.jobOf["do1"])))] = true
			d.wait(hour)
		}
		if len(checks) != c.wantChecks {
			t.Errorf("%+v: got %d checks in two days", c, len(checks))
		}
	}
}

func TestRetention_FailedChildrenDoNotPushOutTheirParent(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.retain(&fsmpb.Retention{Count: 1})
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, plainGraph(t), dag.Options{Tolerate: 2}, false), `[1,2,3]`))
	d.fail("do1")
	d.fail("do2")
	d.fail("do3")
	child := d.jobOf["do3"]
	d.wait(day)
	d.wait(day)
	d.do(fsmtest.Retry(jobA))
	d.wantRunning("do3")
	if d.jobOf["do3"] != child {
		t.Errorf("the retry started job %s instead of resuming %s", d.jobOf["do3"], child)
	}
	d.retain(&fsmpb.Retention{}) // removing the limit also removes the exemptions
	d.wait(hour)
}

func TestRetention_AChildGoesAfterItsParentWasPurged(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.retain(&fsmpb.Retention{AgeMs: 1000})
	d.do(fsmtest.Submit("a", parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false), `1`))
	d.fail("do1")
	d.wait(1000)
	d.wantExists(false, jobA)
	d.wait(hour)
	d.wantExists(false, d.jobOf["do1"])
}

func TestRetention_AChildGoesAfterContinueAsNew(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "loop", func(b *dag.Builder) {
		b.Output(b.Task("last", dag.Step{Task: "last", Input: b.Job("child", plainGraph(t), dag.Step{Input: dag.Input()})}))
		b.Again(dag.Again{Input: dag.Const([]byte("2"))})
	}), `1`))
	d.finish("do1")
	d.wait(2 * day)
	d.wantExists(true, d.jobOf["do1"])
	d.finish("last1")
	d.wait(day)
	d.wantExists(false, d.jobOf["do1"])
}

func TestRetention_IsInheritedUnlessDetached(t *testing.T) {
	for _, detached := range []bool{false, true} {
		d := newDriver(t, meta.Version)
		submit := fsmtest.Submit("a", parent(t, dag.StepJob, plainGraph(t), dag.Options{Detached: detached}, false), `1`)
		submit.GetSubmitJob().RetainMs = 90 * day
		d.do(submit)
		d.finish("do1")
		d.wait(89 * day)
		d.wantExists(!detached, d.jobOf["do1"])
		d.wait(day)
		d.wantExists(false, jobA, d.jobOf["do1"])
	}
}

func TestRetention_KeepsAJobWhileItIsCompensated(t *testing.T) {
	d := newDriver(t, meta.Version)
	submit := fsmtest.Submit("a", sagaGraph(t), `1`)
	submit.GetSubmitJob().RetainMs = 1000
	d.do(submit)
	d.finish("do1")
	d.fail("ship1")
	d.wait(day)
	d.wantExists(true, jobA)
	d.finish("undo")
	d.wait(hour)
	d.wantExists(false, jobA, d.jobOf["undo"])
}

func TestPurge_OfAChildThatMayBeCompensatedIsRejected(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJob, sagaGraph(t), dag.Options{}, true), `1`))
	d.finish("do1", "ship1")
	child := d.jobOf["do1"]
	d.Refused(fsmtest.Purge(child), refusal.CodeConflict)
	d.finish("last0")
	d.do(fsmtest.Purge(child))
}

func TestPurge_DeletingANamespaceRemovesNeededChildren(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.retain(&fsmpb.Retention{Bytes: 1})
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, sagaGraph(t), dag.Options{}, true), `[1,2]`))
	d.finish("do1", "ship1", "do2")
	d.wait(hour)
	d.do(&fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: "default"}}})
	d.wait(1000)
	d.wantExists(false, jobA, d.jobOf["do1"], d.jobOf["do2"])
	if n := d.M.Names.Total; n != (dispatch.Usage{}) {
		t.Errorf("%+v are left", n)
	}
}

func TestRetention_AHandledFailureStaysHandledAfterItsParentIsDeleted(t *testing.T) {
	for _, handled := range []bool{true, false} {
		d := newDriver(t, meta.Version)
		middle := parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false)
		d.do(fsmtest.Submit("a", parent(t, dag.StepJob, middle, dag.Options{Settled: handled}, false), `1`))
		d.fail("do1")
		child := d.jobOf["do1"]
		for _, ancestor := range []record.JobID{jobA, d.Job(child).PartOf} {
			d.do(fsmtest.Purge(ancestor))
			if handled && d.Apply(fsmtest.Retry(child)).Answers[0].Refusal == nil {
				t.Fatalf("the child runs again once job %s is deleted", ancestor)
			}
		}
		if !handled {
			d.do(fsmtest.Retry(child))
			d.wantRunning("do1")
		}
	}
}
