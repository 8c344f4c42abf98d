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

// blockedSchedules finds the schedules that have skipped or delayed a run for a job that is still there.
func (f *Facts) blockedSchedules() (all []found) {
	for _, s := range f.Schedules {
		h := s.Holding
		if h == nil || s.Set.GetPaused() || !f.lasts(h.SinceMS, blockedAfter) || max(s.LastTickMS, s.WaitingTickMS) <= h.SinceMS {
			continue
		}
		all = append(all, found{&apiv1.Problem{
			Severe: h.State != fsm.TaskStarted, Title: "Schedule " + s.Set.GetName() + " is blocked", Job: h.Job.String(), SinceMs: h.SinceMS,
			Evidence: fmt.Sprintf("Its job %s has been unfinished for %s: %s. The schedule has skipped %s in all.",
				h.Job, f.age(h.SinceMS), strings.TrimSuffix(h.Text, "."), humanize.Plural(s.Skipped, "run")),
			Advice: "Fix or cancel that job. A job timeout would end it by itself.", Command: f.command("explain", h.Job.String()),
		}, s.Set.GetName()})
	}
	return all
}

// heldKeys finds the attempts behind whose unique key other jobs wait.
func (f *Facts) heldKeys() (all []found) {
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
			Advice: "Fix the cause, and then retry the compensation.", Command: f.command("dead", "retry", "--workflow", d.Workflow),
		}
		if d.Canceled { // it is not in the dead-letter queue, and somebody may have meant to stop it
			p.Advice = "Retry the compensation job, or purge it if the effects are meant to stay."
			p.Command = f.command("explain", p.Job)
		}
		if missing {
			p.Advice, p.Command = "Undo the effects by hand, and then purge the job.", f.command("job", "show", p.Job)
		}
		all = append(all, found{p, d.Workflow})
	}
	return all
}
