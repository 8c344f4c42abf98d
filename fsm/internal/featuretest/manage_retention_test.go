package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// raceAgainstShip adds the step "race", in which a value competes with the task "ship".
func raceAgainstShip(b *dag.Builder, value dag.Expr, after ...string) dag.Expr {
	return raceOf(b, "race", value, b.Task("ship", dag.Step{Task: "ship", Input: zero, After: after}))
}

func compensatedDo(b *dag.Builder, after ...string) dag.Expr {
	return b.Task("do", dag.Step{Task: "do", Input: zero, After: after, Undo: &dag.Undo{Task: "undo"}})
}

func TestRetention_DeletesAJobThatNothingNeedsAnyMore(t *testing.T) {
	for _, c := range []struct {
		name    string
		version uint32
		run     func(t *testing.T, d *driver) (unneeded record.JobID)
	}{
		{
			name: "a successful job whose loser's compensation was given up", version: meta.Version,
			run: func(t *testing.T, d *driver) record.JobID {
				d.do(fsmtest.Submit("a", fsmtest.Build(t, "race", func(b *dag.Builder) {
					b.Output(raceAgainstShip(b, compensatedDo(b)))
				}), "1"))
				d.finish("ship0")
				d.wait(1000)
				d.fail("undo")
				d.do(fsmtest.Purge(d.jobOf["undo"]))
				return jobA
			},
		},
		{
			name: "a child whose compensation was given up", version: meta.Version,
			run: func(t *testing.T, d *driver) record.JobID {
				d.do(fsmtest.Submit("a", parent(t, dag.StepJob, sagaGraph(t), dag.Options{Settled: true}, false), "1"))
				d.finish("do1")
				d.fail("ship1")
				d.fail("undo")
				d.do(fsmtest.Purge(d.jobOf["undo"]))
				d.wantStuck(0)
				return d.jobOf["do1"]
			},
		},
		{
			name: "a saga whose compensation job was deleted, and its ID reused", version: meta.Version,
			run: func(t *testing.T, d *driver) record.JobID {
				by := d.failSaga(t)
				d.fail("undo")
				other := fsmtest.Submit("b", plainGraph(t), "2")
				other.GetSubmitJob().Job = by[:]
				d.do(fsmtest.Purge(by))
				d.do(other)
				return jobA
			},
		},
		{
			name: "a failed compensation whose saga's ID was reused", version: meta.VersionKeepUnsettled - 1,
			run: func(t *testing.T, d *driver) record.JobID {
				by := d.failSaga(t)
				d.fail("undo")
				d.do(fsmtest.Purge(jobA))
				d.do(fsmtest.Submit("a", plainGraph(t), "2"))
				return by
			},
		},
		{
			name: "a detached child whose result its canceled parent has", version: meta.Version,
			run: func(t *testing.T, d *driver) record.JobID {
				g := parent(t, dag.StepJobs, plainGraph(t), dag.Options{Detached: true}, false)
				submit := fsmtest.Submit("a", g, "[1,2]")
				submit.GetSubmitJob().RetainMs = 90 * day
				d.do(submit)
				d.finish("do1")
				d.do(fsmtest.Cancel(jobA))
				return d.jobOf["do1"]
			},
		},
		{
			name: "a detached child whose parent has succeeded without it, and cannot run again", version: meta.Version,
			run: func(t *testing.T, d *driver) record.JobID {
				middle := fsmtest.Build(t, "middle", func(b *dag.Builder) {
					detached := dag.Step{Input: in, Options: dag.Options{Detached: true}}
					b.Output(raceAgainstShip(b, b.Job("child", plainGraph(t), detached)))
				})
				d.do(fsmtest.Submit("a", parent(t, dag.StepJob, middle, dag.Options{}, true), "1"))
				d.finish("ship0", "do1")
				d.wantRunning("last0")
				return d.jobOf["do1"]
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, c.version)
			unneeded := c.run(t, d)
			d.expire()
			d.wantExists(false, unneeded)
		})
	}
}

func TestRetention_KeepsTheChildrenOfASuccessfulJobWhileItIsCompensated(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "race", func(b *dag.Builder) {
		b.Job("child", plainGraph(t), dag.Step{Input: in})
		b.Output(raceAgainstShip(b, compensatedDo(b, "child"), "child"))
	}), "1"))
	d.finish("do1", "ship0")
	d.wait(1000)
	d.fail("undo")
	d.wantState(jobA, record.JobSuccess)
	d.do(fsmtest.Retry(d.jobOf["undo"]))
	d.expire()
	d.wantExists(true, d.jobOf["do1"])
	d.finish("undo")
	d.expire()
	d.wantExists(false, d.jobOf["do1"])
}

func TestPurge_OfAnUncollectedSagaIsAcceptedOnlyIfItIsDetached(t *testing.T) {
	for _, c := range []struct {
		name     string
		detached bool
		want     refusal.Code // zero if it is accepted
	}{
		{name: "attached", want: refusal.CodeConflict},
		{name: "detached", detached: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			g := parent(t, dag.StepJobs, sagaGraph(t), dag.Options{Detached: c.detached}, true)
			d.do(fsmtest.Submit("a", g, "[1,2]"))
			d.finish("do1", "ship1")
			wantAnswer(t, d.Answer(fsmtest.Purge(d.jobOf["do1"])), c.want)
		})
	}
}

func TestRetry_OfACompensationDoesNotTakeTheKeyOfAJobWithItsSagasID(t *testing.T) {
	for _, c := range []struct {
		name    string
		graph   func(*testing.T) *dag.Graph
		afterMS int64 // from the creation of the compensation job to that of the new job
		fail    func(d *driver)
	}{
		{name: "a plain job of the same millisecond", graph: plainGraph, fail: func(d *driver) { d.fail("do2") }},
		{
			name: "a later saga", graph: sagaGraph, afterMS: 1,
			fail: func(d *driver) {
				d.finish("do2")
				d.fail("ship2")
				d.finish("undo")
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", sagaGraph(t), "1"))
			d.finish("do1")
			d.entry(fsmtest.Failure(d.take("ship1"), "no", true))
			d.entry(fsmtest.Failure(d.take("undo"), "no", true), fsmtest.Purge(jobA))
			by := d.jobOf["undo"]
			d.Now += c.afterMS
			key := &fsmpb.Unique{Key: "k"}
			d.do(fsmtest.Unique(fsmtest.Submit("a", c.graph(t), "2"), key))
			c.fail(d)
			d.do(fsmtest.Retry(by))
			d.do(fsmtest.Unique(fsmtest.Submit("b", c.graph(t), "3"), key))
			d.wantRunning("do3 undo")
		})
	}
}

func TestRetry_OfAChildThatLostARaceIsRejectedAfterItsParentHasFailed(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "race", func(b *dag.Builder) {
		winner := raceAgainstShip(b, b.Job("child", plainGraph(t), dag.Step{Input: in}))
		b.Output(b.Task("last", dag.Step{Task: "last", Input: winner}))
	}), "1"))
	d.finish("ship0")
	d.fail("last0")
	d.Refused(fsmtest.Retry(d.jobOf["do1"]), refusal.CodeConflict)
}

func TestReplace_LeavesARetriedChildThatHasFailedAgainToItsCompensation(t *testing.T) {
	d := newDriver(t, meta.Version)
	key := &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_REPLACE}
	g := parent(t, dag.StepJob, sagaGraph(t), dag.Options{}, false)
	d.do(fsmtest.Unique(fsmtest.Submit("a", g, "1"), key))
	d.finish("do1")
	d.fail("ship1")
	d.finish("undo")
	child := d.jobOf["do1"]
	d.do(fsmtest.Retry(child))
	d.finish("do1")
	d.fail("ship1")
	d.do(fsmtest.Unique(fsmtest.Submit("b", g, "2"), key))
	d.wantState(child, record.JobFailure)
	d.wantRunning("undo")
	d.finish("undo")
	d.wantRunning("do2")
}
