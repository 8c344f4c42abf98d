package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/txtracker"
)

// outcome builds the attempt's report, or returns nil if none is needed.
func (a *Attempt) outcome(result []byte, err error) *apiv1.Report {
	function := a.function.Load()
	if function != nil && function.suspended.Load() {
		return nil
	}
	if function != nil && function.stale.Load() && !a.leaseLost.Load() {
		return released(a.msg.Fence, a.msg.Task) // a revoked lease keeps its slot until then
	}
	r := &apiv1.Report{Fence: a.msg.Fence, Task: a.msg.Task}
	if function != nil && function.held != nil && !a.leaseLost.Load() {
		r.Outcome = &apiv1.Report_Failure{Failure: function.heldFailure()}
		return r
	}
	if err == nil && !a.msg.Open {
		result, err = a.session.client.Seal(result)
		a.session.client.Retain(a.msg.Job, result)
	}
	if tooLarge := CheckSize(result); err == nil && tooLarge != nil {
		err = a.Worker().Errors.Permanent(tooLarge)
	}
	isFutileUpload := err == nil && len(result) > smallValue && a.revoked.Load()
	if err == nil && !isFutileUpload {
		r.Outcome = &apiv1.Report_Result{Result: &apiv1.Value{Inline: result}}
		r.Replies = a.takeReplies()
		return r
	}
	if a.leaseLost.Load() {
		return nil
	}
	transfer, isTransfer := errors.AsType[*transferError](err)
	if isTransfer {
		a.noteAbandonedTransfer(transfer)
	}
	switch {
	case isTransfer, errors.Is(err, errUnknownTask):
		return unstarted(r.Fence, r.Task)
	case isFutileUpload, errors.Is(context.Cause(a.ctx), sdkerr.ErrLeaseLost):
		return lostLease(r.Fence, r.Task)
	case a.interrupted():
		return released(r.Fence, r.Task)
	}
	f := a.Worker().describe(err)
	f.Timeout = f.Timeout || errors.Is(context.Cause(a.ctx), context.DeadlineExceeded)
	f.NoEffect = f.NoEffect && !f.Timeout && a.saved.seq.Load() == 0 // what it has saved is work that it has done
	a.commits.Peek().Mark(f)
	if function != nil {
		txtracker.KeepMark(f)
		function.failureOf(f)
	}
	r.Outcome = &apiv1.Report_Failure{Failure: f}
	a.session.reports.noteFailure(a, f)
	return r
}

// CheckSize returns an error for a document that is too large for the cluster.
func CheckSize(doc []byte) error {
	if len(doc) <= wire.MaxValue {
		return nil
	}
	return fmt.Errorf("%w: the value has %d bytes, the limit is %d; pass a reference to it",
		sdkerr.ErrTooLarge, len(doc), wire.MaxValue)
}

// interrupted reports whether the worker canceled the attempt's context, in which case the
// handler's error is not a failure of the task.
func (a *Attempt) interrupted() bool {
	cause := context.Cause(a.ctx)
	for _, ours := range []error{sdkerr.ErrLeaseLost, sdkerr.ErrDraining, sdkerr.ErrJobCanceled, sdkerr.ErrJobFailed} {
		if errors.Is(cause, ours) {
			return true
		}
	}
	return false
}

// released returns the report that requeues a task without counting the attempt.
func released(f *apiv1.Fence, t *apiv1.Task) *apiv1.Report {
	return &apiv1.Report{Fence: f, Task: t, Outcome: &apiv1.Report_Release{Release: true}}
}

// unstarted is released for a task whose handler was not called.
func unstarted(f *apiv1.Fence, t *apiv1.Task) *apiv1.Report {
	r := released(f, t)
	r.Unstarted = true
	return r
}

// lostLease returns the report for an attempt whose handler has started, and that the worker gives
// up because it could not reach the cluster.
func lostLease(f *apiv1.Fence, t *apiv1.Task) *apiv1.Report {
	r := released(f, t)
	r.LeaseLost = true
	return r
}

// noteAbandonedTransfer warns about a task that the worker gives back, since the cluster counts no
// failure for it.
func (a *Attempt) noteAbandonedTransfer(err error) {
	if !a.interrupted() && a.session.client.IsTransferWarningDue() {
		a.session.log.Warn("a large input cannot be transferred, so its task will run again",
			"job", a.msg.Job, "task", a.msg.Kind, "error", err)
	}
}

const rejectionPause = 2 * time.Second

// pauseAfterRejection spaces the tries of a transfer that is rejected at once, as by a proxy
// without a route for it.
func pauseAfterRejection(ctx context.Context) {
	select {
	case <-time.After(rejectionPause):
	case <-ctx.Done():
	}
}
