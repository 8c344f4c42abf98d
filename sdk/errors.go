package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// Errors returned by calls. Test for them with errors.Is; the returned errors add details and what
// to do next.
var (
	// ErrNotFound means that the job or other object does not exist, or was purged.
	ErrNotFound = sdkerr.ErrNotFound
	// ErrInvalid means that the request is malformed. Nothing was stored.
	ErrInvalid = sdkerr.ErrInvalid
	// ErrConflict means that the ID exists with another workflow or input, or that the current state
	// does not allow the call.
	ErrConflict = errors.New("conflict")
	// ErrExists means that another job holds the unique key, and the conflict policy is [Reject].
	ErrExists = errors.New("exists")
	// ErrTooLarge means that a payload exceeds 64 MiB, or a graph exceeds its limits.
	ErrTooLarge = sdkerr.ErrTooLarge
	// ErrTypeMismatch means that the reply to durable.Request does not fit its Go type. A cluster
	// at version 1 also returns it if a task name is in use with other types.
	ErrTypeMismatch = errors.New("type mismatch")
	// ErrNotEnded means that the job has not finished.
	ErrNotEnded = errors.New("not ended")
	// ErrOverloaded means that the cluster applied backpressure until the deadline.
	ErrOverloaded = errors.New("overloaded")
	// ErrNoLeader means that no leader was reachable before the deadline. The call had no effect.
	ErrNoLeader = errors.New("no leader")
	// ErrOutcomeUnknown means that the deadline passed while a change was in flight, so it may or
	// may not have taken effect. If it wraps another error, such as ErrNotEnded or ErrNotFound, one
	// try was interrupted and the next was rejected, possibly because the first had succeeded.
	// Before you repeat a submission, see [OutcomeUnknownError].
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrDenied means that authentication or authorization failed. See ClientConfig.Token and
	// ClientConfig.Certificates.
	ErrDenied = errors.New("denied")
	// ErrClosed means that the client was closed.
	ErrClosed = sdkerr.ErrClosed

	// ErrJobFailed means that the job ended in FAILURE. Use errors.As with a [*JobError] for
	// details.
	ErrJobFailed = sdkerr.ErrJobFailed
	// ErrJobCanceled means that the job was canceled. It is also the context cause of the job's
	// running tasks.
	ErrJobCanceled = sdkerr.ErrJobCanceled
)

// Reasons for which a task's context is canceled, as returned by context.Cause. The others are
// [ErrJobCanceled], [ErrJobFailed] (another step failed) and context.DeadlineExceeded ([Timeout]).
var (
	// ErrLeaseLost means that the worker may have lost the task's lease, so another worker may be
	// running it.
	ErrLeaseLost = sdkerr.ErrLeaseLost
	// ErrDraining means that the worker is shutting down. The task is then released, and the attempt
	// does not count. A handler may also return it by itself, from the start of the shutdown.
	ErrDraining = sdkerr.ErrDraining
)

// JobError describes a failed or canceled job. It matches [ErrJobFailed] or [ErrJobCanceled] in
// errors.Is, and also the declared error that failed the job; see [DeclareError].
type JobError struct {
	Job     string // the job's ID
	State   State  // Failure or Canceled
	Step    string
	Shard   uint64 // item of an Each
	Type    string // code of a declared error, or else Go type of the error
	Message string
	Stack   string // of a panic
	// Undo is the state of the job's compensation: UNDONE, STUCK, or UNDOING if the wait ended
	// first. It is empty if there was nothing to compensate.
	Undo string
	// FinallyOnly reports that the compensation had only finally steps to run.
	FinallyOnly bool
	// EarlierRunsKept reports that the job or a child job has continued as new ([Again]). The effects
	// of those runs are final, and the compensation leaves them out.
	EarlierRunsKept bool
	// Cause is set if a child job has failed: it is the Type of the error that failed the child, at
	// any depth.
	Cause string
	// Details holds the fields of a declared error type, as decoded JSON.
	Details any
	// UndoBlocked says why a compensation that is UNDOING cannot proceed, if that is known: for
	// example, no worker runs its task in its queue.
	UndoBlocked string
	// NotCompensated reports that tasks with a compensation may have had an effect and were not
	// compensated, even if Undo is UNDONE. The job's status lists them. See [KeepUncertain].
	NotCompensated bool

	recorded error // nil unless it is the error of a durable function's call
}

// Unwrap returns the error that is declared with the code in Cause or Type, for errors.Is and
// errors.As.
func (e *JobError) Unwrap() []error {
	wrapped := recognize(cmp.Or(e.Cause, e.Type), e.Details)
	if e.recorded != nil {
		wrapped = append(wrapped, e.recorded)
	}
	return wrapped
}

func (e *JobError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "job %s ", e.Job)
	if e.State == Canceled {
		b.WriteString("was canceled")
	} else {
		b.WriteString("failed")
	}
	if e.Step != "" {
		fmt.Fprintf(&b, " at step %s", e.Step)
		if node := dag.NodeOf(e.Shard); node.Level > 0 {
			fmt.Fprintf(&b, "[level %d, node %d]", node.Level, node.Index)
		} else if e.Shard > 0 {
			fmt.Fprintf(&b, "[%d]", e.Shard)
		}
	}
	if e.Message != "" {
		fmt.Fprintf(&b, ": %s", e.Message)
	}
	switch {
	case e.Undo == "UNDONE" && e.FinallyOnly:
		b.WriteString("; its finally steps have run")
	case e.Undo == "UNDONE" && (e.EarlierRunsKept || e.NotCompensated):
		b.WriteString("; it was compensated in part")
	case e.Undo == "UNDONE":
		b.WriteString("; its steps were compensated")
	case e.Undo == "STUCK" && e.FinallyOnly:
		b.WriteString("; a finally step FAILED")
	case e.Undo == "STUCK":
		b.WriteString("; its compensation FAILED")
	case e.UndoBlocked != "" && e.FinallyOnly:
		b.WriteString("; a finally step cannot proceed: " + e.UndoBlocked)
	case e.UndoBlocked != "":
		b.WriteString("; its compensation cannot proceed: " + e.UndoBlocked)
	}
	if e.NotCompensated {
		b.WriteString("; some tasks may have had an effect and were not compensated")
	}
	if e.EarlierRunsKept {
		b.WriteString("; the effects of runs that had continued as new remain")
	}
	return b.String()
}

// Is reports whether target is the error for the job's state, [ErrJobFailed] or [ErrJobCanceled].
func (e *JobError) Is(target error) bool {
	return (target == ErrJobFailed && e.State == Failure) || (target == ErrJobCanceled && e.State == Canceled)
}

// jobError returns the error of a finished job, or nil if it succeeded.
func jobError(id string, state State, e *apiv1.TaskError) error {
	if state == Success {
		return nil
	}
	return &JobError{
		Job: id, State: state, Step: e.GetStep(), Shard: e.GetShard(),
		Type: e.GetType(), Message: e.GetMessage(), Stack: e.GetStack(), Cause: e.GetCause(), Details: decodeDetails(e.GetDetails()),
	}
}

// JobOutcome tells a [Finally] task how its job ended: nil if all other steps have succeeded, and
// otherwise the [*JobError] that Await returns.
//
// A compensation task ([WithUndo]) gets the error of the job that it compensates. That is nil for
// the loser of a race, and for a child job that had succeeded. In other tasks JobOutcome returns
// nil, and outside a task it panics.
func JobOutcome(ctx context.Context) error {
	m := worker.AttemptOf(ctx, "JobOutcome").Assignment()
	o := m.GetOutcome()
	switch state := State(o.GetState()); {
	case state.Ended():
		return jobError(o.GetId(), state, o.GetError())
	case state == "" && strings.HasSuffix(m.GetWorkflow(), ".undo"): // the name of every compensation job
		return &JobError{Job: cmp.Or(o.GetId(), m.GetJob()), State: Failure, Message: "its error is unknown: it was purged, or the node is older than 0.4"}
	}
	return nil
}

// APIError is an error response from a node. Unwrap returns the sentinel error for its code.
type APIError struct {
	Code       string // see ErrorInfo in the API: NOT_FOUND, CONFLICT, ...
	Message    string
	Leader     string        // NOT_LEADER: the leader's address
	RetryAfter time.Duration // OVERLOADED, OVER_BUDGET, NO_LEADER
	kind       error
	subcode    string
	job        string // the job that subcode refers to
}

func (e *APIError) Error() string {
	if e.Message == "" {
		return e.Code
	}
	return e.Message
}

func (e *APIError) Unwrap() error { return e.kind }

// kinds maps the API's codes to sentinels, so that errors.Is works across the wire.
var kinds = map[string]error{
	"NOT_FOUND":       ErrNotFound,
	"INVALID":         ErrInvalid,
	"CONFLICT":        ErrConflict,
	"TOO_LARGE":       ErrTooLarge,
	"TYPE_MISMATCH":   ErrTypeMismatch,
	"NOT_ENDED":       ErrNotEnded,
	"OVERLOADED":      ErrOverloaded,
	"NO_LEADER":       ErrNoLeader,
	"NOT_LEADER":      ErrNoLeader,
	"OUTCOME_UNKNOWN": ErrOutcomeUnknown,
	"STALE":           ErrLeaseLost,
	"CANCELED":        ErrJobCanceled,
	"QUEUE_DRAINING":  ErrQueueDraining,
	"OVER_BUDGET":     ErrOverBudget,
	"EXISTS":          ErrExists,
	"UNAUTHENTICATED": ErrDenied,
	"FORBIDDEN":       ErrDenied,
}

// subkinds has the sentinels of subcodes. Each also matches the sentinel of its code.
var subkinds = map[string]error{subcode.StreamFull: ErrStreamFull, subcode.CursorExpired: ErrCursorExpired}

// apiError converts the details of a rejection to an error.
func apiError(info *apiv1.ErrorInfo) *APIError {
	return &APIError{
		Code: info.GetCode(), Message: info.GetMessage(), Leader: info.GetLeader(),
		RetryAfter: time.Duration(info.GetRetryAfterMs()) * time.Millisecond,
		kind:       cmp.Or(subkinds[info.GetSubcode()], kinds[info.GetCode()]),
		subcode:    info.GetSubcode(),
		job:        info.GetJob(),
	}
}

// wireError converts a node's error response to an *APIError. It returns transport errors
// unchanged.
func wireError(err error) error {
	var ce *connect.Error
	if !errors.As(err, &ce) {
		return err
	}
	if info := wire.ErrorInfo(ce); info != nil {
		return apiError(info)
	}
	switch ce.Code() {
	case connect.CodeInvalidArgument:
		return &APIError{Code: "INVALID", Message: ce.Message(), kind: ErrInvalid}
	case connect.CodeResourceExhausted: // the message is over the server's limit
		return &APIError{Code: "TOO_LARGE", Message: ce.Message(), kind: ErrTooLarge}
	}
	return err
}

// errInFlight is the error of a try that got no response.
var errInFlight = errors.New("no response")

// deadlineError returns the error of a call whose context is done. It wraps both the context's
// cause and the error of the last try.
func deadlineError(ctx context.Context, last error, mayHaveHappened bool) error {
	cause := context.Cause(ctx)
	var unreachable *unreachableError
	switch {
	case errors.As(cause, &unreachable) && mayHaveHappened && unreachable.dialed:
		return fmt.Errorf("%w: %w", cause, ErrOutcomeUnknown)
	case unreachable != nil:
		return cause
	}
	if last == nil && mayHaveHappened {
		last = errInFlight
	}
	switch {
	case last == nil:
		return cause
	case mayHaveHappened && !errors.Is(last, ErrOutcomeUnknown):
		return fmt.Errorf("%w: %w: %w", ErrOutcomeUnknown, cause, last)
	case last == errInFlight && (errors.Is(cause, context.Canceled) || errors.Is(cause, ErrClosed)):
		return cause // the caller gave up before any node could be at fault
	case errors.Is(last, ErrOverloaded), errors.Is(last, ErrOutcomeUnknown), errors.Is(last, ErrNoLeader):
		return fmt.Errorf("%w: %w", last, cause)
	case errors.Is(last, context.DeadlineExceeded):
		return fmt.Errorf("%w: %w: %w", slowNodeError{}, cause, last)
	}
	return fmt.Errorf("%w: %w: %w", ErrNoLeader, cause, last)
}

// slowNodeError matches ErrNoLeader, but does not claim that there is none: it may only be busy.
type slowNodeError struct{}

func (slowNodeError) Error() string { return "no leader responded in time" }

func (slowNodeError) Unwrap() error { return ErrNoLeader }
