package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"
	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// wireCodes maps the stable error codes to Connect's. Clients use the stable code; Connect's is for
// generic Connect and gRPC tools.
var wireCodes = map[string]connect.Code{
	convert.CodeNotLeader:        connect.CodeUnavailable,
	convert.CodeNoLeader:         connect.CodeUnavailable,
	convert.CodeOutcomeUnknown:   connect.CodeAborted,
	convert.CodeOverloaded:       connect.CodeResourceExhausted,
	convert.CodeInternal:         connect.CodeInternal,
	authz.CodeUnauthenticated:    connect.CodeUnauthenticated,
	authz.CodeForbidden:          connect.CodePermissionDenied,
	string(fsm.CodeNotFound):     connect.CodeNotFound,
	string(fsm.CodeInvalid):      connect.CodeInvalidArgument,
	string(fsm.CodeConflict):     connect.CodeAlreadyExists,
	string(fsm.CodeTooLarge):     connect.CodeOutOfRange,
	string(fsm.CodeTypeMismatch): connect.CodeFailedPrecondition,
	string(fsm.CodeStale):        connect.CodeFailedPrecondition,
	string(fsm.CodeNotEnded):     connect.CodeFailedPrecondition,
	string(fsm.CodeCanceled):     connect.CodeFailedPrecondition,

	string(fsm.CodeQueueDraining): connect.CodeFailedPrecondition,
	string(fsm.CodeOverBudget):    connect.CodeResourceExhausted,

	string(fsm.CodeWebhookPaused): connect.CodeUnavailable,
	string(fsm.CodeExists):        connect.CodeAlreadyExists,
}

// noLeaderRetryMS is about the duration of an election.
const noLeaderRetryMS = 100

// handOverRetryMS is the retry hint when a quorum is reachable, so that a leader is expected
// shortly. Clients back off from there.
const handOverRetryMS = 5

// safeRetry ends the message of an unknown outcome.
const safeRetry = "a retry is safe with the same ID or idempotency key"

// maxErrorMessage limits the message of a rejection, which may quote the request.
const maxErrorMessage = 32 << 10

// errorInfo converts an error to its API form. An unknown error becomes INTERNAL, and its details
// go only to the node's log.
func (s *server) errorInfo(err error) *apiv1.ErrorInfo { return withSubcode(s.classify(err)) }

// withSubcode fills in the default subcode. Without one, clients of release 0.9 would take this
// node for an older one, and decide by the message.
func withSubcode(info *apiv1.ErrorInfo) *apiv1.ErrorInfo {
	info.Subcode = cmp.Or(info.Subcode, subcode.Other)
	return info
}

func (s *server) classify(err error) *apiv1.ErrorInfo {
	var refusal *fsm.Refusal
	var over *engine.OverloadedError
	switch {
	case errors.As(err, &refusal):
		return &apiv1.ErrorInfo{Code: string(refusal.Code), Message: convert.Truncate(wording.Text(refusal.Message), maxErrorMessage),
			RetryAfterMs: refusal.RetryAfterMS, Subcode: refusal.Subcode, Job: refusal.Job}
	case errors.As(err, &over):
		return &apiv1.ErrorInfo{Code: convert.CodeOverloaded, Message: over.Error(), RetryAfterMs: over.RetryAfter.Milliseconds()}
	case errors.Is(err, engine.ErrNotLeader):
		return s.notLeader()
	case errors.Is(err, engine.ErrOutcomeUnknown):
		return &apiv1.ErrorInfo{Code: convert.CodeOutcomeUnknown,
			Message: "the leader changed during the call, which may have taken effect: " + safeRetry}
	case errors.Is(err, fsm.ErrNotFound):
		return &apiv1.ErrorInfo{
			Code: string(fsm.CodeNotFound), Subcode: subcode.UnknownJob,
			Message: "no such job; list jobs with `fanfold job list`",
		}
	case errors.Is(err, pebble.ErrClosed):
		return &apiv1.ErrorInfo{
			Code: convert.CodeNoLeader, RetryAfterMs: noLeaderRetryMS,
			Message: "this node is replacing or closing its state; try again",
		}
	case errors.Is(err, engine.ErrSessionClosed):
		return &apiv1.ErrorInfo{Code: string(fsm.CodeStale), Message: "the session was closed; open a new one"}
	case errors.Is(err, engine.ErrStreamReplaced):
		return &apiv1.ErrorInfo{Code: string(fsm.CodeStale), Message: "a newer stream of the same session replaced this one"}
	}
	s.logger.Error("internal error", "error", err)
	return &apiv1.ErrorInfo{Code: convert.CodeInternal, Message: "internal error; see the node's log for details"}
}

// notLeader returns NOT_LEADER with the leader's address, or NO_LEADER. A node that has won the
// election but whose engine is not ready must not name itself, or clients would retry at once.
func (s *server) notLeader() *apiv1.ErrorInfo {
	st := s.host.Status()
	if st.Blocked != "" {
		return &apiv1.ErrorInfo{Code: convert.CodeNoLeader, RetryAfterMs: noLeaderRetryMS, Message: st.Blocked}
	}
	if leader, known := s.host.LeaderAPI(); known && st.LeaderID != st.NodeID {
		return &apiv1.ErrorInfo{Code: convert.CodeNotLeader, Leader: leader, Message: "not the leader; ask " + leader}
	}
	none := &apiv1.ErrorInfo{
		Code: convert.CodeNoLeader, RetryAfterMs: handOverRetryMS, Message: "no leader is ready at the moment; try again",
	}
	if reached, voters := st.Quorum(); reached <= voters/2 && voters > 0 {
		none.RetryAfterMs = noLeaderRetryMS
		answer := "are reachable"
		if reached == 1 {
			answer = "is reachable"
		}
		none.Message = fmt.Sprintf("no leader: %d of %d nodes %s, and a quorum needs %d", reached, voters, answer, voters/2+1)
	}
	return none
}

// fail converts a handler's error to the Connect error that the client receives.
func (s *server) fail(err error) error {
	var done *connect.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &done):
		return done
	case errors.Is(err, context.Canceled) && !errors.Is(err, engine.ErrOutcomeUnknown):
		return connect.NewError(connect.CodeCanceled, err)
	case errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, engine.ErrOutcomeUnknown):
		return connect.NewError(connect.CodeDeadlineExceeded, err)
	}
	return wireError(s.errorInfo(err))
}

func wireError(info *apiv1.ErrorInfo) error {
	e := connect.NewError(wireCodes[info.Code], errors.New(info.Message))
	if d, err := connect.NewErrorDetail(withSubcode(info)); err == nil {
		e.AddDetail(d)
	}
	return e
}
