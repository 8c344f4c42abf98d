package kernel_test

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

func drainWorker(session uint64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_DrainSession{DrainSession: &fsmpb.DrainSession{Session: session}}}
}

func TestCloseSession_ADrainingWorkerHasNotCrashed(t *testing.T) {
	for _, c := range []struct {
		version, crashLimit uint32
		oldWorker, stopped  bool
		crashes             uint64
	}{
		{meta.Version, 0, false, false, 0}, {meta.Version, 0, true, false, 0}, {meta.Version, 1, false, false, 1},
		{meta.Version, 1, false, true, 0}, {meta.Version6, 0, false, true, 3},
	} {
		f := fleet{h: fsmtest.NewHarness(t), slots: 2, old: c.oldWorker}
		f.apply(kernel.FinishUpgrade(c.version))
		f.h.M.Meters.Start(0)
		session := f.start()
		f.submit(oneTask(t, "t", dag.Options{Retry: dag.Retry{CrashLimit: c.crashLimit}}), 110_000)
		for range 5 {
			f.run(f.h.Now + 6_000)
			drain := drainWorker(session)
			drain.GetDrainSession().Stopped = c.stopped
			f.apply(drain)
			f.h.CheckColdReplica()
			f.h.Now += 10_000
			session = f.kill(session)
		}
		f.run(f.h.Now + 200_000)
		if s := f.h.M.State; s.Crashes != c.crashes || (s.JobsSucceeded == 1) != (c.crashes == 0) {
			t.Errorf("%+v: %d crashes, and the job is %s", c, s.Crashes, f.h.State("j0"))
		}
		if last := f.h.M.TakeReading(0).Lost[4]; c.crashes == 0 && (last.GraceMS/1000 != 10 || last.Interruptions != 5 || last.Interrupted.Task != "t") {
			t.Errorf("%+v: the last loss is reported as %+v", c, last)
		}
		f.h.CheckColdReplica()
	}
}

func TestAtMostOnce_RunsAgainOnlyIfItHasNotStarted(t *testing.T) {
	type commands = []*fsmpb.Command
	for name, c := range map[string]struct {
		end   func(txn.Grant) commands
		again bool
	}{
		"error":   {func(g txn.Grant) commands { return commands{fsmtest.Failure(g, "no", false)} }, false},
		"timeout": {func(txn.Grant) commands { return nil }, false},
		"release": {func(g txn.Grant) commands { return commands{fsmtest.Release(g)} }, false},
		"goodbye": {func(g txn.Grant) commands { return commands{fsmtest.CloseWorker(g.Session, false)} }, false},
		"crash":   {func(g txn.Grant) commands { return commands{fsmtest.CloseWorker(g.Session, true)} }, false},
		"deploy": {func(g txn.Grant) commands {
			return commands{drainWorker(g.Session), fsmtest.CloseWorker(g.Session, true)}
		}, false},
		"process crash": {func(g txn.Grant) commands {
			c := fsmtest.Failure(g, "killed", false)
			c.GetFailTask().Crash = true
			return commands{c}
		}, false},
		"unstarted release": {func(g txn.Grant) commands {
			c := fsmtest.Release(g)
			c.GetReleaseTask().Unstarted = true
			return commands{c}
		}, true},
		"unstarted goodbye": {func(g txn.Grant) commands {
			c := fsmtest.CloseWorker(g.Session, false)
			c.GetCloseSession().Unstarted = true
			return commands{c}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := atLatestVersion(t)
			h.Apply(declaringAtMostOnce("a"), declaringAtMostOnce("b"))
			options := dag.Options{HardTimeoutMS: 60_000, Retry: dag.Retry{MaxAttempts: 5, CrashLimit: 5}}
			h.Apply(c.end(h.Apply(fsmtest.Submit("j", oneTask(t, "t", options), `1`)).Grants[0])...)
			for range 2 {
				h.Now += 100_000
				h.Apply()
			}
			if n := h.M.State.Grants; n > 2 || (n == 2) != c.again || h.State("j") != record.JobFailure {
				t.Errorf("%d dispatches, and the job is %s", n, h.State("j"))
			}
		})
	}
}

func declaringAtMostOnce(worker string) *fsmpb.Command {
	open := isolating(fsmtest.OpenWorker(worker, 1, "t"))
	open.GetOpenSession().Announce.Defaults = []*fsmpb.TaskDefaults{{Task: "t", Options: []byte(`{"at_most_once":true}`)}}
	return open
}

func TestAtMostOnce_IsUnknownAtVersion6(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version6), declaringAtMostOnce("w"))
	if g := h.Apply(fsmtest.Submit("plain", oneTask(t, "t", dag.Options{}), `1`)).Grants[0]; g.AtMostOnce {
		t.Error("a default that 0.4 ignores was applied")
	}
	once := oneTask(t, "t", dag.Options{AtMostOnce: true})
	if r := h.Answer(fsmtest.Submit("once", once, `1`)).Refusal; r == nil || !strings.Contains(r.Message, "at_most_once needs version 7") {
		t.Errorf("the submission was answered with %v", r)
	}
	expand := fsmtest.Build(t, "e", func(b *dag.Builder) {
		b.Output(b.Expand("e", dag.Step{Input: dag.Input(), Options: dag.Options{PlanQueue: "q"}}))
	})
	for _, value := range []string{"true", "false", "5"} {
		plan := strings.Replace(string(dag.Encode(once)), "true", value, 1)
		h.Apply(fsmtest.Submit(value, expand, fmt.Sprintf(`{"graph":%s,"input":1}`, plan)))
		if e := h.Job(fsmtest.JobID(value)).Error; e == nil || !strings.Contains(e.Err.Message, `unknown field "at_most_once"`) {
			t.Errorf("a plan with the value %s has stored the error %v", value, e)
		}
	}
}
