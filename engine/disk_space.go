package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// RefusesResult returns why a worker must keep a result and send it again later, or nil; see
// Config.ResultIntake.
func (e *Engine) RefusesResult(upload bool) *fsm.Refusal {
	if e.cfg.ResultIntake == nil {
		return nil
	}
	return e.cfg.ResultIntake(upload)
}

// QueuedBytes returns the size of the commands that were admitted and are in no entry yet.
func (e *Engine) QueuedBytes() int {
	all, _ := e.inbox.waitingIn([classes][]*lane{})
	return all.bytes
}

// SetDiskPause starts or ends the disk pause (fsmpb.SetDiskPause).
func (e *Engine) SetDiskPause(ctx context.Context, paused bool) error {
	reply := make(callerReply, 1)
	r, err := e.newRequest("", []*fsmpb.Command{
		{Kind: &fsmpb.Command_SetDiskPause{SetDiskPause: &fsmpb.SetDiskPause{Paused: paused}}},
	}, reply)
	if err != nil {
		return err
	}
	e.inbox.pushAlways(urgent, r) // the pause is needed most when the queue is full of results
	select {
	case err := <-reply:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// executeNewWork is executeOne for a command that adds data as a submission does, and is rejected
// whenever submissions are.
func (e *Engine) executeNewWork(ctx context.Context, cmd *fsmpb.Command) (fsm.Answer, uint64, error) {
	if r := e.Refuses(); r != nil {
		return fsm.Answer{}, 0, r
	}
	return e.executeOne(ctx, bulk, cmd)
}
