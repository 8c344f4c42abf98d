package replay

import "fmt"

// HeldError ends an attempt that holds its job.
type HeldError struct {
	Entry uint64
	Err   error
}

func (e *HeldError) Error() string { return fmt.Sprintf("held at entry %d: %v", e.Entry, e.Err) }

// RefusedError is the cluster's final answer to a step that sends something to another job.
type RefusedError struct{ Code, Text string }

func (e *RefusedError) Error() string { return e.Text }

// RefusedPrefix precedes the code in the stored type of a RefusedError.
const RefusedPrefix = "fanfold.Refused."

// MisuseError is a mistake in a function's code.
type MisuseError struct{ Text string }

func (e *MisuseError) Error() string { return e.Text }

// MismatchError means that a function's code does not fit its journal.
type MismatchError struct{ Text string }

func (e *MismatchError) Error() string { return e.Text }

// ErrorType returns the type under which the cluster stores an error of this package, or "".
func ErrorType(err error) string {
	switch err := err.(type) {
	case *RefusedError:
		return RefusedPrefix + err.Code
	case *MisuseError:
		return "fanfold.InvalidFunction"
	case *MismatchError:
		return "fanfold.JournalMismatch"
	}
	return ""
}
