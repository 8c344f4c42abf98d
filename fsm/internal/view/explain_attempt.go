package view

import (
	"bytes"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// retry explains a task that waits out a delay after an attempt.
func (x *explainer) retry(ref record.TaskRef, tk *job.Task) { x.add(x.retryReason(ref, tk)) }

func (x *explainer) retryReason(ref record.TaskRef, tk *job.Task) Reason {
	r := Reason{Why: WhyRetry, Text: "the task snoozed itself", UntilMS: x.v.State.Shown(tk.Due)}
	if tk.Placement == job.AwaitsWorker {
		r.Text = awaitsWorkerText(x.kindOf(ref)) + x.retryNowHint(meta.VersionTurns)
		if last := x.lastError(ref); last != "" {
			r.Text += "; last error" + last
		}
		return r
	}
	b := x.v.Disk.Get(record.KeyAttempt(ref, tk.Tries))
	if b == nil {
		return r
	}
	a := job.DecodeAttempt(bytes.Clone(b))
	if a.Fence.Compare(tk.Fence) < 0 { // the latest attempt has no record, which is true only of a snooze
		return r
	}
	r.Worker, r.SinceMS = a.Worker, x.v.State.Shown(a.Ended)
	switch {
	case a.Err.GetType() == job.RenamedField:
		r.Subcode = subcode.AttemptFailed // so that a waiting client logs it
		r.Text = "waiting, without using an attempt, for a worker whose input type fits: on worker " + a.Worker +
			", " + a.Err.GetMessage()
	case a.Why == job.EndWorkerLost:
		r.Text = "its worker " + a.Worker + " was lost; waiting to run again"
	case a.Why == job.EndReleased:
		r.Text = awaitsWorkerText(x.kindOf(ref))
		if tk.Unreachable > 0 {
			r.Text = "its worker " + a.Worker + " could not reach a service" + x.lastError(ref)
			r.Text += "; waiting to run again"
		}
	default:
		r.Subcode = subcode.AttemptFailed
		r.Text = fmt.Sprintf("attempt %d of %d failed on worker %s%s; waiting to retry",
			tk.Attempts, max(job.MaxAttempts(x.v.Disk, ref, x.sp.Step), uint32(tk.RaisedLimit)), a.Worker, x.lastError(ref))
	}
	return r
}

func awaitsWorkerText(task string) string {
	return "the free workers keep failing task " + task + ", so the retry waits for a busy worker that does not"
}

// running explains a task that a worker holds.
func (x *explainer) running(tk *job.Task) { x.add(x.runningReason(tk)) }

func (x *explainer) runningReason(tk *job.Task) Reason {
	r := Reason{Why: WhyRunning, Session: tk.Session, Fence: tk.Fence, Queue: x.sp.Opts.Queue}
	s := new(dispatch.Session)
	if b := x.v.Disk.Get(record.KeySession(tk.Session)); b != nil { // a quarantined job may name one that has ended
		s = dispatch.DecodeSession(tk.Session, b)
	}
	r.Worker = s.Worker
	r.Text = fmt.Sprintf("attempt %d is running on worker %s", tk.Attempts+1, r.Worker)
	if b := x.v.Disk.Get(record.KeyLease(tk.Session, tk.Fence)); b != nil {
		l := dispatch.DecodeLease(bytes.Clone(b))
		r.SinceMS, r.UntilMS = x.v.State.Shown(l.GrantedMS), x.v.State.Shown(l.LimitMS)
		if x.v.prefetched(s, l.Queue, tk.Fence) {
			r.Text = fmt.Sprintf("attempt %d was prefetched by worker %s, and waits there for a free slot", tk.Attempts+1, r.Worker)
		}
		if l.Finished {
			r.Text = fmt.Sprintf("attempt %d has finished, and worker %s is uploading its result",
				tk.Attempts+1, r.Worker)
		}
	}
	if s.Away {
		left := time.Duration(max(s.TtlMS-s.SilenceMS(x.v.NowMS()), 0)) * time.Millisecond
		r.Text = fmt.Sprintf("attempt %d is leased to worker %s, which is disconnected or silent; the lease ends within %v unless it returns",
			tk.Attempts+1, r.Worker, left.Round(time.Second))
	}
	return r
}

// prefetched reports whether a lease is beyond its session's slots. A worker starts tasks in the
// order of their leases.
func (v View) prefetched(s *dispatch.Session, queue uint32, f record.Fence) bool {
	g := s.Group(queue)
	if g == nil || s.Shared > 0 {
		return false
	}
	var earlier uint32
	v.Disk.Scan(record.KeyLease(s.ID, record.Fence{}), record.KeyLease(s.ID, f), func(_, b []byte) bool {
		if dispatch.DecodeLease(b).Queue == queue {
			earlier++
		}
		return earlier < g.Slots
	})
	return earlier == g.Slots
}
