package featuretest

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	restoreHour = 3_600_000
	restoreWeek = 7 * 24 * restoreHour
)

// newRestoreDriver is newDriver without the replay, since no log contains the start of the pause.
func newRestoreDriver(t *testing.T, version uint32) *driver {
	d := &driver{fsmtest.NewHarness(t), map[string]txn.Grant{}, map[string]record.JobID{}}
	d.Apply(fsm.FinishUpgrade(version), fsmtest.OpenWorker("w", 100, "do"))
	return d
}

// restore pauses the state as a restore does, two weeks after the backup.
func (d *driver) restore() {
	d.T.Helper()
	if err := d.M.PauseRestored(); err != nil {
		d.T.Fatal(err)
	}
	d.Reopen()
	d.Now += 2 * restoreWeek
}

func TestRestorePause_NothingHappensUntilItIsResumed(t *testing.T) {
	for _, version := range []uint32{meta.Version1, meta.Version11, meta.Version} {
		d := newRestoreDriver(t, version)
		late := fsmtest.WithOptions(fsmtest.Submit("late", plainGraph(t), "2"), &fsmpb.JobOptions{TimeoutMs: restoreHour})
		d.do(fsmtest.PauseQ("default"), fsmtest.Submit("a", plainGraph(t), "1"), late)
		d.restore()
		d.do(fsmtest.ResumeQ("default"))
		d.wantRunning("")
		if s := d.M.State; s.TimersFired != 0 || s.Version != version || d.Last.NextDueMS != 0 || d.Last.More {
			t.Fatalf("version %d: the paused state is %+v, and its last result %+v", version, s, d.Last)
		}
		v := d.M.View()
		overdue, err := v.Overdue(d.Wall())
		v.Close()
		if err != nil || overdue.Timeouts != 1 || overdue.First[0].Job != fsmtest.JobID("late") {
			t.Errorf("version %d: got %+v and %v, want the timeout of the late job", version, overdue, err)
		}
		d.do(fsm.ResumeCluster())
		d.wantRunning("do1")
		d.wantState(fsmtest.JobID("late"), record.JobFailure)
	}
}

func TestRestorePause_ListsARunningTaskThatWouldFailItsJob(t *testing.T) {
	d := newRestoreDriver(t, meta.Version)
	for name, options := range map[string]dag.Options{
		"once":    {AtMostOnce: true},
		"last":    {TimeoutMS: 1000, Retry: dag.Retry{MaxAttempts: 1}},
		"retried": {TimeoutMS: 1000},
	} {
		d.do(fsmtest.Submit(name, fsmtest.Build(t, name, func(b *dag.Builder) {
			b.Output(b.Task("do", dag.Step{Task: "do", Input: dag.Input(), Options: options}))
		}), `"`+name+`"`))
	}
	d.restore()
	wantListed := func(want ...string) {
		t.Helper()
		v := d.M.View()
		defer v.Close()
		overdue, err := v.Overdue(d.Wall())
		var got []string
		for _, timeout := range overdue.First {
			got = append(got, timeout.Kind)
		}
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
	wantListed("running at-most-once task", "timeout of a last attempt")
	d.do(fsmtest.Cancel(fsmtest.JobID("once")))
	wantListed("timeout of a last attempt")
}

func TestRestorePause_RetentionWaitsADayForWhatHadEnded(t *testing.T) {
	d := newRestoreDriver(t, meta.Version)
	run := func(name string) record.JobID {
		submit := fsmtest.Submit(name, plainGraph(t), "1")
		submit.GetSubmitJob().RetainMs = restoreHour
		d.do(submit)
		d.finish("do1")
		return fsmtest.JobID(name)
	}
	old := []record.JobID{run("a"), run("b"), run("c")}
	batch := fsmtest.JobID("batch")
	d.do(fsmtest.CreateBatchCmd(&fsmpb.CreateBatch{Batch: batch[:], Namespace: "default"}), fsmtest.CloseBatchCmd("batch"))
	wantKept := func(when string, want bool) {
		t.Helper()
		for _, id := range old {
			if got := d.exists(id); got != want {
				t.Fatalf("%s: job %s exists: got %t, want %t", when, id, got, want)
			}
		}
		if got := d.Count(record.TagBatch) > 0; got != want {
			t.Fatalf("%s: the batch exists: got %t, want %t", when, got, want)
		}
	}
	d.restore()
	d.do(fsmtest.SetQ(&fsmpb.SetQueue{Namespace: "default", Queue: "default", Success: &fsmpb.Retention{Count: 1}}))
	d.entry(fsm.ResumeCluster())
	d.entry() // a new leader's first entry has the time of the one before
	d.wait(restoreWeek)
	wantKept("when a node starts a week after it was resumed", true)

	fresh := run("fresh")
	d.wait(23 * restoreHour)
	d.do(fsm.ResumeCluster()) // extends nothing
	wantKept("after 23 hours", true)
	if d.exists(fresh) {
		t.Error("a job that ended after the pause has outlived its retention")
	}
	d.wait(2 * restoreHour)
	wantKept("after 25 hours", false)
	if format := d.M.State.Encode()[0]; format != record.RecordVersionState {
		t.Errorf("the state's record has version %d, want the one that earlier releases read", format)
	}
}

func TestRestorePause_AFullDiskEndsTheWaitOfRetention(t *testing.T) {
	d := newRestoreDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", plainGraph(t), "1"))
	d.finish("do1")
	d.restore()
	d.do(fsm.ResumeCluster())
	d.do(fsmtest.DiskPause(true))
	d.wait(restoreHour)
	if d.exists(jobA) {
		t.Error("the job is still kept")
	}
}

func TestRestorePause_NoTaskRunsWhileItsCancellationWaitsBehindOtherTimers(t *testing.T) {
	d := newRestoreDriver(t, meta.Version)
	d.M.Opts.CheckInvariants = false // too slow for so many jobs
	items := "[1" + string(bytes.Repeat([]byte(",1"), 299)) + "]"
	family := parent(t, dag.StepJobs, plainGraph(t), dag.Options{MaxParallel: 300}, false)
	d.do(fsmtest.PauseQ("default"), fsmtest.Submit("a", family, items))
	for n := range 2 * txn.MaxTimersPerEntry {
		submit := fsmtest.Submit(fmt.Sprint(n), plainGraph(t), "2")
		d.entry(fsmtest.WithOptions(submit, &fsmpb.JobOptions{TimeoutMs: restoreHour}))
	}
	d.restore()
	d.M.Opts.CheckInvariants = false
	d.do(fsmtest.Cancel(jobA), fsmtest.ResumeQ("default"))
	d.do(fsm.ResumeCluster())
	d.do()
	if s := d.M.State; s.Grants != 0 || s.Restore.Phase != meta.RestoreHolding {
		t.Errorf("got %d attempts in phase %d, want none when it has caught up", s.Grants, s.Restore.Phase)
	}
}
