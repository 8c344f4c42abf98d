package engine

import (
	"cmp"
	"context"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// A restored cluster starts paused. The state machine then fires no timer and dispatches nothing,
// whatever is proposed. The engine is suspended as it is below MinVersion, so it ends no leases and
// admits no workers. But its entries have the current time, and it accepts an operator's commands:
// the pause is the time to cancel what must not run.

// ResumeAdvice says how to resume a restored cluster. flags name the cluster or its directory.
// People run the commands that messages suggest, so it always comes with the warning.
func ResumeAdvice(flags ...string) string {
	command := wording.Command("", append([]string{"cluster", "resume"}, flags...)...)
	return "if the original cluster is stopped, and never in a drill, run `" + command + "`"
}

// CheckResumed returns a temporary *fsm.Refusal if the cluster is paused after a restore, or nil.
func (e *Engine) CheckResumed() error {
	if !e.paused.Load() {
		return nil
	}
	return &fsm.Refusal{
		Code: codeNoLeader, Subcode: subcode.ClusterPaused, RetryAfterMS: suspendedRetryMS,
		Message: "the cluster was restored from a backup, and is paused: " + ResumeAdvice() + " at its address",
	}
}

// CheckRunning returns the reason for which the engine is suspended, or nil.
func (e *Engine) CheckRunning() error { return cmp.Or(e.CheckUpgraded(), e.CheckResumed()) }

// Resumed returns a channel that is closed once the cluster is not paused.
func (e *Engine) Resumed() <-chan struct{} { return e.resumed }

// ResumeCluster ends the pause. Otherwise it proposes nothing, because a cluster that was not
// restored may have nodes that do not know the command.
func (e *Engine) ResumeCluster(ctx context.Context) error {
	if !e.paused.Load() {
		return nil
	}
	_, err := e.executeUrgent(ctx, fsm.ResumeCluster())
	return err
}

// bringsWork reports whether a command brings what a paused cluster must not accept. If that is a
// drill, the original would never get it.
func bringsWork(c *fsmpb.Command) bool {
	switch c.Kind.(type) {
	case *fsmpb.Command_SubmitJob, *fsmpb.Command_PutChunk, *fsmpb.Command_CreateBatch, *fsmpb.Command_SendSignal,
		*fsmpb.Command_CreateLink, *fsmpb.Command_UseLink, *fsmpb.Command_ReceiveWebhook, *fsmpb.Command_OpenSession,
		*fsmpb.Command_TriggerSchedule, *fsmpb.Command_BackfillSchedule:
		return true
	}
	return false
}
