// Package refusal defines Refusal, the state machine's rejection of a command, with its codes and
// the helpers that validate names and build messages.
//
// A rejection is a normal, replicated outcome, unlike a storage fault or a bug. It must depend only
// on the command and the state.
package refusal

import (
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag/portable"
)

// New returns a Refusal with a formatted message.
func New(code Code, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Message: portable.Sprintf(format, args...)}
}

// Truncate shortens s to at most n bytes. It cuts at a character boundary, because invalid UTF-8
// cannot be sent in a protobuf string.
func Truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// ReasonSuffix returns ": " and the reason, for appending to a message, or "" if reason is empty.
func ReasonSuffix(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

// ValidName reports whether s can name a namespace, queue, task, worker or key: 1 to 255 bytes
// without control characters.
func ValidName(s string) bool {
	return len(s) > 0 && len(s) <= 255 && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// ValidPartition reports whether s is a valid fairness key: a valid name, or the empty string.
func ValidPartition(s string) bool { return s == "" || ValidName(s) }

// Code classifies a Refusal. The codes are part of the API: append only.
type Code string

const (
	CodeExists Code = "EXISTS" // another job has the unique key

	CodeNotFound     Code = "NOT_FOUND"
	CodeInvalid      Code = "INVALID"
	CodeConflict     Code = "CONFLICT"
	CodeTooLarge     Code = "TOO_LARGE"
	CodeTypeMismatch Code = "TYPE_MISMATCH"
	CodeStale        Code = "STALE"     // the attempt's lease has ended
	CodeNotEnded     Code = "NOT_ENDED" // the job is still running
	CodeCanceled     Code = "CANCELED"  // the lease was revoked, usually because the job has ended
	CodeOverloaded   Code = "OVERLOADED"
	CodeInternal     Code = "INTERNAL" // the command hit a bug and was not applied

	CodeWebhookPaused Code = "WEBHOOK_PAUSED" // the webhook source is paused
	CodeQueueDraining Code = "QUEUE_DRAINING" // the queue accepts no new jobs
	CodeOverBudget    Code = "OVER_BUDGET"    // a quota of jobs or bytes is exhausted
)

// Refusal is the rejection of a command. It is deterministic, so every replica returns the same
// one. A rejected command has had no effect, except that a rejected report may be counted as stale,
// or free the slot of its revoked lease.
type Refusal struct {
	Code    Code
	Message string // what is wrong and what to do next
	// RetryAfterMS is how long the caller should wait before it retries, in milliseconds. 0 means
	// that waiting alone will not help.
	RetryAfterMS int64
	// Rate is the number of submissions allowed per PeriodMS if a rate limit caused the rejection,
	// and 0 otherwise.
	Rate     uint64
	PeriodMS int64
	// Subcode is a constant of package subcode, or "". Job is the ID of the job that it refers to,
	// if any. Both are only for the caller, and must not be stored.
	Subcode string
	Job     string
}

// WithSubcode sets the subcode of a new Refusal, and returns r.
func (r *Refusal) WithSubcode(subcode string) *Refusal {
	r.Subcode = subcode
	return r
}

func (r *Refusal) Error() string { return "fsm: " + r.Message }
