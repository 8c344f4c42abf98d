// Package exit names the exit codes of the fanfold command and carries them in errors. The table in
// docs/errors.md is tested against this file.
package exit

import (
	"context"
	"errors"
	"fmt"
)

// Code is the exit status of the process. The numbers are a public interface: add new ones, but
// never change one.
type Code int

const (
	OK          Code = 0
	Failure     Code = 1
	Usage       Code = 2
	JobFailed   Code = 3
	JobCanceled Code = 4
	NotFound    Code = 5
	Conflict    Code = 6
	WaitOver    Code = 7
	Unavailable Code = 8
	Denied      Code = 9
	Rejected    Code = 10
	Invariant   Code = 70
	LogStore    Code = 71
	StateStore  Code = 72
	TooNew      Code = 73
	Divergence  Code = 74
	Corruption  Code = 75
	Removed     Code = 76
	Interrupted Code = 130
)

// Codes lists each code with its meaning, in ascending order.
var Codes = []struct {
	Code    Code
	Meaning string
}{
	{OK, "success"},
	{Failure, "any error without a more specific code"},
	{Usage, "invalid command, flag, argument or input; nothing was changed"},
	{JobFailed, "the awaited job failed"},
	{JobCanceled, "the awaited job was canceled"},
	{NotFound, "job, step or node not found"},
	{Conflict, "conflict: it already exists with different content, is in use, or is in the wrong state"},
	{WaitOver, "--timeout expired; the job keeps running"},
	{Unavailable, "no node or leader is reachable, or the cluster is overloaded or over a quota"},
	{Denied, "authentication failed or permission denied"},
	{Rejected, "the job rejected the request"},
	{Invariant, "a node detected an internal error (a bug)"},
	{LogStore, "a node could not write its log or vote, or the disk hung"},
	{StateStore, "a node could not write its state, or the disk hung"},
	{TooNew, "a node's data was written by a newer version, or its peers are too old"},
	{Divergence, "a replica's state differs from the other replicas"},
	{Corruption, "a node's data is corrupt or incomplete"},
	{Removed, "a node was removed from its cluster"},
	{Interrupted, "interrupted by a signal"},
}

// Error is an error that chooses the exit code. Hint, when set, is the next step for the user,
// printed on a line of its own.
type Error struct {
	Code Code
	Hint string
	Err  error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// With gives err an exit code and a next step ("" for none). A nil err stays nil.
func With(code Code, hint string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Code: code, Hint: hint, Err: err}
}

// Usagef returns a usage error.
func Usagef(format string, args ...any) error {
	return &Error{Code: Usage, Err: fmt.Errorf(format, args...)}
}

// Of returns the code and the next step that err carries.
func Of(err error) (Code, string) {
	var coded *Error
	switch {
	case err == nil:
		return OK, ""
	case errors.As(err, &coded):
		return coded.Code, coded.Hint
	case errors.Is(err, context.Canceled):
		return Interrupted, ""
	}
	return Failure, ""
}
