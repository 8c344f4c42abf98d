package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// BindJob pins a job, its descendants and its compensation job to a worker version, or unpins them
// if the version is empty. Running tasks finish where they are; all others go to workers of that
// version. It implements Bind and Roll of sdk.Client.
//
// Refusals: NOT_FOUND, CONFLICT (the job has succeeded and awaits no compensation), INVALID,
// TOO_LARGE (too many pinned versions).
//
// If repeated: it returns the job's state and changes nothing.
func BindJob(t *txn.Tx, c *fsmpb.BindJob) txn.Answer {
	j, r := findJob(t, c.Job, meta.VersionManageJobs, "pinning jobs to a worker version needs")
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
	inLanes := j.State != record.JobPaused // a paused job has no tasks in lanes
	deadlines := lease.QueueDeadlines(t, j)
	if inLanes {
		lease.DequeueJob(t, j)
	}
	lease.Unpin(t, j)
	j.SetOption(job.OptionVersion, version)
	lease.Pin(t, j)
	if inLanes {
		lease.EnqueueJob(t, j)
	}
	lease.RestoreQueueDeadlines(t, j, deadlines)
}

// pinDescendants recursively pins j's compensation job and children to j's version, starting at the
// step and item in from. Ended jobs are included because they may be retried or compensated later.
// When the entry's budget is spent, a timer continues the work.
func pinDescendants(t *txn.Tx, j *job.Job, from record.TaskRef) {
	version := j.Opts.GetVersion()
	pin := func(c *job.Job) {
		if c == nil || lease.MayPin(t, c.Namespace, version) != nil {
			return
		}
		t.SpendJob(c)
		repin(t, c, version)
		pinDescendants(t, c, c.Ref(0))
	}
	if from == j.Ref(0) {
		pin(workflow.CompensationOf(t, j))
	}
	if !j.Plan.Graph.Parental() {
		return
	}
	first := true // the first child is always handled, so that every timer makes progress
	workflow.EachChild(t, from, func(at record.TaskRef) bool {
		if !first && t.Spent() {
			t.SetTimerSoon(record.TimerPinChildren, at)
			return false
		}
		first = false
		pin(workflow.Child(t, at))
		return true
	})
}

// FirePin continues a pinDescendants that ran out of budget.
func FirePin(t *txn.Tx, from record.TaskRef) {
	if j := t.Job(from.Job); j != nil {
		pinDescendants(t, j, from)
	}
}
