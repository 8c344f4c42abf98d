package view

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/unique"
)

// Holdup is what a job waits for in the end: the last link of its Chain. The zero value is unknown.
type Holdup struct {
	Job      record.JobID // the job itself, or one that it waits for
	Text     string
	UntilMS  int64      // when the wait ends by itself; 0: unknown
	Attempt  SlotHolder // if it runs
	Queued   bool       // it waits only for a slot
	Signal   bool       // it waits for a signal, without a timeout
	PausedMS int64      // since when it is paused
	Failures uint32     // of a task that backs off
	Stuck    bool       // it is held, or part of a deadlock
}

// Holdup returns what a job waits for. It is unknown for a job that is missing or damaged.
func (v View) Holdup(id record.JobID) (h Holdup, err error) {
	defer record.Catch(&err)
	chain, _ := v.Chain(id, "", nil) // one such job must not hide the problems of the others
	if len(chain) == 0 {
		return h, nil
	}
	e := chain[len(chain)-1]
	r := e.Reasons[0]
	// A map progresses as long as any of its items runs.
	running := slices.IndexFunc(e.Reasons, func(r Reason) bool { return r.Why == WhyRunning })
	if running >= 0 && e.JobState == record.JobRunning {
		r = e.Reasons[running]
	}
	h = Holdup{Job: e.Job, Text: r.Text, UntilMS: r.UntilMS}
	switch r.Why {
	case WhyRunning:
		h.Attempt = v.attemptOf(r)
	case WhyInLine, WhyNoFreeSlot:
		h.Queued = true
	case WhyWaiting:
		h.Signal = r.UntilMS == 0
	case WhyJobPaused:
		h.PausedMS = r.SinceMS
	case WhyRetry:
		h.Failures = v.failuresOf(e, r)
	case WhyHeld, WhyDeadlock:
		h.Stuck = true
	}
	return h, nil
}

func (v View) attemptOf(r Reason) SlotHolder {
	b := v.Disk.Get(record.KeyLease(r.Session, r.Fence))
	if b == nil {
		return SlotHolder{}
	}
	return v.slotHolder(dispatch.DecodeLease(b), r.Worker)
}

func (v View) failuresOf(e Explanation, r Reason) uint32 {
	j := job.ReadJob(v.Disk, e.Job)
	g := v.StoredGraph(j.Graph)
	step, _ := g.Lookup(e.Step)
	ref := j.Ref(uint32(step))
	if r.Shard != nil {
		ref.Shard = *r.Shard
	}
	tk := v.storedTask(j, g.Step(step), ref)
	if tk == nil || r.Subcode != subcode.AttemptFailed {
		return 0
	}
	return tk.Attempts
}

// ContendedKey is a unique key for which due jobs wait.
type ContendedKey struct {
	Holder  record.JobID
	Holdup  Holdup // of the holder
	Waiting uint64
	SinceMS int64    // when the first of them became due
	Limited bool     // a limit would hold that job back even if it had the key
	Lane    TaskLane // in which that job would start
	// Joined counts the waiting jobs that were created since RecentMS, the middle of that wait.
	Joined   uint64
	RecentMS int64

	first   record.JobID
	urgency int
}

// Limits on what a census reads of the keys that jobs wait for.
const (
	maxLinesRead   = 100_000
	maxWaitersRead = 16
	// maxLinesExplained applies to each namespace.
	maxLinesExplained = 100
	minLineWaitMS     = 1000
	// maxRecentMS limits the time over which a line's growth is measured.
	maxRecentMS = 3_600_000
)

func (c *census) addLines() {
	var lines []ContendedKey
	read := 0
	unique.EachLine(c.v.Disk, maxWaitersRead, func(holder record.JobID, waiting uint64, first []record.JobID) bool {
		if j, dueMS := c.firstDue(first); j != nil {
			lines = append(lines, ContendedKey{
				Holder: holder, Waiting: waiting, SinceMS: c.v.State.Shown(dueMS),
				first: j.ID, Lane: TaskLane{Route: c.firstRoute(j)}, urgency: c.urgency(holder),
			})
		}
		read++
		return read < maxLinesRead
	})
	slices.SortStableFunc(lines, func(a, b ContendedKey) int {
		return cmp.Or(cmp.Compare(b.urgency, a.urgency), cmp.Compare(a.SinceMS, b.SinceMS))
	})
	explained := map[string]int{}
	for _, line := range lines {
		if explained[line.Lane.Namespace] == maxLinesExplained {
			continue
		}
		explained[line.Lane.Namespace]++
		var err error
		line.Holdup, err = c.v.Holdup(line.Holder)
		record.Must(err)
		c.describeWaiters(&line)
		r := c.of(line.Lane.Route)
		r.ContendedKeys = append(r.ContendedKeys, line)
	}
}

// firstDue finds the first of some jobs that waits only for its key. It is nil if there is none.
func (c *census) firstDue(ids []record.JobID) (first *job.Job, dueMS int64) {
	for _, id := range ids {
		j := job.ReadJob(c.v.Disk, id)
		if j == nil || j.State != record.JobRunning || j.ByWall {
			continue
		}
		if dueMS = max(j.CreatedMS, j.NotBefore); c.nowMS-dueMS < minLineWaitMS {
			continue
		}
		return j, dueMS
	}
	return nil, 0
}

func (c *census) firstRoute(j *job.Job) nodestats.Route {
	if routes := c.jobs.shape(j).routes; len(routes) > 0 {
		return routes[0]
	}
	return nodestats.Route{Namespace: j.Namespace}
}

func (c *census) describeWaiters(line *ContendedKey) {
	if line.Lane.Task == "" {
		return
	}
	j := job.ReadJob(c.v.Disk, line.first)
	g := c.jobs.shape(j).graph
	line.Lane.Partition = c.v.partitionOf(j, g, 0)
	line.Limited = c.v.Machine.ThrottleOf(line.Lane.Route, line.Lane.Partition).Held
	waitedMS := c.nowMS - c.v.State.Elapsed(line.SinceMS)
	recentMS := c.nowMS - min(waitedMS/2, maxRecentMS)
	line.RecentMS = c.v.State.Shown(recentMS)
	line.Joined = unique.JoinedSince(c.v.Disk, j, g.Name, recentMS)
}

// urgency ranks a holder by its own record, so that many which wait for signals hide no stuck one.
func (c *census) urgency(holder record.JobID) (rank int) {
	j := job.ReadJob(c.v.Disk, holder)
	if j == nil {
		return 0
	}
	for i := range j.Steps {
		switch state := j.Steps[i].State; {
		case j.State == record.JobPaused, state == record.TaskRetry:
			return 2
		case state == record.TaskStarted:
			rank = 1
		}
	}
	return rank
}
