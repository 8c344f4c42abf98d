package problems

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// blockedAfter is how long a job may hold up its schedule, or an attempt its key. Shorter overlaps
// are what those features are for.
const blockedAfter = 10 * time.Minute

// minLostRuns is how many runs a task without a usual duration must hold up to count as hung.
const minLostRuns = 3

// isBlocked reports whether a schedule has skipped or delayed a run for a job that is still there.
func (f *Facts) isBlocked(s *fsm.ScheduleView) bool {
	h := s.Holding
	return h != nil && !s.Set.GetPaused() && f.lasts(h.SinceMS, blockedAfter) &&
		max(s.LastTickMS, s.WaitingTickMS) > h.SinceMS
}

// standsStill reports whether the job that blocks a schedule makes no progress, in itself or a
// child. That is so if the job is stuck, waits for a signal, or has blockedAfter of a wait left. A
// long attempt of a task without a usual duration must also have held up minLostRuns runs.
func (f *Facts) standsStill(s *fsm.ScheduleView) bool {
	h := f.holdups[s.Holding.Job]
	if h.Attempt.SinceMS != 0 {
		_, known := f.usualMS(h.Attempt.Task)
		lostSeveral := len(s.Recent) >= minLostRuns && s.Recent[minLostRuns-1].AtMS > s.Holding.SinceMS
		return f.stuck(h) && (known || lostSeveral)
	}
	longWait := h.UntilMS-f.NowMS >= blockedAfter.Milliseconds()
	return f.stuck(h) || h.Signal || longWait || h.Job.IsZero()
}

func (f *Facts) blockedSchedules() (all []found) {
	for _, s := range f.Schedules {
		if !f.isBlocked(s) {
			continue
		}
		h := s.Holding
		all = append(all, found{&apiv1.Problem{
			Severe: f.standsStill(s), Title: "Schedule " + s.Set.GetName() + " is blocked",
			Job: h.Job.String(), SinceMs: h.SinceMS,
			Evidence: fmt.Sprintf("Its job %s has been unfinished for %s: %s. The schedule has skipped %s in all.",
				h.Job, f.age(h.SinceMS), strings.TrimSuffix(h.Text, "."), humanize.Plural(s.Skipped, "run")),
			Advice: "Fix or cancel that job. A job timeout would end it by itself.", Command: f.command("explain", h.Job.String()),
		}, s.Set.GetName()})
	}
	return all
}

// heldKeys has one problem for each job behind which others wait for a unique key.
func (f *Facts) heldKeys() []found {
	all := f.attemptsHoldingKeys()
	for _, r := range f.Census {
		for _, line := range r.ContendedKeys {
			p := f.keyLine(f.queues[r.Queue], line)
			sameJob := func(other found) bool { return other.Job == line.Holdup.Job.String() }
			switch i := slices.IndexFunc(all, sameJob); {
			case p == nil:
			case i < 0:
				p.Task = r.Task
				all = append(all, found{p, "job " + p.Job})
			case p.Severe && !all[i].Severe:
				all[i].Severe = true
				all[i].Evidence += missedTarget(f.queues[r.Queue])
			}
		}
	}
	return all
}

// keyLine returns nil if the wait is short, or is what the holder's delay, signal or limit asks
// for. q is the queue in which the first waiting job would start.
//
// A line is listed after backedUpAfter if its holder is paused or has failed, and after blockedAfter
// if the holder runs or is queued. With a latency target, any such line is severe once it is late.
// With the default target, a late line is severe only if its holder is stuck or the line grows.
func (f *Facts) keyLine(q *apiv1.Queue, line fsm.ContendedKey) *apiv1.Problem {
	h := line.Holdup
	moves := (h.Queued || h.Attempt.SinceMS != 0) && !line.Limited
	halted := f.stuck(h) || h.PausedMS != 0 || h.Failures > 0
	severe := false
	switch {
	case halted:
		severe = (f.stuck(h) || hasTarget(q)) && f.late(q, line.SinceMS)
	case moves:
		severe = f.late(q, f.unthrottledSince(line.Lane, line.SinceMS)) && (hasTarget(q) || f.grows(line))
	}
	haltedLong := halted && f.lasts(line.SinceMS, backedUpAfter)
	slow := moves && f.lasts(line.SinceMS, blockedAfter)
	if !severe && !haltedLong && !slow {
		return nil
	}
	holder := line.Holder.String()
	p := &apiv1.Problem{
		Severe: severe, Title: "Job " + holder + " holds a key that other jobs wait for", Job: holder,
		SinceMs: line.SinceMS, Advice: "Fix, resume or cancel that job.", Command: f.command("explain", holder),
		Evidence: fmt.Sprintf("%s waiting, the first for %s. In job %s, %s.",
			humanize.Plural(line.Waiting, "job"), f.age(line.SinceMS), h.Job, strings.TrimSuffix(h.Text, ".")),
	}
	if !halted {
		p.Advice = "The jobs of a key run one at a time: make them faster, or use more keys."
	}
	if severe {
		p.Evidence += missedTarget(q)
	}
	return p
}

// attemptsHoldingKeys finds the long attempts behind whose unique key other jobs wait.
func (f *Facts) attemptsHoldingKeys() (all []found) {
	for _, a := range f.Attempts {
		hung := a.TimedOut || f.lasts(a.CanceledMS, LongAttempt)
		if n := f.KeyWaiters[a.Job]; n > 0 && (hung || f.lasts(a.SinceMS, blockedAfter)) {
			all = append(all, found{about(&apiv1.Problem{
				Severe: hung, Title: "Task " + a.Task + " holds a key that other jobs wait for", Task: a.Task, Worker: a.Worker, SinceMs: a.SinceMS,
				Evidence: fmt.Sprintf("It has run for %s on worker %s, with %s behind it. It is %s.",
					f.age(a.SinceMS), a.Worker, humanize.Plural(n, "job"), describe(a.Subject)),
				Advice: "If the handler hangs, restart its worker.", Command: f.explain(a.Subject),
			}, a.Subject), a.Task + " in job " + a.Job.String()})
		}
	}
	return all
}

// failedCompensations has one problem for each workflow whose effects are still in place.
func (f *Facts) failedCompensations() (all []found) {
	dead, counts := slices.Concat(f.FailedCompensations, f.MissingCompensations), map[string]uint64{}
	for _, d := range dead {
		counts[d.Workflow]++
	}
	for i, d := range dead {
		n := counts[d.Workflow]
		if delete(counts, d.Workflow); n == 0 {
			continue
		}
		missing, message := i >= len(f.FailedCompensations), wording.Message(d.ErrorType, d.Message)
		if missing {
			message = wording.Text(d.Message)
		}
		if d.Canceled {
			message = strings.TrimSuffix("the compensation job was canceled: "+wording.Reason(d.Message), ": ")
		}
		p := &apiv1.Problem{
			Severe: true, Title: "The compensation of " + strings.TrimSuffix(d.Workflow, ".undo") + " has failed", Job: d.ID.String(),
			Evidence: fmt.Sprintf("The effects of %s are still in place. The latest error, %s ago: %s",
				humanize.Plural(n, "job"), f.age(d.FinishedMS), message),
			Advice:  "Fix the cause, and then retry the compensation.",
			Command: f.command("bulk", "retry", "--workflow", d.Workflow),
		}
		if d.Canceled { // it is not in the dead-letter queue, and somebody may have meant to stop it
			p.Advice = "Retry the compensation job, or purge it with --force if the effects are meant to stay."
			p.Command = f.command("explain", p.Job)
		}
		if missing {
			p.Advice = "Undo the effects by hand, and then purge the job with --force."
			p.Command = f.command("job", "show", p.Job)
		}
		all = append(all, found{p, d.Workflow})
	}
	return all
}
