// Package workflowmodel is a reference interpreter of workflows: a second, naive implementation of
// the manual that the state machine is compared with. It shares no code with the state machine and
// uses only the plain data types of package dag.
//
// Check reads a History, which is what operators and workers saw of a cluster, and reports the
// first thing that the manual does not allow: a task that may not run, a wrong input or idempotency
// key, a task that should run and does not, or a wrong state or result of a job.
//
// The interpreter keeps no counters or indexes. After every event it scans all steps of all jobs
// until nothing changes. Where the manual leaves an order open, it calls choose, and Check searches
// for choices that explain the history.
//
// The tests of this package generate the histories and run them on the real state machine.
package workflowmodel

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/fanfold/fanfold/dag"
)

// History is a list of rounds. Jobs are named by their path: A/b is the child job of step b of job
// A, A/b[2] that of its third item, A/b' the one that replaced A/b, and A! the latest compensation
// job of A. JSON documents are decoded as by encoding/json.
type History []Round

// Round is one log entry with commands, followed by the empty entries that the cluster needs to
// become idle.
type Round struct {
	NowMS    int64
	Commands []Command
	Grants   [][]Grant  // by entry
	Revoked  []int      // leases
	Jobs     []JobState // those that changed
}

// Command is something that an operator, a worker or the environment did. See world.apply for the
// verbs and the fields that each uses.
type Command struct {
	Verb, Job, Step, Name string
	Subject, Key          string // of a signal
	Lease                 int
	N                     int64
	Value, Signal         any
	Results               map[string]any
	Submit                *Submission
	Accepted              bool
}

// Submission is a workflow with the options of its job. Zero means none.
type Submission struct {
	Graph                               *dag.Graph
	Version                             string
	StartInMS, StartWithinMS, TimeoutMS int64
}

// Grant is an attempt that a worker received.
type Grant struct {
	Lease                                int
	Job, Step, Task, Queue, Version, Key string
	Shard                                uint64
	Input                                any
	Saved                                bool
}

// JobState is a job as `fanfold job show` and `job result` show it.
type JobState struct {
	Job, State string
	Result     any
}

// Difference is the first point at which a history departs from the model.
type Difference struct {
	Round int
	Rule  string // the format of Text: equal for differences of one kind
	Text  string
}

func (d *Difference) Error() string { return fmt.Sprintf("round %d: %s", d.Round, d.Text) }

func differ(format string, args ...any) {
	panic(&Difference{Rule: format, Text: fmt.Sprintf(format, args...)})
}

// unspecified is the panic that ends a replay without a difference. The manual does not say what
// happens after the purge of a job that other jobs still need.
type unspecified struct{}

func (w *world) replay(h History) (d *Difference) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case unspecified:
			w.standing = nil
		case *Difference:
			d, r.Round = r, w.round
		default:
			panic(r)
		}
	}()
	for ; w.round < len(h); w.round++ {
		r := &h[w.round]
		w.explained = 0
		clear(w.asked)
		clear(w.lagging)
		w.failing = map[string]bool{}
		for _, seen := range r.Jobs {
			w.failing[seen.Job] = seen.State == "FAILURE"
		}
		w.now = r.NowMS
		w.settle(true)
		w.fireTimers()
		for i := range r.Commands {
			w.apply(&r.Commands[i])
			w.explained++
			w.settle(true)
			w.expireRetries()
		}
		for entry, grants := range r.Grants {
			if entry > 0 {
				w.overdue = maps.Clone(w.postponed)
				w.settle(true)
				w.fireTimers()
				w.overdue = nil
			}
			for i := range grants {
				w.grant(&grants[i])
				w.explained++
			}
		}
		w.finishRound()
		w.compare(r)
	}
	return nil
}

// grant checks that an attempt may run, with this input and key, and starts it.
func (w *world) grant(g *Grant) {
	s, t := w.runnable(g)
	if t == nil {
		w.finishRound()
		s, t = w.runnable(g)
		if t == nil {
			differ("%s %s[%d] runs, but may not", g.Job, g.Step, g.Shard)
		}
	}
	j, input := s.job, s.inputOf(t)
	switch {
	case !equal(g.Input, input):
		differ("%s %s[%d] has the input %s, want %s", g.Job, g.Step, g.Shard, text(g.Input), text(input))
	case g.Task != t.name:
		differ("%s %s[%d] runs the task %s, want %s", g.Job, g.Step, g.Shard, g.Task, t.name)
	case g.Queue != s.queue():
		differ("%s %s[%d] runs in the queue %s, want %s", g.Job, g.Step, g.Shard, g.Queue, s.queue())
	case j.version != "" && g.Version != j.version:
		differ("%s %s[%d] runs on version %q, want %q", g.Job, g.Step, g.Shard, g.Version, j.version)
	case g.Saved != t.saved:
		differ("%s %s[%d] has a checkpoint: %v, want %v", g.Job, g.Step, g.Shard, g.Saved, t.saved)
	case t.key != "" && g.Key != t.key:
		differ("%s %s[%d] has the key %s, want %s as before", g.Job, g.Step, g.Shard, g.Key, t.key)
	case t.key == "" && !w.mayUseKey(g.Key, s, input):
		differ("%s %s[%d] has the key %s again, want a new one", g.Job, g.Step, g.Shard, g.Key)
	}
	w.usedKeys[g.Key] = t
	t.key = g.Key
	t.input = input
	t.state = running
	t.ran = true
	t.queueLimit = 0
	s.began = true
	t.firstAt = cmp.Or(t.firstAt, w.now)
	j.startBy = 0
	l := &lease{step: s, task: t, grantedAt: w.now}
	if o := s.Options; o.HardTimeoutMS > 0 || o.TimeoutMS > 0 {
		l.limit = w.now + cmp.Or(o.HardTimeoutMS, o.TimeoutMS+20_000)
	}
	t.leases = append(t.leases, l)
	w.leases = append(w.leases, l) // leases are numbered in the order of their grants
	if s.Undo != nil {
		w.standing[t.key] = true
	}
}

// mayUseKey reports whether a task that starts clean may have a key: a new one, or that of a failed task
// with the same input, unless that was compensated.
func (w *world) mayUseKey(key string, s *step, input any) bool {
	old := w.usedKeys[key]
	return old == nil || (old.state != ok && equal(old.input, input) && (s.Undo == nil || w.standing[key]))
}

func (w *world) runnable(g *Grant) (*step, *task) {
	if j := w.byName[g.Job]; j != nil {
		if s := j.step(g.Step); s != nil && w.mayDispatch(s) {
			for _, t := range s.tasks {
				second := s.Options.CopySlow && !s.Options.AtMostOnce && len(t.leases) == 1 && !t.saved
				// The limit does not hold back items that had begun before it was lowered, nor the
				// nodes of a fold that wait for other tasks.
				unlimited := (s.maxParallel != 0 && t.key != "") || (s.Kind == dag.StepFold && (s.streamsFrom() != nil || t.shard>>48 > 1))
				if t.shard == g.Shard && (second || (t.state == ready && (s.count(running)-s.merging() < s.parallel() || unlimited))) {
					return s, t
				}
			}
		}
	}
	return nil, nil
}

// mayDispatch reports whether the ready tasks of a step may go to a worker now.
func (w *world) mayDispatch(s *step) bool {
	return s.job.state == "RUNNING" && !s.job.paused && s.state == active && !s.hasChildren() &&
		!w.pausedQueues[s.queue()] && s.job.version != VersionWithoutWorkers
}

// VersionWithoutWorkers is a version that jobs may be pinned to and no worker has. All other tasks
// find a free worker at once.
const VersionWithoutWorkers = "v0"

// compare checks the cluster once it is idle: every task that may run is running, and every job is
// in the expected state.
func (w *world) compare(r *Round) {
	for _, n := range r.Revoked {
		w.explained++
		w.leases[n].revoked = true
		if w.leases[n].live() {
			differ("the attempt of %s %s is revoked, but is still needed", w.leases[n].step.job.name, w.leases[n].step.Name)
		}
	}
	for _, l := range w.leases {
		if !l.live() && !l.returned && !l.revoked {
			differ("the attempt of %s %s is not revoked", l.step.job.name, l.step.Name)
		}
	}
	var first *Difference
	// Each difference subtracts one from this, so that the search sees progress when it removes
	// one.
	w.explained += 1000
	note := func(format string, args ...any) {
		w.explained--
		if first == nil {
			first = &Difference{Rule: format, Text: fmt.Sprintf(format, args...)}
		}
	}
	for _, seen := range r.Jobs {
		w.seen[seen.Job] = seen
		if w.byName[seen.Job] == nil {
			note("job %s exists, but should not", seen.Job)
		}
	}
	for _, j := range w.jobs {
		if j.purged || w.byName[j.name] != j {
			continue
		}
		seen, want := w.seen[j.name], j.state
		if j.paused && want == "RUNNING" {
			want = "PAUSED"
		}
		if seen.State != want {
			note("job %s is %s, want "+want, j.name, cmp.Or(seen.State, "missing"))
		}
		if want == "SUCCESS" && j.compensates == nil && !equal(seen.Result, j.result) {
			note("job %s has the result %s, want %s", j.name, text(seen.Result), text(j.result))
		}
		for _, s := range j.steps {
			if w.mayDispatch(s) && s.count(ready) > 0 && s.count(running)+s.count(backoff) < s.parallel() {
				note("%s %s must run, but does not", j.name, s.Name)
			}
		}
	}
	if first != nil {
		panic(first)
	}
}
