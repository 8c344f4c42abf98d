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
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// failSaga runs job a until its compensation runs, and returns the compensation job.
func (d *driver) failSaga(t *testing.T) record.JobID {
	d.do(fsmtest.Submit("a", sagaGraph(t), `1`))
	d.finish("do1")
	d.fail("ship1")
	return d.jobOf["undo"]
}

// wantStuck checks the gauge and the source of the list of problems.
func (d *driver) wantStuck(want int) {
	d.T.Helper()
	v := d.M.View()
	defer v.Close()
	if n, err := v.NotUndone(); err != nil || int(n) != want {
		d.T.Fatalf("the gauge is %d, want %d: %v", n, want, err)
	}
	if failed, missing, err := v.FailedCompensations("default"); err != nil || len(failed)+len(missing) != want {
		d.T.Fatalf("stuck: %v and %v, want %d: %v", failed, missing, want, err)
	}
}

// expire lets every retention pass, and then the checks of the jobs that others had needed.
func (d *driver) expire() {
	d.wait(30 * day)
	d.wait(hour)
}

func TestRetention_KeepsAStuckCompensationUntilAnOperatorActs(t *testing.T) {
	for name, c := range map[string]struct {
		retention     *fsmpb.Retention
		cancel, purge bool
	}{
		"failed, retried":   {retention: &fsmpb.Retention{}},
		"failed, purged":    {retention: &fsmpb.Retention{Bytes: 1}, purge: true},
		"canceled, retried": {retention: &fsmpb.Retention{Count: 1}, cancel: true},
		"canceled, purged":  {retention: &fsmpb.Retention{AgeMs: 1}, cancel: true, purge: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.retain(c.retention)
			by := d.failSaga(t)
			if c.cancel {
				d.do(fsmtest.Cancel(by))
			} else {
				d.fail("undo")
			}
			d.expire()
			d.wantExists(true, jobA, by)
			d.wantStuck(1)
			if c.purge {
				d.do(fsmtest.Purge(by))
			} else {
				d.do(fsmtest.Retry(by))
				d.finish("undo")
			}
			d.wantStuck(0)
			d.expire()
			d.wantExists(false, jobA, by)
		})
	}
}

func TestRetention_OfAStuckCompensationStartsWithTheUpgrade(t *testing.T) {
	for _, upgrade := range []bool{false, true} {
		d := newDriver(t, meta.VersionKeepUnsettled-1)
		by := d.failSaga(t)
		d.do(fsmtest.Cancel(by))
		if upgrade {
			var earlier []*fsmpb.Command // more than a page of the scan
			for n := range 60 {
				c := fsmtest.Submit("b", plainGraph(t), `2`)
				id := record.JobID{15: byte(n + 1)}
				c.GetSubmitJob().Job = id[:]
				earlier = append(earlier, c, fsmtest.Cancel(id))
			}
			d.entry(earlier...)
			d.do(kernel.FinishUpgrade(meta.Version))
			d.wantStuck(1)
		}
		d.expire()
		d.wantExists(upgrade, jobA, by)
	}
}

func TestRetention_KeepsTheChildrenOfADeletedSagaForItsCompensation(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "order", func(b *dag.Builder) {
		b.Job("child", sagaGraph(t), dag.Step{Input: dag.Input()})
		b.Output(b.Task("last", dag.Step{
			Task: "last", Input: dag.Input(), After: []string{"child"}, Undo: &dag.Undo{Task: "undo"},
		}))
	}), `1`))
	d.finish("do1", "ship1")
	d.do(fsmtest.Cancel(jobA))
	d.wait(1000)
	d.fail("undo")
	by := d.jobOf["undo"]
	d.do(fsmtest.Purge(jobA))
	d.expire()
	d.wantStuck(1)
	d.do(fsmtest.Retry(by))
	d.finish("undo", "undo")
	d.wantState(by, record.JobSuccess)
	d.expire()
	d.wantExists(false, by, d.jobOf["do1"])
}

func TestRetention_KeepsAJobWhoseLoserIsNotCompensated(t *testing.T) {
	for _, succeeds := range []bool{true, false} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", fsmtest.Build(t, "race", func(b *dag.Builder) {
			slow := b.Task("do", dag.Step{Task: "do", Input: dag.Input(), Undo: &dag.Undo{Task: "undo"}})
			fast := b.Task("ship", dag.Step{Task: "ship", Input: dag.Input(), Undo: &dag.Undo{Task: "undo"}})
			b.Some("race", []dag.Expr{slow, fast}, dag.Options{Need: 1})
			b.Output(b.Task("last", dag.Step{Task: "last", Input: dag.Input(), After: []string{"race"}}))
		}), `1`))
		d.finish("ship1")
		d.wait(1000)
		d.fail("undo")
		if succeeds {
			d.finish("last1")
			d.wantState(jobA, record.JobSuccess)
		} else { // the winner's compensation is due, and was no part of the deleted job
			d.fail("last1")
			d.do(fsmtest.Purge(d.jobOf["undo"]))
		}
		d.expire()
		d.wantExists(true, jobA)
		d.wantStuck(1)
	}
}

func TestRetention_KeptJobsDisplaceNoOthers(t *testing.T) {
	for _, limitFirst := range []bool{true, false} {
		d := newDriver(t, meta.Version)
		if limitFirst {
			d.retain(&fsmpb.Retention{Count: 1})
		}
		d.do(fsmtest.Submit("b", plainGraph(t), `2`))
		d.fail("do2")
		d.wait(hour)
		by := d.failSaga(t)
		d.fail("undo")
		d.retain(&fsmpb.Retention{Count: 1})
		d.wait(hour)
		d.wantExists(true, d.jobOf["do2"], jobA, by)
		d.do(fsmtest.Submit("c", plainGraph(t), `3`))
		d.fail("do3")
		d.wantExists(false, d.jobOf["do2"])
		d.wantExists(true, d.jobOf["do3"], jobA, by)
	}
}

func TestRetention_AFullQuotaSaysWhatIsKept(t *testing.T) {
	d := newDriver(t, meta.Version)
	by := d.failSaga(t)
	d.fail("undo")
	d.do(&fsmpb.Command{Kind: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Budget: &fsmpb.Budget{Bytes: 1}}}})
	d.expire()
	r := d.Answer(fsmtest.Submit("b", plainGraph(t), `2`)).Refusal
	if r == nil || !strings.Contains(r.Message, "keeps stuck compensations") {
		t.Errorf("the rejection is %v", r)
	}
	v := d.M.View()
	defer v.Close()
	if sizes, err := v.Storage(t.Context(), "default"); err != nil || sizes["stuck compensations"] <= sizes["jobs"] {
		t.Errorf("the namespace stores %v: %v", sizes, err)
	}
	d.do(fsmtest.Retry(by))
	d.finish("undo")
	d.expire()
	d.Created(fsmtest.Submit("b", plainGraph(t), `2`))
}

func TestRetention_KeepsADetachedChildForTheRetryOfItsParent(t *testing.T) {
	for kind, input := range map[dag.StepKind]string{dag.StepJob: `1`, dag.StepJobs: `[1]`} {
		for _, retry := range []bool{true, false} {
			t.Run(fmt.Sprint(kind, retry), func(t *testing.T) {
				d := newDriver(t, meta.Version)
				d.do(fsmtest.Submit("a", parent(t, kind, plainGraph(t), dag.Options{Detached: true}, true), input))
				d.do(fsmtest.Cancel(jobA))
				d.finish("do1")
				d.wait(6 * day)
				if retry {
					d.do(fsmtest.Retry(jobA))
					d.wantRunning("last0")
				}
				d.expire()
				d.wantExists(false, d.jobOf["do1"])
			})
		}
	}
}

func TestRetry_TakesItsExpiredKeyAgain(t *testing.T) {
	keyed := func(name, input string) *fsmpb.Command {
		c := fsmtest.Submit(name, plainGraph(t), input)
		c.GetSubmitJob().Key = "order-7"
		return c
	}
	d := newDriver(t, meta.Version)
	d.do(keyed("a", `1`))
	d.fail("do1")
	d.wait(2 * day)
	d.do(fsmtest.Retry(jobA))
	d.Existing(keyed("b", `1`), "a")
	d.Refused(keyed("b", `2`), refusal.CodeConflict)
	d.fail("do1")

	d.do(keyed("b", `2`))
	if got := fmt.Sprint(d.retryEffects().Warnings); !strings.Contains(got, d.jobOf["do2"].String()) {
		t.Errorf("the warnings do not name the job that has the key: %s", got)
	}
	d.do(fsmtest.Retry(jobA))
	v := d.M.View()
	defer v.Close()
	if got, err := v.Warnings(jobA); err != nil || len(got) != 1 {
		t.Errorf("the retried job has the warnings %q: %v", got, err)
	}
	d.finish("do1")
	d.Existing(keyed("c", `2`), "b")
}

func TestRetention_KeepsASagaWhoseCompensationCouldNotBeCreated(t *testing.T) {
	// Each round learns an ID that the compensation job can have, and gives it to another job.
	var d *driver
	var squatters []*fsmpb.Command
	for range 3 {
		d = newDriver(t, meta.Version)
		d.do(append(squatters, fsmtest.Submit("a", sagaGraph(t), `1`))...)
		d.finish("do1")
		d.do(fsmtest.Cancel(jobA))
		d.wait(1000)
		by := d.jobOf["undo"]
		c := fsmtest.Submit("b", plainGraph(t), `2`)
		c.GetSubmitJob().Job = by[:]
		squatters = append(squatters, c)
	}
	d.expire()
	d.wantExists(true, jobA)
	d.wantStuck(1)
	d.do(fsmtest.Purge(jobA))
	d.wantStuck(0)
}
