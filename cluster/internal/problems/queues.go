package problems

import (
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Shorter waits are normal: limits throttle briefly all day, and queues have bursts.
const (
	throttledAfter = 5 * time.Second
	backedUpAfter  = time.Minute
)

// oldest returns the oldest of the tasks that pick returns for the routes of a queue.
func (f *Facts) oldest(queue string, pick func(*fsm.WaitingRoute) fsm.WaitingTask) (oldest fsm.WaitingTask) {
	for i := range f.routes[queue] {
		oldest = older(oldest, pick(&f.routes[queue][i]))
	}
	return oldest
}

func older(a, b fsm.WaitingTask) fsm.WaitingTask {
	if a.SinceMS == 0 || (b.SinceMS != 0 && b.SinceMS < a.SinceMS) {
		return b
	}
	return a
}

func freeTask(r *fsm.WaitingRoute) fsm.WaitingTask { return r.Free }

func throttledTask(r *fsm.WaitingRoute) fsm.WaitingTask { return r.Throttled }

func anyTask(r *fsm.WaitingRoute) fsm.WaitingTask { return older(r.Free, r.Throttled) }

// eachQueue collects the problems that find returns for the queues with waiting tasks.
func (f *Facts) eachQueue(find func(*apiv1.Queue) *apiv1.Problem) (all []found) {
	for _, q := range f.Queues {
		if q.GetPending() == 0 {
			continue
		}
		if p := find(q); p != nil {
			p.Queue = q.GetName()
			all = append(all, found{p, p.Queue})
		}
	}
	return all
}

func (f *Facts) waiting(tasks uint64, t fsm.WaitingTask) string {
	if t.SinceMS == 0 {
		return humanize.Plural(tasks, "task") + " waiting."
	}
	return fmt.Sprintf("%s waiting, the oldest for %s.", humanize.Plural(tasks, "task"), f.age(t.SinceMS))
}

// partOf names the top-level job that a waiting task holds up, if the task is not its own.
func partOf(t fsm.WaitingTask) string {
	if t.Top == t.Job {
		return ""
	}
	return " It is " + describe(t.Subject) + "."
}

func (f *Facts) queuesWithoutWorkers() []found {
	return f.eachQueue(func(q *apiv1.Queue) *apiv1.Problem {
		t := f.oldest(q.GetName(), func(r *fsm.WaitingRoute) (t fsm.WaitingTask) {
			if r.QueueWorkers == 0 {
				t = anyTask(r)
			}
			return t
		})
		if t.SinceMS == 0 {
			return nil
		}
		// Throttled tasks give an autoscaler no reason to start a worker.
		stalled := f.unserved(f.oldest(q.GetName(), freeTask), metrichistory.Key{Queue: q.GetName()}) &&
			!f.ranLately(q.GetName())
		return about(&apiv1.Problem{
			Severe: stalled && !q.GetPaused(), Title: "Queue " + q.GetName() + " has no workers",
			Evidence: f.waiting(q.GetPending(), t) + partOf(t), SinceMs: t.SinceMS,
			Advice: "Start a worker for the queue, or add it to a worker's queues.", Command: f.command("explain", t.Top.String()),
		}, t.Subject)
	})
}

// unserved reports whether a task, or others before it, have lacked a worker for stalledAfter.
func (f *Facts) unserved(t fsm.WaitingTask, k metrichistory.Key) bool {
	return f.lasts(t.SinceMS, stalledAfter) || (t.SinceMS != 0 && f.neverStarts(k))
}

// ranLately reports whether a queue had a worker within stalledAfter, however old its backlog is.
func (f *Facts) ranLately(queue string) bool {
	return slices.ContainsFunc(f.intervals(metrichistory.Key{Queue: queue}), func(in metrichistory.Interval) bool {
		return in.Started+in.Succeeded > 0 && !f.lasts(in.EndMS, stalledAfter)
	})
}

// tasksWithoutWorkers finds the tasks that none of their queue's workers can run.
func (f *Facts) tasksWithoutWorkers() (all []found) {
	for _, r := range f.Waiting {
		if r.Workers > 0 || r.QueueWorkers == 0 {
			continue
		}
		t, name, advice := anyTask(&r), r.Task, "Start a worker for it in that queue, or check its name."
		if r.Version != "" {
			name, advice = r.Task+" in version "+r.Version, "Start a worker of that version, or move the jobs to another version."
		}
		count := humanize.Plural(r.Tasks, "task")
		if r.More {
			count = "Over " + count
		}
		all = append(all, found{about(&apiv1.Problem{
			Severe: f.unserved(r.Free, metrichistory.Key{Task: r.Task}) && !f.queues[r.Queue].GetPaused(),
			Title:  "No worker runs task " + name, Queue: r.Queue, Task: r.Task, SinceMs: t.SinceMS,
			Evidence: fmt.Sprintf("%s waiting in queue %s, the oldest for %s.%s", count, r.Queue, f.age(t.SinceMS), partOf(t)),
			Advice:   advice, Command: f.command("explain", t.Top.String()),
		}, t.Subject), name})
	}
	return append(all, f.laterWithoutWorkers()...)
}

func (f *Facts) pausedQueues() []found {
	return f.eachQueue(func(q *apiv1.Queue) *apiv1.Problem {
		if !q.GetPaused() {
			return nil
		}
		return &apiv1.Problem{
			Title: "Queue " + q.GetName() + " is paused", Evidence: f.waiting(q.GetPending(), f.oldest(q.GetName(), anyTask)),
			Advice: "Resume it when its tasks may run.", Command: f.commandOn(q.GetName(), "queue", "resume"),
		}
	})
}

func (f *Facts) throttledQueues() []found {
	return f.eachQueue(func(q *apiv1.Queue) *apiv1.Problem {
		if q.GetThrottledWaitMs() < throttledAfter.Milliseconds() {
			return nil
		}
		p := &apiv1.Problem{
			Title: "Queue " + q.GetName() + " is throttled", SinceMs: f.NowMS - q.GetThrottledWaitMs(),
			Advice: "Wait, or raise the limit.", Command: f.command("limit", "list"),
		}
		p.Evidence = fmt.Sprintf("%s waiting; a limit has held the oldest back for %s.", humanize.Plural(q.GetPending(), "task"), f.age(p.SinceMs))
		r := f.mostUrgent(q.GetName(), throttledTask)
		if r == nil {
			return p
		}
		t := r.Throttled
		p.Severe = f.stalled(r.Task, t) && !q.GetPaused()
		p.Evidence += " " + sentence(t.Limit)
		if l := t.Throttle.Limit; l == nil || l.GetKind() == fsmpb.LimitKind_LIMIT_KIND_PAUSE {
			f.describePause(p, r)
		}
		f.describeHolder(p, t)
		return p
	})
}

// backedUpQueues finds the queues in which tasks wait long for a slot. Tasks that wait for anything
// else do not count.
func (f *Facts) backedUpQueues() []found {
	return f.eachQueue(func(q *apiv1.Queue) *apiv1.Problem {
		waitsForSlot := func(r *fsm.WaitingRoute) (t fsm.WaitingTask) {
			if r.Workers > 0 && !r.Isolated {
				t = r.Free
			}
			return t
		}
		t := f.oldest(q.GetName(), waitsForSlot)
		routes := f.routes[q.GetName()]
		other := func(r fsm.WaitingRoute) bool { return r.Workers == 0 || r.Isolated }
		partial := func(r fsm.WaitingRoute) bool { return r.MoreLanes }
		if q.GetThrottledWaitMs() == 0 && slices.ContainsFunc(routes, partial) && !slices.ContainsFunc(routes, other) {
			t.SinceMS = min(t.SinceMS, f.NowMS-q.GetOldestWaitMs()) // Waiting covers only some fairness keys
		}
		lateRoute := func(r fsm.WaitingRoute) bool {
			return !other(r) && (f.lateForSlot(q, r.Free) || f.lateForSlot(q, r.Behind))
		}
		late := f.lateForSlot(q, t) || slices.ContainsFunc(routes, lateRoute)
		if q.GetPaused() || !(late || f.lasts(t.SinceMS, backedUpAfter)) {
			return nil
		}
		advice := "Add workers or slots."
		if q.GetFree() > 0 {
			advice = "Some slots are free, so find out why the oldest task cannot use them."
		}
		p := about(&apiv1.Problem{
			Title: "Queue " + q.GetName() + " is backed up", SinceMs: t.SinceMS, Advice: advice, Command: f.explain(t.Subject),
			Evidence: fmt.Sprintf("%s %d of its %s in use.", f.waiting(q.GetPending(), t), q.GetSlots()-q.GetFree(), humanize.Plural(q.GetSlots(), "slot")),
		}, t.Subject)
		if late {
			p.Severe = true
			p.Evidence += missedTarget(q)
			p.Advice += " If this wait is acceptable, give the queue a higher latency target."
		}
		if r := f.mostUrgent(q.GetName(), waitsForSlot); r != nil && f.stalled(r.Task, r.Free) {
			p.Severe = true
			f.describeHolder(p, r.Free)
		}
		return p
	})
}

func (f *Facts) isolatingQueues() []found {
	return f.eachQueue(func(q *apiv1.Queue) *apiv1.Problem {
		t := f.oldest(q.GetName(), func(r *fsm.WaitingRoute) (t fsm.WaitingTask) {
			if r.Isolated {
				t = anyTask(r)
			}
			return t
		})
		if t.SinceMS == 0 {
			return nil
		}
		return about(&apiv1.Problem{
			Title: "Queue " + q.GetName() + " is isolating tasks", Command: f.explain(t.Subject),
			Evidence: fmt.Sprintf("Workers were lost repeatedly while they held %s, now waiting to run apart from others. The first is %s.",
				humanize.Plural(max(q.GetIsolated(), 1), "task"), describe(t.Subject)),
			Advice: "Look for crashes in the workers' logs. If the workers were evicted, wait, or run fanfold job retry-now on a waiting job.",
		}, t.Subject)
	})
}

// pastWaits finds the queues that had one of the problems above and have caught up. The history
// shows how long their tasks waited, but not why.
func (f *Facts) pastWaits() (all []found) {
	for _, line := range f.Timelines {
		stillWaits := f.queues[line.Queue].GetOldestWaitMs() >= throttledAfter.Milliseconds()
		if line.Queue == "" || stillWaits {
			continue
		}
		var longest, endedMS int64
		for _, in := range line.Intervals {
			// Percentiles are approximate, so a wait that raised no alarm must not count.
			if wait := int64(in.WaitP99); wait >= backedUpAfter.Milliseconds()*115/100 && !f.lasts(in.EndMS, endedFor) {
				longest, endedMS = max(longest, wait), min(in.EndMS, f.NowMS)
			}
		}
		if endedMS != 0 {
			all = append(all, found{&apiv1.Problem{
				Title: "Queue " + line.Queue + " had long waits", Queue: line.Queue, EndedMs: endedMS, Command: f.commandOn(line.Queue, "queue", "show"),
				Evidence: fmt.Sprintf("Tasks waited about %s. It caught up %s ago.", humanize.Millis(longest), f.age(endedMS)),
			}, line.Queue})
		}
	}
	return all
}
