package fsmtest

import (
	"bytes"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Script tracks a random history on a Harness. Its methods that take a *rapid.T are actions for
// rapid's T.Repeat: each draws and applies commands, or skips if it has nothing to act on.
type Script struct {
	H           *Harness
	jobs        []record.JobID
	sessions    []uint64                // open sessions
	Held        []txn.Grant             // leases that workers hold
	endedLeases []txn.Grant             // leases that have ended
	fences      map[string]record.Fence // the newest fence of each task
	ended       map[record.JobID]record.JobState
	timedOut    []txn.Grant // leases revoked by a timeout, which still occupy a slot
	purged      []string    // names of purged jobs, which Submit may reuse
	names       map[record.JobID]string
	N           int

	Shapes []*dag.Graph // graphs that Submit draws from; nil means all
	Copies int          // speculative leases granted so far
	Joined int          // items reported together with an earlier item

	retains   bool // a retention policy may purge finished jobs
	schedules []string
}

// NewScript returns a script on an empty machine. The caller must close the machine, H.M.
func NewScript(t *testing.T, rt *rapid.T) *Script {
	h := &Harness{T: t, Fs: vfs.NewMem(), Now: 1_000_000, Hash: make(map[uint64]string)}
	h.M = h.Open(h.Fs, "state")
	return &Script{
		H: h, fences: make(map[string]record.Fence), ended: make(map[record.JobID]record.JobState),
		names: make(map[record.JobID]string),
	}
}

// ShortItems starts a history with a long map and a worker that prefetches, so that items are
// leased in ranges.
func (s *Script) ShortItems(rt *rapid.T) {
	s.Apply(kernel.FinishUpgrade(meta.Version))
	worker := s.Apply(OpenWorker("short", 2, "t", "u", "sum")).Answers[0].Session
	s.sessions = append(s.sessions, worker)
	s.Apply(Prefetch(worker, "default", 9))
	s.Shapes = []*dag.Graph{MapFold(s.H.T, 3, dag.Options{Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}})}
	s.Shapes = append(s.Shapes, Build(s.H.T, "two-folds", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "u", Input: dag.Input()})
		f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 3}})
		g := b.Fold("g", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 2}})
		b.Output(dag.Object(dag.Field{Name: "f", Of: f}, dag.Field{Name: "g", Of: g}))
	}), Build(s.H.T, "undone", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}}))
	}))
	for _, o := range []dag.Options{{RunAll: true}, {Tolerate: 3, MaxParallel: 7}, {Settled: true}} {
		o.Retry = dag.Retry{MaxAttempts: 1}
		s.Shapes = append(s.Shapes, MapFold(s.H.T, 3, o))
	}
	s.jobs = append(s.jobs, JobID("short"))
	s.names[JobID("short")] = "short"
	s.Apply(Submit("short", s.Shapes[rapid.IntRange(0, len(s.Shapes)-1).Draw(rt, "shape")],
		`[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24]`))
}

// SlowItems starts a history with a map of four items, of which two are done and two have
// speculative copies.
func (s *Script) SlowItems() {
	s.Apply(kernel.FinishUpgrade(meta.Version))
	for _, name := range []string{"slow1", "slow2"} {
		s.sessions = append(s.sessions, s.Apply(OpenWorker(name, 4, "t", "sum")).Answers[0].Session)
	}
	s.Shapes = []*dag.Graph{Slow(s.H.T)}
	s.jobs = append(s.jobs, JobID("slow"))
	s.names[JobID("slow")] = "slow"
	for _, g := range s.Apply(Submit("slow", s.Shapes[0], `[1,2,3,4]`)).Grants[:2] {
		s.Held = slices.DeleteFunc(s.Held, func(h txn.Grant) bool { return h.Fence == g.Fence })
		s.Apply(Complete(g, `1`))
	}
	s.H.Now += 1000
	s.Apply()
}

// Apply applies cmds as one entry, checks the fences and inputs of its grants, and updates the
// script's record of jobs, sessions and leases.
func (s *Script) Apply(cmds ...*fsmpb.Command) *txn.Result {
	r := s.H.Apply(cmds...)
	for i, g := range r.Grants {
		if g.Fence != (record.Fence{Index: r.Index, Pos: uint32(i)}) {
			s.H.T.Fatalf("grant %d of entry %d has fence %s", i, r.Index, g.Fence)
		}
		if old := s.fences[g.Task.String()]; g.Fence.Compare(old) <= 0 {
			s.H.T.Fatalf("task %s: fence %s after %s (guarantee 2)", g.Task, g.Fence, old)
		}
		s.fences[g.Task.String()] = g.Fence
		if b := s.H.M.Disk.Get(record.KeyTask(g.Task)); b != nil && job.DecodeTask(b).Fence != g.Fence {
			s.Copies++
		}
		s.H.Input(g)
		s.Held = append(s.Held, g)
	}
	for _, f := range r.Finished {
		s.ended[f.Job] = f.State
	}
	s.forgetTimedOut(r)
	s.syncJobs(r)
	for _, id := range r.ClosedSessions {
		s.sessions = slices.DeleteFunc(s.sessions, func(x uint64) bool { return x == id })
		s.Held = slices.DeleteFunc(s.Held, func(g txn.Grant) bool {
			if g.Session == id {
				s.endedLeases = append(s.endedLeases, g)
			}
			return g.Session == id
		})
	}
	if s.retains {
		s.dropRetired()
	}
	return r
}

// Upgrade raises the cluster to the latest version, so that the upgrade can fall anywhere in a
// history.
func (s *Script) Upgrade(t *rapid.T) {
	if s.H.M.Version() == meta.Version {
		t.Skip()
	}
	s.Apply(kernel.FinishUpgrade(meta.Version))
}

// Time advances the clock and applies an empty entry.
func (s *Script) Time(t *rapid.T) {
	s.H.Now += rapid.SampledFrom([]int64{1, 99, 100, 250, 1000, 60_000}).Draw(t, "ms")
	s.Apply()
}

// Snapshot replaces the machine by one restored from its snapshot.
func (s *Script) Snapshot(t *rapid.T) {
	var b bytes.Buffer
	want, _ := s.H.M.Hash()
	w, err := s.H.M.WriteSnapshot(&b)
	if err != nil {
		t.Fatal(err)
	}
	s.H.M.Close()
	s.H.Fs = vfs.NewMem()
	w2, err := fsm.RestoreSnapshot(s.H.Fs, "state", &b, txn.Options{})
	if err != nil || w2.Index != w.Index {
		t.Fatalf("restored %+v of %+v: %v", w2, w, err)
	}
	s.H.M = s.H.Open(s.H.Fs, "state")
	if got, _ := s.H.M.Hash(); got != want {
		t.Fatalf("restored hash %s, want %s", got, want)
	}
}

// Check verifies that no job is lost (guarantee 1) and that no final state has changed (guarantee
// 3).
func (s *Script) Check(t *rapid.T) {
	v := s.H.M.View()
	defer v.Close()
	for _, id := range s.jobs {
		_, st, err := v.JobHead(id)
		if err != nil {
			t.Fatalf("job %s is lost: %v (guarantee 1)", id, err)
		}
		if want, ok := s.ended[id]; ok && st != want {
			t.Fatalf("job %s went from %s to %s (guarantee 3)", id, want, st)
		}
	}
}

// Settle removes schedules and limits, resumes paused jobs, and completes every task until all jobs
// have finished. It fails if some never do (guarantees 1 and 7).
func (s *Script) Settle(t *rapid.T) {
	// No wall-clock date that the history has used lies beyond this offset.
	s.H.Ahead = maxClockOffset
	for _, name := range s.schedules {
		s.Apply(Unschedule(name))
	}
	s.removeLimits()
	s.Apply(OpenWorker("last", 50, "t", "u", "sum"))
	if s.H.M.Version() >= meta.Version3 {
		for _, version := range []string{"v1", "v2"} {
			c := OpenWorker("last "+version, 50, "t", "u", "sum")
			c.GetOpenSession().Version = version
			s.Apply(c)
		}
	}
	for n := 0; ; n++ {
		running := 0
		var cmds []*fsmpb.Command
		for _, id := range s.jobs {
			if _, ok := s.ended[id]; !ok {
				running++
			}
			if _, now, _ := s.H.M.Disk.JobHead(id); now == record.JobPaused {
				cmds = append(cmds, Resume(id))
			}
		}
		if running == 0 {
			return
		}
		if n > 3000 {
			t.Fatalf("%d jobs do not end\n%s", running, s.H.M.Dump())
		}
		for _, g := range s.Held {
			cmds = append(cmds, Complete(g, `[7]`))
		}
		s.Held = nil
		s.H.Now += 50
		s.Apply(cmds...)
	}
}

// forgetTimedOut moves the leases that a timeout has revoked out of Held. Reports under them are
// stale.
func (s *Script) forgetTimedOut(r *txn.Result) {
	for _, v := range r.Revokes {
		if v.Cause == job.CauseTimeout {
			s.Held = slices.DeleteFunc(s.Held, func(g txn.Grant) bool {
				if g.Fence == v.Fence {
					s.timedOut = append(s.timedOut, g)
				}
				return g.Fence == v.Fence
			})
		}
	}
}

// syncJobs updates the script's record of the jobs that an entry has purged or retried, which a
// redrive does without a command for each job.
func (s *Script) syncJobs(r *txn.Result) {
	s.jobs = slices.DeleteFunc(s.jobs, func(id record.JobID) bool {
		j := s.H.M.Disk.Get(record.KeyJob(id))
		if j == nil {
			delete(s.ended, id)
			s.purged = append(s.purged, s.names[id])
			return true
		}
		if s.ended[id] == record.JobFailure && !slices.ContainsFunc(r.Finished, func(f txn.Finished) bool { return f.Job == id }) {
			if _, now, _ := s.H.M.Disk.JobHead(id); now == record.JobRunning {
				delete(s.ended, id)
			}
		}
		return false
	})
}

// dropRetired forgets the finished jobs that retention has purged. A missing job that had not
// finished stays in the list, so that Check reports it as lost.
func (s *Script) dropRetired() {
	v := s.H.M.View()
	defer v.Close()
	s.jobs = slices.DeleteFunc(s.jobs, func(id record.JobID) bool {
		_, _, err := v.JobHead(id)
		_, ended := s.ended[id]
		if gone := err != nil && ended; gone {
			delete(s.ended, id)
			s.purged = append(s.purged, s.names[id])
			return true
		}
		return false
	})
}

// maxClockOffset is the largest offset of the wall clock in random histories, in milliseconds.
const maxClockOffset = 200_000

// Clocks steps the cluster's wall clock forward or back.
func (s *Script) Clocks(t *rapid.T) {
	s.H.Ahead = rapid.SampledFrom([]int64{0, 3000, -3000, maxClockOffset, -maxClockOffset}).Draw(t, "ahead")
	s.Apply()
}
