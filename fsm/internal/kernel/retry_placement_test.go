package kernel_test

import (
	"fmt"
	"slices"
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

// runWithBadWorkers runs all jobs to their end. The first bad sessions fail each task, and the others
// complete it after taskMS. Time advances by whole seconds.
func runWithBadWorkers(h *fsmtest.Harness, bad uint64, taskMS int64, cmds ...*fsmpb.Command) {
	due := map[int64][]*fsmpb.Command{}
	for second := int64(0); second < 3_600; {
		r := h.Apply(cmds...)
		cmds = nil
		for _, g := range r.Grants {
			if g.Session <= bad {
				cmds = append(cmds, fsmtest.Failure(g, "no mount", false))
			} else {
				due[second+taskMS/1000] = append(due[second+taskMS/1000], fsmtest.Complete(g, `1`))
			}
		}
		if s := h.M.State; s.JobsSucceeded+s.JobsFailed == s.JobsSubmitted {
			return
		}
		if cmds == nil && !r.More {
			second++
			h.Now += 1000
			cmds = due[second]
		}
	}
}

func TestRetry_AvoidsWorkersThatKeepFailing(t *testing.T) {
	ten := dag.Options{Retry: dag.Retry{MaxAttempts: 10, FirstMS: 50, FactorMilli: 1000}}
	same := func(int, *fsmpb.OpenSession) {}
	for _, c := range []struct {
		name                string
		workers, bad, tasks int
		items               bool
		change              func(i int, o *fsmpb.OpenSession)
	}{
		{"1 of 3", 3, 1, 500, false, same},
		{"5 of 50", 50, 5, 500, false, same},
		{"5 of 50, idle", 50, 5, 3, false, same},
		{"map with prefetch", 3, 1, 500, true, same},
		{"shared slots", 3, 1, 60, true, func(_ int, o *fsmpb.OpenSession) { o.Slots = 8 }},
		{"a pool for each", 5, 2, 60, false, func(i int, o *fsmpb.OpenSession) { o.Version, o.Slots = fmt.Sprint("v", i), uint32(i*5%7) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := atLatestVersion(t)
			h.M.Opts.CheckInvariants = c.tasks < 100
			for i := range c.workers {
				open := fsmtest.OpenWorker(fmt.Sprint("w", i), 8, "t")
				c.change(i, open.GetOpenSession())
				h.Apply(open)
			}
			var cmds []*fsmpb.Command
			if c.items {
				g := fsmtest.Build(t, "m", func(b *dag.Builder) { b.Output(b.Map("t", dag.Step{Task: "t", Input: dag.Input(), Options: ten})) })
				cmds = append(cmds, fsmtest.Prefetch(1, "default", 64), fsmtest.Submit("m", g, "[1"+strings.Repeat(",1", c.tasks-1)+"]"))
			}
			for i := 0; i < c.tasks && !c.items; i++ {
				cmds = append(cmds, fsmtest.Submit(fmt.Sprint("j", i), oneTask(t, "t", ten), `1`))
			}
			runWithBadWorkers(h, uint64(c.bad), 5_000, cmds...)
			if s := h.M.State; s.Completions != uint64(c.tasks) || s.Failures == 0 {
				t.Errorf("%d of %d tasks have succeeded, after %d failures", s.Completions, c.tasks, s.Failures)
			}
			if c.tasks < 100 {
				h.CheckColdReplica()
			}
		})
	}
}

func TestRetry_LongTasksOutlastBadWorkers(t *testing.T) {
	g := oneTask(t, "t", dag.Options{Retry: dag.Retry{MaxAttempts: 10, FirstMS: 50, FactorMilli: 1000}})
	for workers, bad := range map[int]uint64{3: 1, 50: 5} {
		h := atLatestVersion(t)
		h.M.Opts.CheckInvariants = false
		for i := range workers {
			h.Apply(fsmtest.OpenWorker(fmt.Sprint("w", i), 8, "t"))
		}
		var cmds []*fsmpb.Command
		for i := range 500 {
			cmds = append(cmds, fsmtest.Submit(fmt.Sprint("j", i), g, `1`))
		}
		runWithBadWorkers(h, bad, 60_000, cmds...)
		if s := h.M.State; s.Completions != 500 || s.Failures == 0 {
			t.Errorf("%d bad workers of %d: %d successes, %d failures", bad, workers, s.Completions, s.Failures)
		}
	}
}

// besideABusyWorker returns a machine whose second session is idle, and whose first is full with
// one task of the given name.
func besideABusyWorker(t *testing.T, task string) (*fsmtest.Harness, txn.Grant) {
	h := atLatestVersion(t)
	r := h.Apply(fsmtest.OpenWorker("busy", 1, "t", "long"), fsmtest.Submit("b", oneTask(t, task, dag.Options{}), `1`))
	h.Apply(fsmtest.OpenWorker("idle", 1, "t"))
	return h, r.Grants[0]
}

// failAll fails every attempt of a job, and returns them.
func failAll(t *testing.T, h *fsmtest.Harness, retry dag.Retry) (all []txn.Grant) {
	for r := h.Apply(fsmtest.Submit("j", oneTask(t, "t", dag.Options{Retry: retry}), `1`)); h.State("j") == record.JobRunning && h.Index < 1_000; {
		if len(r.Grants) == 0 {
			h.Now = r.NextDueMS
			r = h.Apply()
			continue
		}
		all = append(all, r.Grants[0])
		r = h.Apply(fsmtest.Failure(r.Grants[0], "no", false))
	}
	return all
}

func TestRetry_ATaskThatFailsEverywhereUsesUpItsAttempts(t *testing.T) {
	h, _ := besideABusyWorker(t, "t")
	began := h.Now
	// It waits for the busy worker after the second failure for 1 s, after the third for 2 s, and so on.
	if all := failAll(t, h, dag.Retry{MaxAttempts: 10, FirstMS: 1, FactorMilli: 1000}); len(all) != 10 || h.Now-began < 36_000 || h.Now-began > 90_000 {
		t.Errorf("%d attempts took %d ms", len(all), h.Now-began)
	}

	h, _ = besideABusyWorker(t, "t")
	began = h.Now
	h.Apply(drainWorker(1))
	if all := failAll(t, h, dag.Retry{MaxAttempts: 10, FirstMS: 1, FactorMilli: 1000}); len(all) != 10 || h.Now-began > 1_000 {
		t.Errorf("with no other worker to wait for, %d attempts took %d ms", len(all), h.Now-began)
	}

	h, _ = besideABusyWorker(t, "t")
	if all := failAll(t, h, dag.Retry{MaxAttempts: 10, FirstMS: 1, FactorMilli: 1000, DeadlineMS: 300}); len(all) != 10 {
		t.Errorf("the wait for another worker has left %d attempts before the deadline", len(all))
	}
}

func TestRetry_OneSuccessClearsAWorker(t *testing.T) {
	h, _ := besideABusyWorker(t, "t")
	failing := func() (names []string) {
		v := h.M.View()
		defer v.Close()
		all, err := v.FailingWorkers("default", 5)
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range all {
			names = append(names, fmt.Sprint(w.Worker, " ", w.Task, " ", w.Failures))
		}
		return names
	}
	failAll(t, h, dag.Retry{MaxAttempts: 6})
	if got := failing(); !slices.Equal(got, []string{"idle t 6"}) {
		t.Errorf("the failing workers are %q", got)
	}
	h.Apply(fsmtest.Complete(h.Apply(fsmtest.Submit("next", oneTask(t, "t", dag.Options{}), `1`)).Grants[0], `1`))
	if got := failing(); got != nil {
		t.Errorf("after a success, the failing workers are %q", got)
	}
}

// failTwice submits the job "j", fails two attempts, and returns the grants after the next backoff.
func failTwice(t *testing.T, h *fsmtest.Harness) []txn.Grant {
	quick := dag.Options{Retry: dag.Retry{MaxAttempts: 10, FirstMS: 1, FactorMilli: 1000}}
	r := h.Apply(fsmtest.Submit("j", oneTask(t, "t", quick), `1`))
	for range 2 {
		h.Apply(fsmtest.Failure(r.Grants[0], "no mount", false))
		h.Reopen()
		h.Now++
		r = h.Apply()
	}
	return r.Grants
}

func TestRetry_WaitsOnlyForAWorkerThatRunsItsTask(t *testing.T) {
	for _, c := range []struct {
		name, task string
		doneMS     int64 // how long ago the busy worker completed the task and took another; 0: it has not
		waits      bool
	}{
		{name: "runs another task", task: "long"},
		{name: "runs the task", task: "t", waits: true},
		{name: "has just completed it", task: "t", doneMS: 59_000, waits: true},
		{name: "completed it a minute ago", task: "t", doneMS: 60_000},
	} {
		h, busy := besideABusyWorker(t, c.task)
		if c.doneMS > 0 {
			h.Apply(fsmtest.Complete(busy, `1`), fsmtest.Submit("long", oneTask(t, "long", dag.Options{}), `1`))
			h.Now += c.doneMS
		}
		if waits := len(failTwice(t, h)) == 0; waits != c.waits {
			t.Errorf("the other worker %s, and the retry waits: %v", c.name, waits)
		}
		h.CheckColdReplica()
	}
}

func TestRetry_RetryNowEndsOneWait(t *testing.T) {
	h, _ := besideABusyWorker(t, "t")
	failTwice(t, h)
	wantReason(t, h, "j", "waits for a busy worker that does not; end the wait with `fanfold job retry-now")
	wantReason(t, h, "j", "no mount")
	// The request lasts until there is a slot.
	h.Apply(fsmtest.PauseQ("default"), fsmtest.RetryNow(fsmtest.JobID("j")))
	h.Reopen()
	r := h.Apply(fsmtest.ResumeQ("default"))
	if len(r.Grants) != 1 {
		t.Fatal("the retry still waits")
	}
	h.Apply(fsmtest.Failure(r.Grants[0], "no mount", false))
	wantReason(t, h, "j", "attempt 3 of 10 failed")
	h.Now++
	wantGrantCount(t, h, 0)
	h.CheckColdReplica()
}

func TestRetry_WaitsForAWorkerOnlyForMinutes(t *testing.T) {
	for version, want := range map[uint32]int{meta.Version8: 0, meta.VersionRetryWait: 1} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("busy", 1, "t"))
		h.Apply(fsmtest.Submit("long", oneTask(t, "t", dag.Options{}), `1`))
		h.Apply(fsmtest.OpenWorker("idle", 1, "t"))
		failTwice(t, h)
		// A bad input keeps the idle worker's failures recent.
		bad := h.Apply(fsmtest.Submit("bad", oneTask(t, "t", dag.Options{}), `1`)).Grants[0]
		h.Now += 5 * 60_000
		h.Apply()
		h.Reopen()
		wantGrantCount(t, h, want, fsmtest.Failure(bad, "corrupt", true))
		h.CheckColdReplica()
	}
}

func TestRetry_Version7WaitsForAnyWorker(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version7), fsmtest.OpenWorker("busy", 1, "t", "long"))
	h.Apply(fsmtest.Submit("long", oneTask(t, "long", dag.Options{}), `1`), fsmtest.OpenWorker("idle", 1, "t"))
	if len(failTwice(t, h)) > 0 {
		t.Fatal("the retry does not wait")
	}
	wantGrantCount(t, h, 0, fsmtest.RetryNow(fsmtest.JobID("j")))
}

// deferredRetries returns a machine in which the n items of a map wait for a busy worker, because
// the idle one has failed them all. It also returns the busy worker's attempt.
func deferredRetries(t *testing.T, version uint32, n int) (*fsmtest.Harness, txn.Grant) {
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = n < 100
	h.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("busy", 1, "t"))
	busy := h.Apply(fsmtest.Submit("long", oneTask(t, "t", dag.Options{}), `1`)).Grants[0]
	quick := dag.Options{Retry: dag.Retry{MaxAttempts: 10, FirstMS: 20}, MaxParallel: uint32(n)}
	g := fsmtest.Build(t, "m", func(b *dag.Builder) {
		b.Output(b.Map("t", dag.Step{Task: "t", Input: dag.Input(), Options: quick}))
	})
	r := h.Apply(fsmtest.OpenWorker("idle", 500, "t"), fsmtest.Submit("m", g, "[1"+strings.Repeat(",1", n-1)+"]"))
	for len(r.Grants) > 0 || r.More {
		var failures []*fsmpb.Command
		for _, g := range r.Grants {
			failures = append(failures, fsmtest.Failure(g, "no mount", false))
		}
		r = h.Apply(failures...)
	}
	h.Now += 20
	for r = h.Apply(); r.More; {
		r = h.Apply()
	}
	return h, busy
}

func TestRetry_StartsSoonAfterAWorkerBecomesFree(t *testing.T) {
	const n = 40
	for version, wantSoon := range map[uint32]bool{meta.Version10: false, meta.VersionRetryRecheck: true} {
		h, busy := deferredRetries(t, version, n)
		h.Reopen()
		var longestIdleMS int64
		r, freeMS := h.Apply(fsmtest.Complete(busy, `1`)), h.Now
		for h.State("m") == record.JobRunning && h.Index < 2_000 {
			if len(r.Grants) == 0 {
				h.Now = r.NextDueMS
				r = h.Apply()
				continue
			}
			longestIdleMS = max(longestIdleMS, h.Now-freeMS)
			freeMS = h.Now
			r = h.Apply(fsmtest.Complete(r.Grants[0], `1`))
		}
		if got := h.State("m"); got != record.JobSuccess {
			t.Errorf("version %d: got %v, want SUCCESS", version, got)
		}
		if (longestIdleMS <= 2000) != wantSoon {
			t.Errorf("version %d: the worker was idle for %d ms, want at most 2 s: %v", version, longestIdleMS, wantSoon)
		}
		h.CheckColdReplica()
	}
}

func TestRetry_ManyDeferredRetriesTakeTurns(t *testing.T) {
	h, _ := deferredRetries(t, meta.VersionRetryRecheck, 4000)
	const seconds = 10
	before := h.M.State.TimersFired
	for range 10 * seconds {
		h.Now += 100
		for h.Apply().More {
		}
	}
	// The first round has not had to take turns.
	if got, want := h.M.State.TimersFired-before, uint64(4000+500*seconds); got > want {
		t.Errorf("got %d rechecks, want at most %d", got, want)
	}
}
