package view

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/rarekeyindex"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// The state counts the tasks that wait in a queue, but not those that back off, are delayed or keep
// restarting. Counters for them would cost every task something. Each has a timer or a lease,
// though, so a census finds them without reading any other job.

// RouteCensus describes the tasks of one route that are not in their queue. It leaves out paused
// jobs.
type RouteCensus struct {
	nodestats.Route
	Retrying uint64 // tasks that back off and have failed before
	Later    uint64 // tasks that back off or snooze, and those of the next maxDelayedRead delayed jobs
	// CommonError is the most common error among maxErrorsRead of the retrying tasks.
	CommonError       string
	CommonFingerprint uint64
	// MostFailed is the task with the most failed attempts, and MostRestarted the running task that
	// workers have released most often since it last saved progress.
	MostFailed, MostRestarted repeatedTask
	// ContendedKeys are the keys whose first due job would start with this route.
	ContendedKeys []ContendedKey
	// Failing has up to maxErrorsRead of the tasks that have failed, and back off or run again.
	Failing []failingTask

	errors     map[uint64]int // by fingerprint
	errorsRead int
	mostErrors int
}

// failingTask has what tells a bad input from an outage.
type failingTask struct {
	BeganMS        int64  // of its first attempt
	ItemsSucceeded uint64 // in its map
	// MayBlock says that its map or list may start no more items while those that fail are retried.
	MayBlock bool
}

// repeatedTask is a task whose attempts keep ending in the same way.
type repeatedTask struct {
	Subject
	Times           uint32 // 0: there is no such task
	FirstMS, LastMS int64  // when the first and the latest of those attempts ended
	DueMS           int64  // of the next attempt; 0: it is running
}

const (
	maxDelayedRead = 100_000
	maxErrorsRead  = 100
	// censusBatch is how many tasks are sorted at a time, so that their jobs are read in key order.
	censusBatch = 1 << 16
	// minStartedMS tells a started attempt from a prefetched one, which is released within 50 ms.
	minStartedMS = 1000
)

// Census returns the routes of all namespaces that have tasks outside their queues, sorted by name.
// It reads all of those tasks, so callers should limit how often they call it.
func (v View) Census(wallMS int64) (all []*RouteCensus, err error) {
	defer record.Catch(&err)
	c := census{v: v, jobs: v.Summarizer(), nowMS: v.State.Elapsed(wallMS), routes: map[nodestats.Route]*RouteCensus{}}
	c.failingChildren = map[record.TaskRef]uint32{}
	delayed := 0
	for _, tag := range []byte{record.TagTimer, record.TagWall} {
		timers := store.Selection{Low: []byte{tag}, High: []byte{tag + 1}, Classes: rarekeyindex.TaskTimers}
		v.Disk.Store.Select(timers, func(k, _ []byte) bool {
			switch _, kind, ref := record.ParseTimer(k); {
			case kind == record.TimerBackoff:
				c.add(censusTask{ref: ref})
			case kind == record.TimerStartJob && delayed < maxDelayedRead:
				delayed++
				c.add(censusTask{ref: ref, delayed: true})
			}
			return true
		})
	}
	for _, b := range v.Disk.ScanTag(record.TagLease) {
		if l := dispatch.DecodeLease(b); !l.Revoked {
			c.add(censusTask{ref: l.Ref, grantedMS: l.GrantedMS})
		}
	}
	c.flush()
	c.addLines()
	return slices.SortedFunc(maps.Values(c.routes), func(a, b *RouteCensus) int { return a.Compare(b.Route) }), nil
}

type census struct {
	v      View
	jobs   *Summarizer
	nowMS  int64 // elapsed time
	batch  []censusTask
	routes map[nodestats.Route]*RouteCensus

	failingChildren map[record.TaskRef]uint32 // by the step of their list
}

type censusTask struct {
	ref       record.TaskRef
	delayed   bool  // ref stands for its whole job
	grantedMS int64 // of a running task
}

func (c *census) add(t censusTask) {
	c.batch = append(c.batch, t)
	if len(c.batch) == censusBatch {
		c.flush()
	}
}

func (c *census) flush() {
	slices.SortFunc(c.batch, func(a, b censusTask) int { return a.ref.Compare(b.ref) })
	it := c.v.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	var j *job.Job
	for _, t := range c.batch {
		if j == nil || j.ID != t.ref.Job {
			j = nil // it refers to the iterator's buffer
			if !it.SeekGE(record.KeyJob(t.ref.Job)) || record.ParseJobKey(it.Key()) != t.ref.Job {
				continue
			}
			j = c.jobs.withAllSteps(job.DecodeJob(t.ref.Job, it.Value()))
		}
		if j.State == record.JobRunning {
			c.count(j, t)
		}
	}
	c.batch = c.batch[:0]
}

func (c *census) of(r nodestats.Route) *RouteCensus {
	if c.routes[r] == nil {
		c.routes[r] = &RouteCensus{Route: r, errors: map[uint64]int{}}
	}
	return c.routes[r]
}

func (c *census) count(j *job.Job, t censusTask) {
	shape := c.jobs.shape(j)
	if t.delayed {
		for _, r := range shape.routes {
			c.of(r).Later++
		}
		return
	}
	step := &shape.graph.Steps[t.ref.Step]
	tk := c.v.storedTask(j, step, t.ref)
	if tk == nil || (tk.State != record.TaskRetry && tk.Tries == 0) {
		return
	}
	if step.Function() && c.v.holdOf(j, t.ref.Step) != nil {
		return // HeldFunctions has it
	}
	route := shape.steps[t.ref.Step]
	if step.Kind == dag.StepFold && dag.NodeOf(t.ref.Shard).Level > 1 {
		route.Task = cmp.Or(step.Merge, step.Task)
	}
	r := c.of(route)
	if tk.State == record.TaskRetry {
		r.Later++
		if tk.Attempts > 0 {
			r.Retrying++
			c.sampleError(r, t.ref)
		}
	} else if tk.Tries > r.MostRestarted.Times {
		c.noteRestarts(r, t.ref, step, tk)
	}
	if tk.Attempts > 0 && len(r.Failing) < maxErrorsRead {
		r.Failing = append(r.Failing, c.failingTask(j, step, t.ref))
	}
	if tk.Attempts > r.MostFailed.Times {
		c.noteFailures(r, t, tk)
	}
}

func (c *census) failingTask(j *job.Job, step *dag.Step, ref record.TaskRef) failingTask {
	first, _ := job.ReadAttempt(c.v.Disk, ref, 1)
	t := failingTask{BeganMS: c.v.State.Shown(cmp.Or(first.Began, j.CreatedMS))}
	if !step.Single() {
		if b := c.v.Disk.Get(record.KeyGroup(ref.Job, ref.Step)); b != nil {
			g := job.DecodeGroup(b)
			t.ItemsSucceeded = g.Ok
			t.MayBlock = g.Waiting() > 0
		}
	} else if c.v.isItem(j) {
		list, _ := j.PlaceInParent()
		list.Shard = 0
		c.failingChildren[list]++
		parallel := c.v.Ancestry().Job(list.Job).Plan.Steps[list.Step].Opts.MaxParallel
		t.MayBlock = parallel > 0 && c.failingChildren[list] >= parallel
	}
	return t
}

// storedTask returns nil for an item that has no record.
func (v View) storedTask(j *job.Job, step *dag.Step, ref record.TaskRef) *job.Task {
	if step.Single() {
		return &j.Steps[ref.Step].Task
	}
	if b := v.Disk.Get(record.KeyTaskPart(record.PartTask, ref)); b != nil {
		return job.DecodeTask(b)
	}
	return nil
}

func (c *census) sampleError(r *RouteCensus, ref record.TaskRef) {
	if r.errorsRead == maxErrorsRead {
		return
	}
	r.errorsRead++
	e := c.v.lastError(ref)
	fingerprint := job.ErrorGroup(e, c.v.State.Version)
	r.errors[fingerprint]++
	if n := r.errors[fingerprint]; n > r.mostErrors {
		r.mostErrors = n
		r.CommonFingerprint = fingerprint
		r.CommonError = wording.Message(e.GetType(), refusal.Truncate(e.GetMessage(), errorPrefixBytes))
	}
}

// noteFailures makes a task the one with the most failures, unless it has got past them.
func (c *census) noteFailures(r *RouteCensus, t censusTask, tk *job.Task) {
	last, ok := job.ReadAttempt(c.v.Disk, t.ref, tk.Tries)
	snoozed := tk.State == record.TaskRetry && last.Fence != tk.Fence
	// A running attempt is expected to fail too, until it has clearly outlasted the previous one.
	outlasted := tk.State != record.TaskRetry && c.nowMS-t.grantedMS > 2*(last.Ended-last.Began)+minStartedMS
	if !ok || last.Why > job.EndWorkerLost || snoozed || outlasted {
		return
	}
	first, _ := job.ReadAttempt(c.v.Disk, t.ref, 1)
	shown := c.v.State.Shown
	r.MostFailed = repeatedTask{
		Subject: c.v.subject(t.ref), Times: tk.Attempts,
		FirstMS: shown(first.Ended), LastMS: shown(last.Ended), DueMS: shown(tk.Due),
	}
}

// noteRestarts counts the latest attempts of a task that were started, saved nothing and were
// released.
func (c *census) noteRestarts(r *RouteCensus, ref record.TaskRef, step *dag.Step, tk *job.Task) {
	var found repeatedTask
	saved := c.v.lastSaveIndex(ref, step, tk)
	for n := tk.Tries; n > 0; n-- {
		a, ok := job.ReadAttempt(c.v.Disk, ref, n)
		if !ok || a.Why != job.EndReleased || a.Fence.Index <= saved {
			break
		}
		if a.Ended-a.Began >= minStartedMS {
			found.Times++
			found.FirstMS = c.v.State.Shown(a.Ended)
			found.LastMS = max(found.LastMS, found.FirstMS)
		}
	}
	if found.Times > r.MostRestarted.Times {
		found.Subject = c.v.subject(ref)
		r.MostRestarted = found
	}
}

// lastSaveIndex returns the log index that granted the latest attempt to save progress, or 0.
func (v View) lastSaveIndex(ref record.TaskRef, step *dag.Step, tk *job.Task) (index uint64) {
	if step.Function() {
		index = job.ReadJournal(v.Disk, ref).Fence.Index
	}
	if tk.Saves > 0 {
		prefix := record.KeyTaskPart(record.PartSaved, ref)
		v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(_, b []byte) bool {
			index = max(index, job.DecodeCheckpoint(b).Fence.Index)
			return true
		})
	}
	return index
}
