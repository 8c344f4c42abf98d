package sdk

import (
	"fmt"
	"runtime/debug"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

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
