// Package wording (server internals) rewords the messages of dag and fsm for display.
//
// A message that can reach the replicated state must never change, or replicas of two releases
// would store different bytes. So it is translated when it is read, which also covers jobs that
// earlier releases stored. The translations may change at any time: never store one, and never use
// one in a task's input or in a journal that a worker replays. Only Command, CommandOn and Quote are
// fixed.
package wording

import (
	"slices"
	"strings"
)

// RewindCommand marks the reason of a held job that says how to rewind it, so that its explanation
// gives no second advice. Workers write it and the cluster stores it, so it must not change.
const RewindCommand = "fanfold job retry"

// Text rewords a message that dag or fsm has written, such as a rejection. It returns an unknown
// message unchanged. Use Failure for a message that may be an application's.
func Text(message string) string {
	// A graph's problems come one to a line, but a quoted value may contain line breaks too.
	var out strings.Builder
	for {
		end := strings.Index(message, "\ndag: ")
		if end < 0 {
			return out.String() + translate(message, 0)
		}
		out.WriteString(translate(message[:end], 0) + "\n")
		message = message[end+1:]
	}
}

// Error wraps an error of package dag, which may be nil, in one with a reworded message.
func Error(err error) error {
	if err == nil {
		return nil
	}
	return reworded{err}
}

type reworded struct{ err error }

func (r reworded) Error() string { return Text(r.err.Error()) }
func (r reworded) Unwrap() error { return r.err }

// ownTypes are the types of the errors that the cluster words itself. The prefix is not enough,
// because the SDKs use it for errors that quote the application.
var ownTypes = []string{
	"fanfold.BadAgain", "fanfold.BadCondition", "fanfold.BadDate", "fanfold.BadInput", "fanfold.CallFailed",
	"fanfold.CompensationStuck", "fanfold.JobFailed", "fanfold.SignalTimeout", "fanfold.Timeout", "fanfold.TooFew",
	"fanfold.TooLarge", "fanfold.WorkerLost",
}

// StoredError is the error of a task or job, as the state or the API has it.
type StoredError interface {
	GetType() string
	GetCause() string // the type of the error that failed a child job
	GetMessage() string
}

// Failure returns the message of an error, reworded unless an application has written it.
func Failure(e StoredError) string { return failure(e.GetType(), e.GetCause(), e.GetMessage()) }

// Message is Failure for a summary that lacks the cause. A child job's error stays as it is.
func Message(errorType, message string) string { return failure(errorType, "", message) }

func failure(errorType, cause, message string) string {
	if !slices.Contains(ownTypes, errorType) {
		return message
	}
	// A RunAll map quotes the errors of its items. If they differ, each ends with a count, and only
	// the first one's type is known.
	if head, items, ok := strings.Cut(message, " items failed: "); ok && strings.Trim(head, "0123456789") == " of " {
		if strings.HasSuffix(items, ")") {
			return message
		}
		return strings.TrimSuffix(message, items) + Text(items)
	}
	// The error of a parent job ends with its child's.
	head, child, quotes := strings.Cut(message, " ended as ")
	if !quotes || !strings.HasPrefix(head, "job ") {
		return Text(message)
	}
	_, child, _ = strings.Cut(child, ": ")
	if _, inner, ok := strings.Cut(child, " has failed: "); ok {
		return strings.TrimSuffix(message, inner) + Message(cause, inner)
	}
	return strings.TrimSuffix(message, child) + Reason(child)
}

// Reason rewords the reason why a job ended. A reason has no type and may be a user's, so only the
// few sentences that the cluster stores there are translated.
func Reason(reason string) string {
	text, _ := apply(reasons, reason, 0)
	return text
}

// OtherInput is in the reason for a hold whose code passes a call another input than the recorded one.
// Workers write it and the cluster stores it, so it must not change.
const OtherInput = "it was recorded with another input"
