package workload

import (
	"context"
	"errors"
	"net"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// outcomeOf classifies the result of a call. A rejection is a definite failure, and any other error
// leaves the outcome unknown. If the SDK retried and an earlier try may have taken effect, its
// error always matches ErrOutcomeUnknown. Invariant S6 checks every definite failure against the
// log.
func outcomeOf(err error) history.Outcome {
	switch {
	case err == nil:
		return history.OK
	case errors.Is(err, sdk.ErrOutcomeUnknown):
		return history.Unknown
	case certain[codeOf(err)], unreachable(err):
		return history.Fail
	}
	// The SDK also wraps these in a timeout if no node accepted the call.
	for _, refused := range []error{sdk.ErrNoLeader, sdk.ErrOverloaded, sdk.ErrNotFound, sdk.ErrInvalid, sdk.ErrConflict, sdk.ErrTooLarge, sdk.ErrNotEnded} {
		if errors.Is(err, refused) {
			return history.Fail
		}
	}
	return history.Unknown
}

// certain holds the error codes that guarantee that the call had no effect.
var certain = map[string]bool{
	"NOT_LEADER": true, "NO_LEADER": true, "OVERLOADED": true, "NOT_FOUND": true, "INVALID": true, "CONFLICT": true, "TOO_LARGE": true,
	"TYPE_MISMATCH": true, "NOT_ENDED": true, "QUEUE_DRAINING": true, "OVER_BUDGET": true, "EXISTS": true,
}

// codeOf returns the stable code of an error from a node or from the SDK's validation, or "".
func codeOf(err error) string {
	if api, ok := errors.AsType[*sdk.APIError](err); ok {
		return api.Code
	}
	if errors.Is(err, sdk.ErrInvalid) {
		return "INVALID"
	}
	var wire *connect.Error
	if !errors.As(err, &wire) {
		return ""
	}
	for _, d := range wire.Details() {
		if v, err := d.Value(); err == nil {
			if info, ok := v.(*apiv1.ErrorInfo); ok {
				return info.GetCode()
			}
		}
	}
	return ""
}

// unreachable reports whether the call failed to connect. A dial that the caller's context ended
// does not count, because the call may have been sent on another connection before.
func unreachable(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled)
}
