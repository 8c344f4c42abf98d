package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// In these tests, unique keys and schedules wait for the compensation of a child job.

// settling lists the ways in which a job that is being compensated stops counting as running.
var settling = map[string]func(d *driver, id record.JobID){
	"compensated": func(d *driver, _ record.JobID) { d.finish("undo") },
	"stuck":       func(d *driver, _ record.JobID) { d.fail("undo") },
	"purged":      func(d *driver, id record.JobID) { d.take("undo"); d.do(fsmtest.Purge(id)) },
}

func keyedParent(t *testing.T, id, input string, u *fsmpb.Unique) *fsmpb.Command {
	u.Key = "k"
	return fsmtest.Unique(fsmtest.Submit(id, parent(t, dag.StepJob, sagaGraph(t), dag.Options{}, true), input), u)
}

func TestUnique_TheKeyIsHeldUntilTheJobIsSettled(t *testing.T) {
	for name, settle := range settling {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(keyedParent(t, "a", `1`, &fsmpb.Unique{Mode: fsmpb.Unique_UNIQUE}))
			d.finish("do1", "ship1")
			d.fail("last0")
			d.Existing(keyedParent(t, "b", `2`, &fsmpb.Unique{Mode: fsmpb.Unique_UNIQUE}), "a")
			d.Refused(keyedParent(t, "b", `2`, &fsmpb.Unique{Mode: fsmpb.Unique_UNIQUE, OnConflict: fsmpb.Unique_REJECT}), refusal.CodeExists)
			settle(d, jobA)
			d.do(keyedParent(t, "b", `2`, &fsmpb.Unique{Mode: fsmpb.Unique_UNIQUE}))
			d.wantRunning("do2")
		})
	}
}

func TestUnique_TheNextJobStartsWhenTheHolderIsSettled(t *testing.T) {
	for _, u := range []*fsmpb.Unique{
		{Mode: fsmpb.Unique_KEEP_LATEST},
		{Mode: fsmpb.Unique_UNIQUE, OnConflict: fsmpb.Unique_REPLACE},
		{Mode: fsmpb.Unique_UNIQUE, OnConflict: fsmpb.Unique_REPLACE, PeriodMs: day},
	} {
		for name, settle := range settling {
			t.Run(u.Mode.String()+"/"+name, func(t *testing.T) {
				d := newDriver(t, meta.Version)
				d.do(keyedParent(t, "a", `1`, u))
				d.finish("do1", "ship1")
				d.do(keyedParent(t, "b", `2`, u), fsmtest.Cancel(jobA))
				d.do(keyedParent(t, "c", `3`, u))
				d.wait(1000)
				d.wantRunning("undo")
				d.wantState(fsmtest.JobID("b"), record.JobCanceled)
				settle(d, jobA)
				d.wantRunning("do3")
			})
		}
	}
}

func TestUnique_TheEndOfThePeriodStartsTheNextJob(t *testing.T) {
	u := &fsmpb.Unique{Mode: fsmpb.Unique_UNIQUE, OnConflict: fsmpb.Unique_REPLACE, PeriodMs: hour}
	d := newDriver(t, meta.Version)
	d.do(keyedParent(t, "a", `1`, u))
	d.finish("do1", "ship1")
	d.do(keyedParent(t, "b", `2`, u))
	d.wait(1000)
	d.wantRunning("undo")
	d.wait(hour)
	d.wantRunning("do2 undo")
}

func TestSchedule_NoRunOverlapsACompensation(t *testing.T) {
	const period = 10_000
	for _, overlap := range []fsmpb.Overlap{fsmpb.Overlap_OVERLAP_SKIP, fsmpb.Overlap_OVERLAP_QUEUE_ONE, fsmpb.Overlap_OVERLAP_CANCEL_OLD} {
		for name, settle := range settling {
			t.Run(overlap.String()+"/"+name, func(t *testing.T) {
				d := newDriver(t, meta.Version)
				set := fsmtest.Every(t, "s", period, func(c *fsmpb.SetSchedule) {
					c.Graph, c.Input, c.Overlap = dag.Encode(parent(t, dag.StepJob, sagaGraph(t), dag.Options{}, true)), fsmtest.Inline(`1`), overlap
				})
				d.do(set)
				d.wait(period)
				d.finish("do1", "ship1")
				if overlap != fsmpb.Overlap_OVERLAP_CANCEL_OLD {
					d.fail("last0")
				}
				for range 3 {
					d.wait(period)
					d.wait(500)
					d.wantRunning("undo")
				}
				d.do(set) // as an application does on every deployment
				settle(d, d.jobOf["last0"])
				if overlap == fsmpb.Overlap_OVERLAP_SKIP {
					d.wantRunning("")
					d.wait(period)
				}
				d.wantRunning("do1")
			})
		}
	}
}

// Version 4 released the key and the schedule when the job ended. Settling must not do it again.
func TestSettling_AfterTheUpgradeReleasesNothingTwice(t *testing.T) {
	d := newDriver(t, meta.Version4)
	d.do(fsmtest.Every(t, "s", hour, func(c *fsmpb.SetSchedule) { c.Graph, c.Input = dag.Encode(sagaGraph(t)), fsmtest.Inline(`1`) }))
	d.wait(hour)
	d.finish("do1")
	d.fail("ship1")
	d.do(kernel.FinishUpgrade(meta.Version))
	d.finish("undo")
	if n := d.Schedule("s").Running; n != 0 {
		t.Errorf("the schedule has %d running jobs", n)
	}
}
