package view

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// isolated explains a task that waits for a trial because it may have crashed workers.
func (x *explainer) isolated(ref record.TaskRef, tk *job.Task) {
	// Task.Crashes omits the losses that did not count toward the crash limit.
	var losses uint32
	low := record.KeyAttempts(ref)
	x.v.Disk.Scan(low, record.PrefixEnd(low), func(_, b []byte) bool {
		if a := job.DecodeAttempt(b); a.Why == job.EndWorkerLost && a.Err.GetType() == "fanfold.WorkerLost" && a.Round == x.j.Round {
			losses++
		}
		return true
	})
	times := fmt.Sprintf("%d times", losses)
	if tk.Tries > job.AttemptsKept {
		times = fmt.Sprintf("at least %d times", max(losses, tk.Crashes))
	} else if losses == 1 {
		times = "once"
	}
	company := "alone"
	if tk.Trial.Size() > 1 {
		company = fmt.Sprintf("in a group of at most %d such tasks", tk.Trial.Size())
	}
	x.add(Reason{Why: WhyIsolation, Queue: x.sp.Opts.Queue, UntilMS: x.v.State.Shown(tk.Due),
		Text: "the task has lost its worker " + times + ", so it waits to run in isolation, " + company + x.liftHint()})
}

// isolatedItems explains the tasks of a map or fold that wait for a trial. It reads at most
// aheadMax of the step's task records.
func (x *explainer) isolatedItems() {
	var read, n int
	low := record.BigEndian.AppendUint32(record.KeyData(x.j.ID, record.PartTask), x.step)
	x.v.Disk.Scan(low, record.PrefixEnd(low), func(_, b []byte) bool {
		if tk := job.DecodeTask(slices.Clone(b)); tk.State == record.TaskPending && tk.AwaitsTrial() {
			n++
		}
		read++
		return read < aheadMax
	})
	count := fmt.Sprint(n)
	if read == aheadMax {
		count = "at least " + count
	}
	if n > 0 {
		x.add(Reason{Why: WhyIsolation, Queue: x.sp.Opts.Queue,
			Text: count + " of its tasks may have crashed workers, and wait to run in isolation" + x.liftHint()})
	}
}

func (x *explainer) liftHint() string {
	if x.v.State.Version < meta.VersionGroupTrials {
		return ""
	}
	return "; to skip that, run " + x.command("retry-now", x.j.ID)
}

// trialHint says how to end the trial that a session runs, if it runs one.
func (x *explainer) trialHint(session uint64) string {
	host := dispatch.DecodeSession(session, x.v.Disk.MustGet(record.KeySession(session))).Host()
	b := x.v.Disk.Get(record.KeyLease(session, host.First))
	if b == nil || x.v.State.Version < meta.VersionWorkerLoss {
		return ""
	}
	return "; to end that, run " + x.command("retry-now", dispatch.DecodeLease(b).Ref.Job)
}
