package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// wantHeld checks the number of jobs so far, and that the parent explains why there are no more.
func (d *driver) wantHeld(jobs uint64) {
	d.T.Helper()
	v := d.M.View()
	defer v.Close()
	e, err := v.Explain(jobA, "", nil)
	if got := v.Counters().JobsSubmitted; got != jobs || err != nil || e.Reasons[0].Why != view.WhyDiskFull {
		d.T.Fatalf("%d jobs, want %d; explanation: %+v, %v", got, jobs, e.Reasons, err)
	}
}

func TestDiskPause_AChildStartsAfterwards(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.DiskPause(true), fsmtest.Submit("a", parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false), "1"))
	d.Reopen()
	d.wait(3_600_000)
	d.wantHeld(1)
	d.do(fsmtest.DiskPause(false))
	d.finish("do1")
	d.wantResult("1")
	d.CheckColdReplica()
}

func TestDiskPause_RunningChildrenFinishAndTheOthersWait(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJobs, plainGraph(t), dag.Options{MaxParallel: 2}, false), "[1,2,3]"))
	d.do(fsmtest.DiskPause(true))
	d.finish("do1", "do2")
	d.wantHeld(3)
	d.do(fsmtest.DiskPause(false))
	d.finish("do3")
	d.wantResult("[1,2,3]")
	d.CheckColdReplica()
}

func TestDiskPause_ACanceledParentStartsNoChildUntilItIsRetried(t *testing.T) {
	for kind, input := range map[dag.StepKind]string{dag.StepJob: "1", dag.StepJobs: "[1]"} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.DiskPause(true), fsmtest.Submit("a", parent(t, kind, plainGraph(t), dag.Options{}, false), input))
		d.do(fsmtest.Cancel(jobA))
		d.do(fsmtest.DiskPause(false))
		d.wantRunning("")
		d.wantState(jobA, record.JobCanceled)
		d.do(fsmtest.Retry(jobA))
		d.finish("do1")
		d.wantResult(input)
	}
}
