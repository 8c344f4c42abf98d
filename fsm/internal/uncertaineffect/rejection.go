package uncertaineffect

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A permanent error shows that an attempt had no effect only if the handler chose it. Workers also
// raise permanent errors themselves, mostly when they cannot deliver the result of a handler that
// has succeeded. Released workers do not mark those, and programs may rely on their types, so they
// are recognized as they are. The names and texts below decide the effect of log entries: a change
// needs a new cluster version.

// undeliveredResults are the beginnings of the messages whose errors have no type of their own.
var undeliveredResults = []string{
	"too large: the value has ",           // Go
	"the result cannot be serialized: ",   // Ruby and .NET
	"the report was rejected: ",           // Ruby
	"the result exceeds ",                 // .NET
	"the outcome could not be reported: ", // .NET
	"the command's output is not valid ",  // fanfold worker
	"the command wrote more than ",        // fanfold worker
}

// ClearlyRejects reports whether a permanent error shows that its attempt had no effect. Retries and
// compensations both go by it.
func ClearlyRejects(e *fsmpb.Error) bool { return Rejects(e) && !mentionsLostResponse(e) }

// RejectsIn applies the definition of a rejection that the cluster's version has.
func RejectsIn(t *txn.Tx, e *fsmpb.Error) bool {
	if t.Since(meta.VersionClearRejections) {
		return ClearlyRejects(e)
	}
	return Rejects(e)
}

// Rejects reports whether a permanent error is one that the handler has chosen. Before
// meta.VersionClearRejections, that alone makes it a rejection.
func Rejects(e *fsmpb.Error) bool {
	switch e.GetType() {
	case "fanfold._context.Permanent", "fanfold._context.Discard": // raised by a Python handler
		return true
	case "*sdk.CodecError", "sdk.Refused":
		return false
	}
	if strings.HasPrefix(e.GetType(), "fanfold.") {
		return false
	}
	return !slices.ContainsFunc(undeliveredResults, func(start string) bool {
		return strings.HasPrefix(e.GetMessage(), start)
	})
}
