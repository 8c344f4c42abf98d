package convert

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm"
)

// Error codes of ErrorInfo that do not come from the state machine.
const (
	CodeNotLeader      = "NOT_LEADER"
	CodeNoLeader       = "NO_LEADER"
	CodeOutcomeUnknown = "OUTCOME_UNKNOWN"
	CodeOverloaded     = "OVERLOADED"
	CodeInternal       = "INTERNAL"
)

// Refuse returns a rejection in the same form as those of the state machine.
func Refuse(code fsm.Code, message string) *fsm.Refusal {
	return &fsm.Refusal{Code: code, Message: message}
}

// Invalid returns a rejection with the code INVALID.
func Invalid(format string, args ...any) error {
	return Refuse(fsm.CodeInvalid, fmt.Sprintf(format, args...))
}

// TooLarge returns a rejection with the code TOO_LARGE.
func TooLarge(format string, args ...any) error {
	return Refuse(fsm.CodeTooLarge, fmt.Sprintf(format, args...))
}
