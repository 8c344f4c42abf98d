package uncertaineffect

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// From meta.VersionNoEffect, only a worker's statement makes an error a rejection. The rest of this
// file, and lost_response.go, judge the errors of older log entries, and must not change.
//
// Until then, a permanent error was a rejection if the handler had chosen it. Workers also raise
// permanent errors themselves, mostly when they cannot deliver the result of a handler that has
// succeeded.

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

// RejectsIn reports whether a permanent error shows that its attempt had no effect, by the rule of
// the cluster's version. stated says whether its worker has claimed that.
func RejectsIn(t *txn.Tx, e *fsmpb.Error, stated bool) bool {
	switch {
	case t.Since(meta.VersionNoEffect):
		return stated
	case t.Since(meta.VersionClearRejections):
		return Rejects(e) && !mentionsLostResponse(e)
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
