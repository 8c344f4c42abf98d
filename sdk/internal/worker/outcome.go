package worker

import (
	"context"
	"errors"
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
	if err == nil && a.leaseLost.Load() && len(result) > wire.MaxInline {
		return nil // the result would be rejected, so skip its upload
	}
	if err == nil && !a.msg.Open {
		result, err = a.session.client.Seal(result)
		a.session.client.Retain(a.msg.Job, result)
	}
	if err == nil {
		value, verr := a.value(result)
		switch {
		case verr == nil:
			if value.Blob != nil {
				a.session.reports.keepUpload(a, result)
			}
			r.Outcome = &apiv1.Report_Result{Result: value}
			r.Replies = a.takeReplies()
			return r
		case errors.Is(verr, sdkerr.ErrTooLarge):
			err = a.Worker().Errors.Permanent(verr)
		default:
			err = &transferError{err: verr, ran: true}
		}
	}
	if a.leaseLost.Load() {
		return nil
	}
	transfer, isTransfer := errors.AsType[*transferError](err)
	if isTransfer {
		a.noteAbandonedTransfer(transfer)
	}
	switch {
	case isTransfer && !transfer.ran, errors.Is(err, errUnknownTask):
		return unstarted(r.Fence, r.Task)
	case isTransfer, errors.Is(context.Cause(a.ctx), sdkerr.ErrLeaseLost):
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

// value prepares a result for its report, uploading it if it is large. The work is already done, so
// the upload is retried for as long as the lease lasts.
func (a *Attempt) value(result []byte) (*apiv1.Value, error) {
	if len(result) <= wire.MaxInline {
		return &apiv1.Value{Inline: result}, nil
	}
	ctx := context.WithoutCancel(a.ctx) // a stop after the handler has returned changes nothing
	wanted := func() bool {
		draining := errors.Is(context.Cause(a.ctx), sdkerr.ErrDraining) && a.session.life.Err() == nil
		holdsLease := func() bool { return !a.reported.Load() && !a.leaseLost.Load() }
		return !a.interrupted() || (draining && holdsLease())
	}
	client := a.session.client
	for began := time.Now(); ; {
		value, err := client.Upload(ctx, result, wanted)
		isHopeless := errors.Is(err, sdkerr.ErrTooLarge) || errors.Is(err, sdkerr.ErrClosed)
		if err == nil || isHopeless || !wanted() {
			return value, err
		}
		if errors.Is(err, context.DeadlineExceeded) {
			continue
		}
		// To give the task back would repeat its effect without end, because that counts no attempt.
		client.NoteRetriedUpload(began, err)
		if !pauseAfterRejection(a.session.life) {
			return nil, err
		}
	}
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
		a.session.log.Warn("a large input or result cannot be transferred, so its task will run again",
			"job", a.msg.Job, "task", a.msg.Kind, "error", err)
	}
}

const rejectionPause = 2 * time.Second

// pauseAfterRejection spaces the tries of a transfer that is rejected at once, as by a proxy
// without a route for it. It returns false if ctx ends first.
func pauseAfterRejection(ctx context.Context) bool {
	select {
	case <-time.After(rejectionPause):
		return true
	case <-ctx.Done():
		return false
	}
}
