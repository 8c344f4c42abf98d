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

// isolating makes a session announce that it supports crash isolation.
func isolating(open *fsmpb.Command) *fsmpb.Command {
	open.GetOpenSession().Announce = &fsmpb.Announce{Isolate: true}
	return open
}

// fleet simulates workers that restart after a crash. A task's input is its duration in
// milliseconds, and a task with a negative input crashes its worker after that long. The clock
// jumps to the next timer or the next end of a task.
type fleet struct {
	h               *fsmtest.Harness
	slots, prefetch int
	old, reopen     bool
	shared          bool
	sessions        []uint64 // the live ones
	runs            []fleetRun
	started, kills  int
}

type fleetRun struct {
	txn.Grant
	endMS  int64
	poison bool
}

func (f *fleet) apply(cmds ...*fsmpb.Command) *txn.Result {
	r := f.h.Apply(cmds...)
	for _, g := range r.Grants {
		var ms int64
		if _, err := fmt.Sscan(f.h.Input(g), &ms); err != nil {
			f.h.T.Fatal(err)
		}
		f.runs = append(f.runs, fleetRun{g, f.h.Now + max(ms, -ms), ms < 0})
	}
	if f.reopen {
		f.h.Reopen()
	}
	return r
}

func (f *fleet) start() uint64 {
	f.started++
	open := fsmtest.OpenWorker(fmt.Sprint("w", f.started), uint32(f.slots), "t")
	if f.shared {
		open.GetOpenSession().Slots = uint32(f.slots)
	}
	if !f.old {
		isolating(open)
	}
	id := f.apply(open).Answers[0].Session
	f.sessions = append(f.sessions, id)
	f.apply(fsmtest.Prefetch(id, "default", f.prefetch))
	return id
}

// kill crashes a worker, starts a replacement, and returns the new session.
func (f *fleet) kill(session uint64) uint64 {
	f.evict(session)
	return f.sessions[len(f.sessions)-1]
}

// evict crashes workers at the same moment, and starts their replacements a second later.
func (f *fleet) evict(sessions ...uint64) {
	sessions = slices.Clone(sessions)
	f.kills += len(sessions)
	if f.kills > 500 {
		f.h.T.Fatal("the workers keep crashing")
	}
	var cmds []*fsmpb.Command
	for _, s := range sessions {
		cmds = append(cmds, fsmtest.Connected(s, false))
	}
	f.apply(cmds...)
	f.h.Now += 1000
	f.runs = slices.DeleteFunc(f.runs, func(r fleetRun) bool { return slices.Contains(sessions, r.Session) })
	f.sessions = slices.DeleteFunc(f.sessions, func(s uint64) bool { return slices.Contains(sessions, s) })
	for _, s := range sessions {
		f.apply(fsmtest.CloseWorker(s, true))
	}
	for range sessions {
		f.start()
	}
}

// run simulates until all jobs have finished or the clock reaches untilMS.
func (f *fleet) run(untilMS int64) {
	for s := &f.h.M.State; s.JobsSucceeded+s.JobsFailed < s.JobsSubmitted; s = &f.h.M.State {
		next, first := untilMS, -1
		if f.h.Last.More {
			next = f.h.Now
		} else if due := f.h.Last.NextDueMS; due > 0 {
			next = min(next, due)
		}
		for i, r := range f.runs {
			if r.endMS < next || (r.endMS == next && first < 0) {
				next, first = r.endMS, i
			}
		}
		f.h.Now = max(f.h.Now, next)
		if first < 0 {
			f.apply()
			if next == untilMS {
				return
			}
		} else if r := f.runs[first]; r.poison {
			f.kill(r.Session)
		} else {
			var reports []*fsmpb.Command
			f.runs = slices.DeleteFunc(f.runs, func(o fleetRun) bool {
				done := o.endMS == r.endMS && !o.poison
				if done {
					reports = append(reports, fsmtest.Complete(o.Grant, `1`))
				}
				return done
			})
			f.apply(reports...)
		}
	}
}

func (f *fleet) submit(g *dag.Graph, durations ...int) {
	var cmds []*fsmpb.Command
	for i, ms := range durations {
		cmds = append(cmds, fsmtest.Submit(fmt.Sprint("j", i), g, fmt.Sprint(ms)))
	}
	f.apply(cmds...)
}

func TestSuspects_OnlyThePoisonTaskFails(t *testing.T) {
	beside := func(n, ms int, poison ...int) []int { return append(slices.Repeat([]int{ms}, n), poison...) }
	for _, c := range []struct {
		name            string
		fleet           fleet
		workers         int
		limit           uint32
		tasks           []int
		kills, maxKills int
	}{
		{"four-second neighbors", fleet{slots: 8, reopen: true}, 1, 0, beside(7, 4_000, -500), 3, 3},
		{"hour-long neighbors", fleet{slots: 8}, 1, 0, beside(7, 3_600_000, -500), 3, 4},
		{"a slow culprit", fleet{slots: 4}, 1, 0, beside(3, 900_000, -300_000), 3, 7},
		{"a slow culprit among many", fleet{slots: 32}, 1, 0, beside(31, 36_000_000, -300_000), 3, 9},
		{"a quick culprit among many", fleet{slots: 64, shared: true}, 1, 0, beside(63, 3_600_000, -500), 3, 6},
		{"slow culprits on two workers", fleet{slots: 8}, 2, 0, beside(13, 36_000_000, -60_000, -70_000, -300_000), 3, 24},
		{"nothing but culprits", fleet{slots: 6}, 1, 0, beside(6, -20_000), 6, 20},
		{"prefetch", fleet{slots: 2, prefetch: 40}, 1, 0, slices.Concat(beside(20, 2, -1), beside(30, 2)), 3, 3},
		{"one slot each", fleet{slots: 1}, 3, 0, beside(5, 700, -500), 3, 3},
		{"three culprits", fleet{slots: 4}, 2, 0, slices.Concat(beside(5, 2_000, -500), beside(5, 2_000, -100, -900)), 3, 12},
		{"crash limit 2", fleet{slots: 8}, 1, 2, beside(7, 1_000, -500), 2, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := c.fleet
			f.h = atLatestVersion(t)
			for range c.workers {
				f.start()
			}
			f.submit(oneTask(t, "t", dag.Options{Retry: dag.Retry{CrashLimit: c.limit}}), c.tasks...)
			f.run(f.h.Now + 20*3_600_000)
			for i, ms := range c.tasks {
				j := f.h.Job(fsmtest.JobID(fmt.Sprint("j", i)))
				if ms > 0 && j.State != record.JobSuccess {
					t.Errorf("healthy job %d is %s", i, j.State)
				}
				if ms < 0 && (j.State != record.JobFailure || !strings.Contains(j.Error.Err.Message, "task t crashed its worker")) {
					t.Errorf("poison job %d is %s: %v", i, j.State, j.Error)
				}
			}
			if f.kills < c.kills || f.kills > c.maxKills {
				t.Errorf("%d workers were killed, want %d to %d", f.kills, c.kills, c.maxKills)
			}
			f.h.Replay(7)
			if c.workers > 1 {
				f.h.CheckColdReplica()
			}
		})
	}
}

func TestSuspects_ShortItemsOfAMap(t *testing.T) {
	f := fleet{h: atLatestVersion(t), slots: 2, prefetch: 64}
	f.start()
	g := fsmtest.Build(t, "m", func(b *dag.Builder) {
		b.Output(b.Map("t", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Tolerate: 100}}))
	})
	f.apply(fsmtest.Submit("m", g, "["+strings.Repeat("2,", 30)+"-1"+strings.Repeat(",2", 49)+"]"))
	if len(f.h.Stretches) == 0 {
		t.Fatal("no items were dispatched together")
	}
	f.run(f.h.Now + 3_600_000)
	if s := f.h.Job(fsmtest.JobID("m")).Steps[0]; s.Succeeded != 79 || s.Dead != 1 || f.kills != 3 {
		t.Errorf("%d items succeeded and %d are dead, after %d kills", s.Succeeded, s.Dead, f.kills)
	}
	f.h.Replay(7)
}

func TestSuspects_OldWorkersKeepTheirCounting(t *testing.T) {
	f := fleet{h: atLatestVersion(t), slots: 4, old: true}
	f.start()
	f.submit(oneTask(t, "t", dag.Options{}), 4_000, 4_000, 4_000, -500)
	f.run(f.h.Now + 3_600_000)
	if f.h.M.State.JobsFailed != 4 || f.kills != 3 {
		t.Errorf("%d jobs failed after %d kills", f.h.M.State.JobsFailed, f.kills)
	}
}

func TestSuspects_CrashLimitOneMeansOneRun(t *testing.T) {
	f := fleet{h: atLatestVersion(t), slots: 2, prefetch: 10}
	session := f.start()
	f.submit(oneTask(t, "t", dag.Options{Retry: dag.Retry{CrashLimit: 1}}), 100, 100, 100, 100, 100)
	if len(f.runs) != 2 {
		t.Fatalf("%d tasks were dispatched to 2 slots", len(f.runs))
	}
	f.kill(session)
	f.run(f.h.Now + 60_000)
	if s := f.h.M.State; s.Grants != 5 || s.JobsFailed != 2 || s.JobsSucceeded != 3 {
		t.Errorf("%d dispatches, %d jobs failed, %d succeeded", s.Grants, s.JobsFailed, s.JobsSucceeded)
	}
}

func TestSuspects_MassLossDoesNotDelayRecovery(t *testing.T) {
	f := fleet{h: atLatestVersion(t), slots: 10}
	sessions := []uint64{f.start(), f.start(), f.start()}
	f.submit(oneTask(t, "t", dag.Options{}), slices.Repeat([]int{600_000}, 30)...)
	for round := range 2 {
		f.run(f.h.Now + 60_000)
		for _, s := range sessions {
			f.apply(fsmtest.Connected(s, false))
		}
		for i, s := range sessions {
			sessions[i] = f.kill(s)
		}
		f.run(f.h.Now + 1_000)
		if len(f.runs) != 30 {
			t.Errorf("%d of 30 tasks run a second after loss %d", len(f.runs), round+1)
		}
	}
}

// A task suspected of a crash can be paused or canceled while it waits to run in isolation, and runs
// after about a minute, whichever cluster version has made it a suspect.
func TestSuspects_WaitingForATrial(t *testing.T) {
	t.Run("version 5", func(t *testing.T) { waitForATrial(t, meta.Version5, meta.Version5, 1) })
	t.Run("upgraded", func(t *testing.T) { waitForATrial(t, meta.Version5, meta.Version, 1) })
	t.Run("upgraded from 6", func(t *testing.T) { waitForATrial(t, meta.Version6, meta.Version, 3) })
	t.Run("latest", func(t *testing.T) { waitForATrial(t, meta.Version, meta.Version, 3) })
}

func waitForATrial(t *testing.T, from, to uint32, group int) {
	f := fleet{h: fsmtest.NewHarness(t), slots: 20}
	f.apply(kernel.FinishUpgrade(from))
	session := f.start()
	f.submit(oneTask(t, "t", dag.Options{Retry: dag.Retry{CrashLimit: 2}}), slices.Repeat([]int{600_000}, 20)...)
	f.kill(session)
	f.run(f.h.Now + 1_000)
	if len(f.runs) != group {
		t.Fatalf("%d suspects run at once", len(f.runs))
	}
	f.apply(kernel.FinishUpgrade(to))
	waiting := f.waitingJobs(20)
	pause := func(resume bool) *fsmpb.Command {
		return &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: &fsmpb.PauseJob{Job: waiting[0][:], Resume: resume}}}
	}
	f.apply(pause(false), fsmtest.Cancel(waiting[1]))
	f.apply(pause(true))
	f.run(f.h.Now + 66_000)
	if len(f.runs) != 19 {
		t.Errorf("%d of 19 suspects run after a minute", len(f.runs))
	}
	f.h.Replay(5)
}

// waitingJobs returns those of the first n jobs that are not running.
func (f *fleet) waitingJobs(n int) (ids []record.JobID) {
	for i := range n {
		if id := fsmtest.JobID(fmt.Sprint("j", i)); !slices.ContainsFunc(f.runs, func(r fleetRun) bool { return r.Task.Job == id }) {
			ids = append(ids, id)
		}
	}
	return ids
}

func TestFailTask_StuckHandlerKeepsItsSlot(t *testing.T) {
	h := atLatestVersion(t)
	h.Apply(isolating(fsmtest.OpenWorker("w", 1, "t")))
	g := h.Apply(fsmtest.Submit("a", oneTask(t, "t", dag.Options{Retry: dag.Retry{FirstMS: 1}}), `1`)).Grants[0]
	stuck := fsmtest.Failure(g, "timeout", false)
	stuck.GetFailTask().Stuck = true
	h.Apply(stuck, stuck)
	h.Now += 1000
	if r := h.Apply(); len(r.Grants) > 0 || h.M.State.Failures != 1 {
		t.Fatalf("%d dispatches to a taken slot, %d failures", len(r.Grants), h.M.State.Failures)
	}
	if r := h.Apply(fsmtest.Failure(g, "timeout", false)); len(r.Grants) != 1 || r.Grants[0].Attempt != 2 {
		t.Errorf("after the handler has returned: %+v", r.Grants)
	}
}
