package problems

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// LongAttempt is the age from which an attempt can be a problem.
	LongAttempt = 20 * time.Second
	// An attempt is slow if it has run slowFactor times as long as is usual. Without minSiblings
	// finished items of its own map to compare it with, it must also have run for slowAfter.
	slowFactor  = 5
	minSiblings = 3
	slowAfter   = time.Minute
	// usualOver is the span of a task's latest successes that says what is usual.
	usualOver = 10 * time.Minute
	// lossMatters is how long a lost worker counts as a current problem.
	lossMatters = 10 * time.Minute
)

func (f *Facts) stuckWorkers() (all []found) {
	for _, a := range f.Attempts {
		if !a.TimedOut {
			continue
		}
		all = append(all, found{about(&apiv1.Problem{
			Severe: true, Title: "Worker " + a.Worker + " is stuck", Worker: a.Worker, Task: a.Task,
			Evidence: fmt.Sprintf("%s held by handlers that ignore their timeout. The oldest, of task %s, has run for %s.",
				humanize.Plural(uint64(a.Like), "slot"), a.Task, f.age(a.SinceMS)),
			Advice: "Make the handler return when its context ends, and restart the worker.", Command: f.command("worker", "list"),
		}, a.Subject), a.Worker})
	}
	return all
}

// attemptsNotStopping finds the handlers that ignore the end of their job, and so hold up its
// compensation.
func (f *Facts) attemptsNotStopping() (all []found) {
	for _, a := range f.Attempts {
		if !f.lasts(a.CanceledMS, LongAttempt) {
			continue
		}
		all = append(all, found{about(&apiv1.Problem{
			Title: "Worker " + a.Worker + " has not stopped task " + a.Task, Worker: a.Worker, Task: a.Task, SinceMs: a.CanceledMS,
			Evidence: fmt.Sprintf("It still runs %s. The job ended %s ago, and any compensation waits for the handler.",
				describe(a.Subject), f.age(a.CanceledMS)),
			Advice: "Make the handler return when its context ends, or restart the worker.", Command: f.command("explain", a.Top.String()),
		}, a.Subject), a.Task + " on " + a.Worker})
	}
	return all
}

func (f *Facts) slowAttempts() (all []found) {
	for _, a := range f.Attempts {
		if a.TimedOut || a.CanceledMS != 0 || a.Step == "" {
			continue
		}
		usual, measure := a.SiblingMS, "nine in ten of the finished items took at most"
		if a.Siblings < minSiblings {
			var known bool
			if usual, known = f.usualMS(a.Task); !known || !f.lasts(a.SinceMS, slowAfter) {
				continue
			}
			measure = "the task's p99 is"
		}
		if f.NowMS-a.SinceMS <= slowFactor*usual {
			continue
		}
		p := &apiv1.Problem{
			Title: "An attempt of " + a.Task + " is slow", Task: a.Task, Worker: a.Worker, SinceMs: a.SinceMS,
			Evidence: fmt.Sprintf("It has run for %s on worker %s; %s %s. It is %s.",
				f.age(a.SinceMS), a.Worker, measure, humanize.Millis(usual), describe(a.Subject)),
			Advice: "Look at its input and logs. A timeout would retry it.", Command: f.explain(a.Subject),
		}
		if a.Item != "" {
			p.Title = strings.TrimSuffix(sentence(a.Item), ".") + " of " + a.Task + " is slow"
		}
		if a.Item != "" && strings.HasSuffix(a.Task, ".reduce") { // a retry would get the same records
			p.Advice = "Compare the sizes of the job's partitions. If one key dominates, add a combiner or split that key."
		}
		all = append(all, found{about(p, a.Subject), a.Task + " in job " + a.Job.String()})
	}
	return all
}

// usualMS returns the highest p99 of a task's run time around its latest success. That may be long
// ago, if the slow attempt is the only one left.
func (f *Facts) usualMS(task string) (p99 int64, known bool) {
	var latest int64
	for _, in := range slices.Backward(f.intervals(metrichistory.Key{Task: task})) {
		if in.Succeeded > 0 && latest-in.EndMS < usualOver.Milliseconds() {
			latest, p99 = max(latest, in.EndMS), max(p99, int64(in.RunP99))
		}
	}
	return p99, latest != 0
}

// lostWorkers reports the latest loss of each worker name. One that was shutting down is no problem
// unless it has cost a task.
func (f *Facts) lostWorkers() (all []found) {
	lost := slices.DeleteFunc(slices.Clone(f.Lost), func(w fsm.LostWorker) bool { return w.GraceMS > 0 && w.Dead == 0 })
	times := map[string]int{}
	for _, w := range lost {
		times[w.Name]++
	}
	for _, w := range lost {
		n := times[w.Name]
		if delete(times, w.Name); n == 0 {
			continue
		}
		p := &apiv1.Problem{
			Title: "Worker " + w.Name + " was lost", Worker: w.Name, SinceMs: w.WallMS, Command: f.command("worker", "list", "--lost"),
			Evidence: fmt.Sprintf("It was lost %s ago: %s. %s", f.age(w.WallMS), lossReason(w), lostTasks(w)),
			Severe:   w.Dead > 0, Advice: "Look in its log for a crash, an eviction or a network failure.",
		}
		if n > 1 {
			p.Evidence += fmt.Sprintf(" It was lost %d times in the last day.", n)
		}
		if f.lasts(w.WallMS, lossMatters) {
			p.Severe, p.Advice, p.EndedMs = false, "", w.WallMS
		}
		all = append(all, found{p, w.Name})
	}
	return all
}

// lossReason says how the cluster noticed the loss of a worker. One whose connection closes is
// given up long before its TTL is over.
func lossReason(w fsm.LostWorker) string {
	switch {
	case w.GraceMS > 0:
		return "it ended " + humanize.Millis(w.GraceMS) + " into its shutdown"
	case w.SilentMS >= w.TTLMS*9/10:
		return "it sent no heartbeat for " + humanize.Millis(w.TTLMS)
	case w.SilentMS > 0:
		return "its connection closed, and it did not reconnect"
	}
	return "it stopped responding"
}

func lostTasks(w fsm.LostWorker) string {
	were := func(n uint32) string {
		if n == 1 {
			return "1 task was"
		}
		return humanize.Count(uint64(n)) + " tasks were"
	}
	var names []string
	for _, t := range w.Tasks {
		if !slices.Contains(names, t.Task) {
			names = append(names, t.Task)
		}
	}
	text := were(w.Requeued) + " requeued"
	switch {
	case w.Requeued+w.Dead == 0:
		return "It held no tasks."
	case w.Requeued == 0:
		text = were(w.Dead) + " given up at the crash limit"
	case w.Dead > 0:
		text += ", and " + were(w.Dead) + " given up at the crash limit"
	}
	return text + " (" + strings.Join(names, ", ") + ")."
}

// LostWorkers converts the history's lost workers for the API.
func LostWorkers(lost []fsm.LostWorker) (all []*apiv1.LostWorker) {
	for _, w := range lost {
		one := &apiv1.LostWorker{
			Session: w.Session, Name: w.Name, Version: w.Version, LostMs: w.WallMS, Reason: lossReason(w), Requeued: w.Requeued, Dead: w.Dead,
		}
		for _, t := range w.Tasks {
			task := &apiv1.LostTask{Job: t.Job, Step: t.Step, Task: t.Task, Dead: t.Dead}
			if t.Item {
				task.Shard = &t.Shard
			}
			one.Tasks = append(one.Tasks, task)
		}
		all = append(all, one)
	}
	return all
}
