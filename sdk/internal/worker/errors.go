package worker

import (
	"context"
	"errors"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Errors creates and inspects the errors of package sdk. Their types must stay there, because the
// cluster stores their names and package otel recognizes them by name.
type Errors interface {
	// Describe converts a handler's error to its API form. It never panics.
	Describe(err error) *apiv1.Failure
	// Permanent is sdk.Permanent.
	Permanent(err error) error
	// Panicked returns an *sdk.PanicError.
	Panicked(value any, stack []byte) error
	// Rejection returns an *sdk.APIError.
	Rejection(code, message string) error
	// RejectionCode returns the code of the *sdk.APIError that err wraps, if there is one.
	RejectionCode(err error) (code string, ok bool)
}

// handlerError is a handler's error, reduced to plain data. The original's methods are the user's
// code and may panic, as those of a nil pointer do, so only Errors.Describe calls them.
type handlerError struct{ failure *apiv1.Failure }

func (e *handlerError) Error() string { return e.failure.Error.Message }

// describe returns the API form of an attempt's error.
func (w *Worker) describe(err error) *apiv1.Failure {
	if described, ok := err.(*handlerError); ok {
		return described.failure
	}
	return w.Errors.Describe(err)
}

var (
	errUnknownTask = errors.New("this worker does not have the task")
	errGoexit      = errors.New("the function ended its goroutine by runtime.Goexit")
)

// transferError is a failure to download an input. It is not the task's fault.
type transferError struct{ err error }

func (e *transferError) Error() string { return e.err.Error() }

func (e *transferError) Unwrap() error { return e.err }

// UnreachableError ends an attempt whose worker cannot reach a service. The task starts again,
// preferably elsewhere. See [MayRelease].
type UnreachableError struct {
	Err    error
	Waited time.Duration
}

func (e *UnreachableError) Error() string { return e.Err.Error() }

func (e *UnreachableError) Unwrap() error { return e.Err }

// Postponed reports that the attempt does not count as a failure. Package otel asks for it.
func (e *UnreachableError) Postponed() bool { return true }

// MayRelease reports whether a context is that of a task which an [UnreachableError] releases. For
// any other task, that error would count as an attempt.
func MayRelease(ctx context.Context) bool {
	a, ok := Find(ctx)
	return ok && !a.msg.AtMostOnce
}
