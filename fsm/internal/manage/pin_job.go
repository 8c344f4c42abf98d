package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// BindJob pins a job, its children and its compensation to a version of their tasks, or to none.
// Running tasks finish where they are; all others go to workers of that version. Proposed for
// Client.Bind and Client.Roll.
//
// Refusals: NOT_FOUND, CONFLICT (it has succeeded and awaits no compensation), INVALID, TOO_LARGE (versions).
// Again: answers the job's state and changes nothing.
func BindJob(t *txn.Tx, c *fsmpb.BindJob) txn.Answer {
	j, r := findJob(t, c.Job, meta.VersionSteer, "pinning jobs to a worker version needs")
	switch {
	case r != nil:
		return txn.Answer{Refusal: r}
	case j.State.Ended() && !(t.Since(meta.VersionFamily) && job.MayRunAgain(t, j)):
		return txn.Reject(refusal.CodeConflict, "job %s has ended as %s, so it cannot be pinned to a version", j.ID, j.State)
	}
	if r := lease.MayPin(t, j.Namespace, c.Version); r != nil {
		return txn.Answer{Refusal: r}
	}
	repin(t, j, c.Version)
	if t.Since(meta.VersionFamily) {
		pinDescendants(t, j, j.Ref(0))
	}
	return txn.Answer{Job: j.ID, State: j.State}
}

// repin changes the version of one job. Precondition: lease.MayPin allows it.
func repin(t *txn.Tx, j *job.Job, version string) {
	if j.Opts.GetVersion() == version {
		return
	}
	t.MarkChanged(j)
	if j.State.Ended() {
		j.SetOption(job.OptionVersion, version)
		return
	}
	waits := j.State != record.JobPaused // else it is in no lane
	deadlines := lease.QueueDeadlines(t, j)
	if waits {
		lease.DequeueJob(t, j)
	}
	lease.Unpin(t, j)
	j.SetOption(job.OptionVersion, version)
	lease.Pin(t, j)
	if waits {
		lease.EnqueueJob(t, j)
	}
	lease.RestoreQueueDeadlines(t, j, deadlines)
}

// pinDescendants pins the compensation job and the children of j, from a place on, to j's version, and
// so on downward. Ended jobs are included because they may be retried or compensated later. What
// exceeds the entry's budget continues by a timer.
func pinDescendants(t *txn.Tx, j *job.Job, from record.TaskRef) {
	version := j.Opts.GetVersion()
	follow := func(c *job.Job) {
		if c == nil || lease.MayPin(t, c.Namespace, version) != nil {
			return
		}
		t.SpendJob(c)
		repin(t, c, version)
		pinDescendants(t, c, c.Ref(0))
	}
	if from == j.Ref(0) {
		follow(workflow.CompensationOf(t, j))
	}
	if !j.Plan.Graph.Parental() {
		return
	}
	first := true // always handled, so that every timer makes progress
	workflow.EachChild(t, from, func(at record.TaskRef) bool {
		if !first && t.Spent() {
			t.SetTimerSoon(record.DutyBind, at)
			return false
		}
		first = false
		follow(workflow.Child(t, at))
		return true
	})
}

// FirePin continues to pin the children of a job.
func FirePin(t *txn.Tx, from record.TaskRef) {
	if j := t.Job(from.Job); j != nil {
		pinDescendants(t, j, from)
	}
}
