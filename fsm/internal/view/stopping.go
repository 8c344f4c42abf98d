package view

import (
	"bytes"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// RevokedLease is an attempt that was canceled or timed out, and that its worker still runs.
type RevokedLease struct {
	Ref     record.TaskRef
	Session uint64
	Fence   record.Fence
}

// RevokedLeases lists the revoked leases of all sessions. It reads every lease.
func (v View) RevokedLeases() (all []RevokedLease) {
	for k, b := range v.Disk.ScanTag(record.TagLease) {
		if l := dispatch.DecodeLease(bytes.Clone(b)); l.Revoked {
			session, fence := record.ParseLease(k)
			all = append(all, RevokedLease{Ref: l.Ref, Session: session, Fence: fence})
		}
	}
	return all
}

// awaitedStop explains why the compensation of a job cannot start, if a worker still runs a revoked
// attempt of that job or of an attached descendant.
func (v View) awaitedStop(compensated record.JobID) (r Reason, waits bool) {
	var awaited []RevokedLease
	within := map[record.JobID]bool{}
	for _, l := range v.RevokedLeases() {
		if _, known := within[l.Ref.Job]; !known {
			within[l.Ref.Job] = v.Descends(l.Ref.Job, compensated)
		}
		if within[l.Ref.Job] {
			awaited = append(awaited, l)
		}
	}
	if len(awaited) == 0 {
		return r, false
	}
	l := awaited[0]
	r = Reason{Why: WhyWaiting, Job: l.Ref.Job, Worker: v.worker(l.Session), Session: l.Session, Fence: l.Fence}
	what := "job " + l.Ref.Job.String()
	if j := job.ReadJob(v.Disk, l.Ref.Job); j != nil && int(l.Ref.Step) < len(j.Steps) {
		step := v.StoredGraph(j.Graph).Step(dag.StepID(l.Ref.Step))
		what, r.SinceMS = "step "+step.Name+" of "+what, v.State.Shown(j.FinishedMS)
		if !step.Single() {
			what, r.Shard = itemName(step, l.Ref.Shard)+" of "+what, &l.Ref.Shard
		}
	}
	r.Text = fmt.Sprintf("compensation is waiting for %s to stop on worker %s: the handler was canceled and has not returned", what, r.Worker)
	if len(awaited) > 1 {
		r.Text += fmt.Sprintf("; %d handlers are still stopping in all", len(awaited))
	}
	return r, true
}

// compensationHeld returns the reason why a compensation job has not started, if it waits for a
// worker.
func (v View) compensationHeld(id record.JobID) (r Reason, held bool) {
	by := job.ReadJob(v.Disk, id)
	if by == nil {
		return r, false
	}
	of, ok := record.JobIDOf(by.Opts.UndoOf)
	if !ok || by.State.Ended() {
		return r, false
	}
	for i := range by.Steps {
		if s := by.Steps[i].State; s != record.TaskBlocked && !job.IsDone(s) {
			return r, false
		}
	}
	return v.awaitedStop(of)
}
