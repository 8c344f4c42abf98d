package sdk

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// permanentError is the wrapper that Permanent adds.
type permanentError struct{ err error }

func (e *permanentError) Error() string { return e.err.Error() }

func (e *permanentError) Unwrap() error { return e.err }

// Permanent marks an error as non-retryable: the task fails without further attempts.
// Permanent(nil) returns nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

// delayError carries the delay of RetryAfter, Snooze or RateLimited.
type delayError struct {
	err     error // nil: Snooze
	delay   time.Duration
	limited bool // RateLimited
}

func (e *delayError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("snoozed for %v", e.delay)
	}
	return e.err.Error()
}

func (e *delayError) Unwrap() error { return e.err }

// Postponed reports whether the attempt does not count as a failure. Package otel asks for it.
func (e *delayError) Postponed() bool { return e.err == nil || e.limited }

// RetryAfter wraps an error with the delay before the next attempt, overriding the retry policy's
// backoff. The attempt counts. RetryAfter(nil, d) returns nil.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &delayError{err: err, delay: max(d, time.Millisecond)}
}

// Snooze returns an error that postpones the task by d. It is not a failure and does not count as
// an attempt.
func Snooze(d time.Duration) error { return &delayError{delay: max(d, time.Millisecond)} }

// RateLimited wraps an error to say that an external system asked the caller to slow down, as with
// HTTP 429. The attempt does not count, the task keeps its position, and no task with its name
// starts in its partition for d, at most a day. RateLimited(nil, d) returns nil.
func RateLimited(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &delayError{err: err, delay: max(d, time.Millisecond), limited: true}
}

// discardError is the wrapper that Discard adds.
type discardError struct{ err error }

func (e *discardError) Error() string { return e.err.Error() }

func (e *discardError) Unwrap() error { return e.err }

// Discard wraps a handler's error to say that the task is no longer needed. The task is not
// retried, and its job is CANCELED with err as the reason instead of going to the dead-letter
// queue. A discarded item of an [Each] is left out of the results and does not count against
// [Tolerate]. Discard(nil) returns nil.
func Discard(err error) error {
	if err == nil {
		return nil
	}
	return &discardError{err}
}

func discards(err error) bool {
	var d *discardError
	return errors.As(err, &d)
}

// PanicError is a panic recovered from a handler. It is retried like any other error.
type PanicError struct {
	Value any
	Stack []byte
}

func (e *PanicError) Error() string { return "panic: " + sprint(e.Value) }

// handlerError is a handler's error, reduced to plain data. The original's methods are the user's
// code and may panic, as those of a nil pointer do, so only describe calls them.
type handlerError struct{ failure *apiv1.Failure }

func (e *handlerError) Error() string { return e.failure.Error.Message }

// maxWrapped limits the errors in one chain or tree. errors.As would follow a cycle forever.
const maxWrapped = 100_000

// describe reduces a handler's error. It never panics.
func describe(err error) (described *handlerError) {
	defer func() {
		if v := recover(); v != nil {
			described = brokenError(err, "its Error or Unwrap method panicked, as that of a nil pointer may: "+sprint(v))
			described.failure.Error.Stack = clip(string(debug.Stack()), maxErrorStack)
		}
	}()
	if !finite(err) {
		return brokenError(err, "it wraps itself")
	}
	return &handlerError{failure(err)}
}

func brokenError(err error, why string) *handlerError {
	_, permanent := err.(*permanentError)
	return &handlerError{&apiv1.Failure{Permanent: permanent, Error: &apiv1.TaskError{
		Type:    "*sdk.PanicError",
		Message: clip(fmt.Sprintf("the handler returned a broken error of type %T: %s", err, why), maxErrorMessage),
	}}}
}

// finite reports whether unwrapping err comes to an end.
func finite(err error) bool {
	todo := []error{err}
	for n := 0; len(todo) > 0; n++ {
		if n+len(todo) > maxWrapped {
			return false
		}
		last := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		switch e := last.(type) {
		case interface{ Unwrap() error }:
			todo = append(todo, e.Unwrap())
		case interface{ Unwrap() []error }:
			todo = append(todo, e.Unwrap()...)
		}
	}
	return true
}

// sprint formats a panic's value. Package fmt survives one panic in a method, but not a second.
func sprint(v any) (text string) {
	defer func() {
		if recover() != nil {
			text = fmt.Sprintf("a value of type %T", v)
		}
	}()
	return fmt.Sprint(v)
}

// Limits of what is stored about an error.
const (
	maxErrorType    = 255
	maxErrorMessage = 4 << 10
	maxErrorStack   = 16 << 10
)

// failure converts a handler's error to its API form.
func failure(err error) *apiv1.Failure {
	if described, ok := err.(*handlerError); ok {
		return described.failure
	}
	f := &apiv1.Failure{Error: &apiv1.TaskError{
		Type: clip(errorType(err), maxErrorType), Message: clip(err.Error(), maxErrorMessage),
	}}
	if code, details := identify(err, declaredErrors()); code != "" {
		f.Error.Type, f.Error.Details = code, details
	}
	var p *PanicError
	if errors.As(err, &p) {
		f.Error.Stack = clip(string(p.Stack), maxErrorStack)
	}
	var permanent *permanentError
	f.Permanent = errors.As(err, &permanent)
	f.Discard = discards(err)
	var delay *delayError
	if errors.As(err, &delay) {
		if delay.limited {
			f.RateLimitedMs = milliseconds(delay.delay)
			return f
		}
		f.RetryAfterMs = milliseconds(delay.delay)
		f.Snooze = delay.err == nil
	}
	return f
}

// errorType names the first type in err's chain that is more specific than a plain message:
// *fs.PathError rather than *fmt.wrapError.
func errorType(err error) string {
	name := ""
	for err != nil {
		switch err.(type) {
		case *permanentError, *delayError, *discardError:
		default:
			t := fmt.Sprintf("%T", err)
			if !strings.HasPrefix(t, "*fmt.") && !(name != "" && t == "*errors.errorString") {
				return t
			}
			if name == "" {
				name = t
			}
		}
		err = errors.Unwrap(err)
	}
	return name
}

// clip truncates s to n bytes and drops invalid UTF-8, which protobuf cannot encode.
func clip(s string, n int) string {
	if len(s) > n {
		s = s[:n]
	}
	return strings.ToValidUTF8(s, "")
}
