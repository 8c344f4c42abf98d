package apiclient

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// transient reports whether another node, or a later moment, may give another answer.
func transient(err error) bool {
	if info := Info(err); info != nil {
		switch info.GetCode() {
		case "NOT_LEADER", "NO_LEADER", "OUTCOME_UNKNOWN", "OVERLOADED":
			return true
		}
		return false
	}
	if connect.CodeOf(err) == connect.CodeUnimplemented || unwritable(err) || errors.Is(err, wire.ErrBodyTooLarge) {
		return false
	}
	// What was not sent by a node comes from the connection: refused, reset, ended.
	var failed *connect.Error
	return errors.As(err, &failed) && (failed.Code() == connect.CodeUnavailable || !connect.IsWireError(err))
}

// unwritable reports whether a request could not be sent because a text in it is not UTF-8.
func unwritable(err error) bool {
	var wrong interface{ InvalidUTF8() bool }
	return errors.As(err, &wrong) && !connect.IsWireError(err)
}

// Passing reports whether an error that Call returned may be gone a moment later.
func Passing(err error) bool {
	code, _ := exit.Of(err)
	return code == exit.Unavailable || code == exit.WaitOver
}

// explain gives an error of the API the exit code and next step that the user sees.
func (c *Client) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil || connect.CodeOf(err) == connect.CodeDeadlineExceeded {
		return interrupted(ctx, err)
	}
	if info := Info(err); info != nil {
		return Refused(info)
	}
	var failed *connect.Error
	if !errors.As(err, &failed) {
		return err
	}
	if errors.Is(err, wire.ErrBodyTooLarge) {
		return exit.With(exit.Usage, "", wire.ErrBodyTooLarge)
	}
	if unwritable(err) {
		return exit.With(exit.Usage, "set the terminal or script to UTF-8", errors.New("an argument is not valid UTF-8"))
	}
	if failed.Code() == connect.CodeUnimplemented {
		return exit.With(exit.Conflict, "upgrade all nodes first", errors.New("the node runs an older version that does not support this command"))
	}
	if busy := wire.BusyOf(err); busy != nil {
		return exit.With(exit.Unavailable, "retry later, or connect directly to the nodes with --address", busy)
	}
	var stranger x509.UnknownAuthorityError
	if errors.As(err, &stranger) {
		return exit.With(exit.Denied, "set --tls or FANFOLD_TLS to a directory that contains the cluster's CA", fmt.Errorf("%s: %s", strings.Join(c.addresses, ", "), failed.Message()))
	}
	if transient(err) {
		return exit.With(exit.Unavailable,
			"start a node with `fanfold dev`, or set --address or FANFOLD_ADDR (host:port,host:port)",
			fmt.Errorf("no node is reachable at %s: %s", strings.Join(c.addresses, ", "), failed.Message()))
	}
	return fmt.Errorf("%s: %s", failed.Code(), failed.Message())
}

// interrupted explains a call that was given up. A node knows the caller's deadline, and may say a moment
// before the caller does that it is over.
func interrupted(ctx context.Context, err error) error {
	if !errors.Is(ctx.Err(), context.Canceled) {
		return exit.With(exit.WaitOver, "", errors.New("--timeout expired"))
	}
	return exit.With(exit.Interrupted, "", err)
}

// Refused turns an answer of the cluster into an error with the fitting exit code.
func Refused(info *apiv1.ErrorInfo) error {
	err := errors.New(info.GetMessage())
	if info.GetMessage() == "" {
		err = errors.New(info.GetCode())
	}
	switch info.GetCode() {
	case "NOT_FOUND":
		return exit.With(exit.NotFound, whereToLook(info.GetMessage()), err)
	case "INVALID", "TOO_LARGE":
		return exit.With(exit.Usage, "", err) // the message says what to mend
	case "CONFLICT", "EXISTS", "QUEUE_DRAINING", "TYPE_MISMATCH":
		return exit.With(exit.Conflict, "", err)
	case "NOT_ENDED":
		return exit.With(exit.Conflict, "wait for it with `fanfold job watch`, or stop it with `fanfold job cancel`", err)
	case "NO_LEADER", "NOT_LEADER":
		return exit.With(exit.Unavailable, "`fanfold cluster status` shows which nodes are reachable; `job list "+
			"--stale` and `batch list --stale` work without a leader", err)
	case "OVER_BUDGET":
		return exit.With(exit.Unavailable, "retry when some jobs have finished; `fanfold queue show` and `fanfold cluster budget` show the quotas", err)
	case "OVERLOADED":
		if strings.Contains(info.GetMessage(), ": make room") {
			return exit.With(exit.Unavailable, "run `fanfold doctor --data DIR` on those machines to see their free space", err)
		}
		return exit.With(exit.Unavailable, "try again in a moment", err)
	case "UNAUTHENTICATED", "FORBIDDEN":
		return exit.With(exit.Denied, "", err) // the message says what to give
	case "OUTCOME_UNKNOWN":
		return exit.With(exit.Unavailable, "it is safe to run the same command again", err)
	}
	return exit.With(exit.Failure, "", err)
}

// whereToLook is the next step after an answer that there is no such thing, "" when the answer says it.
func whereToLook(message string) string {
	if strings.Contains(message, "`fanfold") {
		return ""
	}
	for what, command := range map[string]string{"no redrive ": "dead redrives", "no batch ": "batch list", "no job ": "job list"} {
		if strings.Contains(message, what) {
			return "see `fanfold " + command + "`"
		}
	}
	return ""
}
