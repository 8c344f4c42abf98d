package refusal

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

func New(code Code, format string, args ...any) *Refusal {
	return &Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Truncate cuts a string to n bytes at most, between two characters: what is no UTF-8 cannot be sent.
func Truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

func ReasonSuffix(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

// ValidName reports whether s can name a namespace, queue, task, worker or key: 1 to 255 bytes without
// control characters.
func ValidName(s string) bool {
	return len(s) > 0 && len(s) <= 255 && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// ValidPartition reports whether s can name a partition: "" is one like any other.
func ValidPartition(s string) bool { return s == "" || ValidName(s) }

// Code names a refusal. The codes are part of the API: append only.
type Code string

const (
	CodeExists Code = "EXISTS" // another job has the unique key

	CodeNotFound     Code = "NOT_FOUND"
	CodeInvalid      Code = "INVALID"
	CodeConflict     Code = "CONFLICT"
	CodeTooLarge     Code = "TOO_LARGE"
	CodeTypeMismatch Code = "TYPE_MISMATCH"
	CodeStale        Code = "STALE"     // the attempt's lease is over
	CodeNotEnded     Code = "NOT_ENDED" // the job is still running
	CodeCanceled     Code = "CANCELED"  // the job had ended; the lease is over now
	CodeOverloaded   Code = "OVERLOADED"
	CodeInternal     Code = "INTERNAL" // the command ran into a bug and was not applied

	CodeWebhookPaused Code = "WEBHOOK_PAUSED" // the source takes no messages at the moment
	CodeQueueDraining Code = "QUEUE_DRAINING" // the queue takes no new jobs
	CodeOverBudget    Code = "OVER_BUDGET"    // the queue or the cluster holds as many jobs or bytes as it may
)

// Refusal is a deterministic "no": replicated truth, the same on every node. Nothing was changed.
type Refusal struct {
	Code    Code
	Message string // what is wrong and what to do next
	// RetryAfterMS is when trying again makes sense, in milliseconds; 0: not by itself.
	RetryAfterMS int64
	// Rate is how many submissions may come in PeriodMS, where that is why; 0: it is not.
	Rate     uint64
	PeriodMS int64
}

func (r *Refusal) Error() string { return "fsm: " + r.Message }
