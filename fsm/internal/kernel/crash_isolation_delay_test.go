package kernel_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/view"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// startFleet starts workers that have 100 slots in all, and 100 tasks: jobs, or the items of a map.
func startFleet(t *testing.T, f fleet, taskMS int, items bool) *fleet {
	f.h = atLatestVersion(t)
	f.h.M.Opts.CheckInvariants = false
	for range 100 / f.slots {
		f.start()
	}
	if items {
		f.submitMap(slices.Repeat([]int{taskMS}, 100))
	} else {
		f.submit(oneTask(t, "t", dag.Options{}), slices.Repeat([]int{taskMS}, 100)...)
	}
	return &f
}

func (f *fleet) submitMap(durations []int) {
	g := fsmtest.Build(f.h.T, "m", func(b *dag.Builder) {
		b.Output(b.Map("t", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Tolerate: 100}}))
	})
	f.apply(fsmtest.Submit("m", g, strings.ReplaceAll(fmt.Sprint(durations), " ", ",")))
}

// finishInTime fails the test unless all jobs end within three times the duration of a task plus a
// minute.
func (f *fleet) finishInTime(taskMS int) {
	f.h.T.Helper()
	if err := f.h.M.Check(); err != nil {
		f.h.T.Fatal(err)
	}
	f.run(f.h.Now + 3*int64(taskMS) + 60_000)
	if s := f.h.M.State; s.JobsSucceeded+s.JobsFailed < s.JobsSubmitted {
		f.h.T.Errorf("only %d tasks have finished", s.Completions+s.Dead)
	}
}

func TestSuspects_EvictionsDelayHealthyTasksByABoundedTime(t *testing.T) {
	for _, c := range []struct {
		fleet           fleet
		items           bool
		taskMS, afterMS int
		evictions       []int
	}{
		{fleet{slots: 25}, false, 25_000, 16_000, []int{3, 5, 20}},
		{fleet{slots: 25, shared: true}, true, 25_000, 24_000, []int{4, 20}},
		{fleet{slots: 100}, true, 3_600_000, 3_500_000, []int{3, 40}},
		{fleet{slots: 10}, true, 3_600_000, 5_000, []int{2, 5}},
		{fleet{slots: 50, prefetch: 10}, true, 3_000, 1_000, []int{2, 8}},
	} {
		for _, n := range c.evictions {
			t.Run(fmt.Sprintf("%d slots, %d evictions after %d of %d ms", c.fleet.slots, n, c.afterMS, c.taskMS), func(t *testing.T) {
				f := startFleet(t, c.fleet, c.taskMS, c.items)
				for range n {
					f.run(f.h.Now + int64(c.afterMS))
					f.evict(f.sessions...)
				}
				f.finishInTime(c.taskMS)
				if dead := f.h.M.State.Dead; dead > 0 {
					t.Errorf("%d healthy tasks are dead", dead)
				}
			})
		}
	}
}

// An eviction of a task that is alone on trial cannot be told from a crash, so a long series may
// kill some. The others still finish in time.
func TestSuspects_RandomEvictions(t *testing.T) {
	seeds := []uint64{0, 57, 89} // in the last two, hosts open at different times
	for seed := uint64(100); seed < 500 && testrun.Nightly(); seed++ {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			slots := []int{5, 20, 25, 50, 100}[r.IntN(5)]
			taskMS := []int{3_000, 25_000, 90_000, 3_600_000}[r.IntN(4)]
			f := startFleet(t, fleet{slots: slots, shared: r.IntN(3) == 0}, taskMS, r.IntN(4) > 0)
			all, longest := r.IntN(2) == 0, 1+r.IntN(taskMS)
			for range 2 + r.IntN(20) {
				f.run(f.h.Now + int64(1+r.IntN(longest)))
				f.evict(slices.DeleteFunc(slices.Clone(f.sessions), func(uint64) bool { return !all && r.IntN(3) == 0 })...)
			}
			f.finishInTime(taskMS)
			if seed%57 == 0 {
				f.h.CheckColdReplica()
			}
		})
	}
}

func TestSuspects_OnePoisonTaskAmong20000(t *testing.T) {
	f := fleet{h: atLatestVersion(t), slots: 500, prefetch: 500}
	f.h.M.Opts.CheckInvariants = false
	f.start()
	f.start()
	durations := slices.Repeat([]int{2_000}, 20_000)
	durations[7_777] = -1_000
	f.submitMap(durations)
	f.run(f.h.Now + 3_600_000)
	v := f.h.M.View()
	defer v.Close()
	e, err := v.Explain(fsmtest.JobID("m"), "t", new(uint64(7_777)))
	if s := f.h.Job(fsmtest.JobID("m")).Steps[0]; err != nil || e.State != record.TaskDead || s.Succeeded != 19_999 || s.Dead != 1 || f.kills > 7 {
		t.Errorf("the poison task is %s (%v); %d items succeeded and %d are dead, after %d kills", e.State, err, s.Succeeded, s.Dead, f.kills)
	}
}

// Isolation reserves as many workers as the suspects need, and the others keep working.
func TestSuspects_OtherWorkersKeepWorking(t *testing.T) {
	f := fleet{h: atLatestVersion(t), slots: 4}
	f.start()
	f.submit(oneTask(t, "t", dag.Options{Retry: dag.Retry{CrashLimit: 2}}), 600_000, 600_000, 600_000, 600_000)
	for range 4 {
		f.start()
	}
	f.submitMap(slices.Repeat([]int{600_000}, 100))
	f.run(f.h.Now + 10_000)
	f.evict(f.sessions[0])
	f.run(f.h.Now + 1_000)
	v := f.h.M.View()
	defer v.Close()
	all, err := v.Sessions()
	if hosts := slices.DeleteFunc(all, func(s view.SessionView) bool { return !s.Hosting }); err != nil || len(hosts) != 1 {
		t.Errorf("%d of 5 workers are reserved for 4 suspects: %v", len(hosts), err)
	}
}

func TestSuspects_IsolationIsExplainedAndCanBeLifted(t *testing.T) {
	for _, items := range []bool{false, true} {
		f := startFleet(t, fleet{slots: 100}, 25_000, items)
		for range 3 {
			f.run(f.h.Now + 16_000)
			f.evict(f.sessions...)
		}
		f.run(f.h.Now + 3_000)
		jobs, want := []record.JobID{fsmtest.JobID("m")}, "50 of its tasks may have crashed workers"
		if !items {
			jobs, want = f.waitingJobs(100), "has lost its worker 3 times, so it waits to run in isolation, in a group of at most 50"
		}
		v := f.h.M.View()
		e, err := v.Explain(jobs[0], "", nil)
		v.Close()
		if err != nil || e.Reasons[0].Why != view.WhyIsolation || !strings.Contains(e.Reasons[0].Text, want) ||
			!strings.Contains(e.Reasons[0].Text, "fanfold job retry-now "+jobs[0].String()) {
			t.Errorf("explained as %+v: %v", e.Reasons, err)
		}
		if n := f.h.M.Lines()[0].Isolated; n != 50 {
			t.Errorf("the queue counts %d isolated tasks", n)
		}
		f.h.M.Opts.CheckInvariants = true
		lifted := f.apply(fsmtest.RetryNow(jobs[0])).Answers[0].Count
		if n := f.h.M.Lines()[0].Isolated; int(lifted) != 50/len(jobs) || n != 0 || len(f.runs) != 100 {
			t.Errorf("%d tasks were lifted, %d are still isolated, and %d of 100 run", lifted, n, len(f.runs))
		}
		f.h.CheckColdReplica()
	}
}

// probe submits an instant task, and returns how long it waits for a worker.
func (f *fleet) probe() (waitedMS int64) {
	name, began := fmt.Sprint("probe", f.h.Index), f.h.Now
	f.apply(fsmtest.Submit(name, oneTask(f.h.T.(*testing.T), "t", dag.Options{}), "1"))
	for f.h.State(name) == record.JobRunning && f.h.Now < began+60_000 {
		f.run(f.h.Now + 2_000)
	}
	return f.h.Now - began
}

func TestSuspects_UnrelatedWorkWaitsAtMost15Seconds(t *testing.T) {
	for _, c := range []struct {
		fleet          fleet
		workers, tasks int
	}{{fleet{slots: 20}, 3, 6}, {fleet{slots: 8, shared: true}, 2, 2}, {fleet{slots: 8, prefetch: 16}, 5, 5}} {
		f := c.fleet
		f.h = atLatestVersion(t)
		for i := range 10 { // another pool must not make room for closed hosts
			f.apply(fsmtest.OpenWorker(fmt.Sprint("other", i), 1, "other"))
		}
		for range c.workers {
			f.start()
		}
		f.submit(oneTask(t, "t", dag.Options{}), slices.Repeat([]int{9_000_000}, c.tasks)...)
		for evictions := 1; evictions <= 5; evictions++ { // the last two lead to repeated trials
			f.run(f.h.Now + 70_000)
			f.evict(f.sessions...)
			f.run(f.h.Now + 2_000)
			if ms := f.probe(); ms > 15_000 {
				t.Errorf("%d workers, eviction %d: a new task has waited %d ms", c.workers, evictions, ms)
			}
			if dead := f.h.M.State.Dead; dead > 0 && evictions < 5 {
				t.Errorf("%d workers: %d evictions have killed %d long tasks", c.workers, evictions, dead)
			}
		}
		f.h.CheckColdReplica()
	}
}

func TestSuspects_ARepeatedTrialClosesASingleWorkerUntilItIsLifted(t *testing.T) {
	f := fleet{h: atLatestVersion(t), slots: 4}
	f.start()
	f.submit(oneTask(t, "t", dag.Options{}), 9_000_000)
	for range 4 {
		f.run(f.h.Now + 300_000)
		f.evict(f.sessions...)
	}
	f.run(f.h.Now + 2_000)
	if ms := f.probe(); ms < 60_000 {
		t.Fatalf("a task has started beside a repeated trial after %d ms", ms)
	}
	f.apply(fsmtest.Submit("waits", oneTask(t, "t", dag.Options{}), "1"))
	v := f.h.M.View()
	defer v.Close()
	if e, err := v.Explain(fsmtest.JobID("waits"), "", nil); err != nil || !strings.Contains(e.Reasons[0].Text, "retry-now "+fsmtest.JobID("j0").String()) {
		t.Errorf("explained as %+v: %v", e, err)
	}
	f.apply(fsmtest.RetryNow(fsmtest.JobID("j0")))
	if ms := f.probe(); ms > 2_000 {
		t.Errorf("a task has waited %d ms after retry-now", ms)
	}
}
