package apiclient

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/dag/subcode"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// transient reports whether a retry, later or at another node, may succeed.
func transient(err error) bool {
	if info := wire.ErrorInfo(err); info != nil {
		switch info.GetCode() {
		case "NOT_LEADER", "NO_LEADER", "OUTCOME_UNKNOWN", "OVERLOADED":
			// The user is who would have to act.
			return info.GetSubcode() != subcode.UpgradeUnfinished && info.GetSubcode() != subcode.ClusterPaused
		}
		return false
	}
	if connect.CodeOf(err) == connect.CodeUnimplemented || invalidUTF8(err) || errors.Is(err, wire.ErrBodyTooLarge) {
		return false
	}
	// An error that no node sent comes from the connection, which was refused, reset or closed.
	var failed *connect.Error
	return errors.As(err, &failed) && (failed.Code() == connect.CodeUnavailable || !connect.IsWireError(err))
}

// invalidUTF8 reports whether a request could not be sent because one of its strings is not UTF-8.
func invalidUTF8(err error) bool {
	var wrong interface{ InvalidUTF8() bool }
	return errors.As(err, &wrong) && !connect.IsWireError(err)
}

// Passing reports whether an error from Call is transient.
func Passing(err error) bool {
	code, _ := exit.Of(err)
	return code == exit.Unavailable || code == exit.WaitOver
}

// IsUntrusted reports whether a request has failed because the node has another CA or secret.
func IsUntrusted(err error) bool {
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	return unknown || errors.Is(err, secret.ErrOther)
}

// explain adds an exit code and a next step to an API error.
func (c *Client) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil || connect.CodeOf(err) == connect.CodeDeadlineExceeded {
		return interrupted(ctx, err)
	}
	if info := wire.ErrorInfo(err); info != nil {
		return Refused(info)
	}
	var failed *connect.Error
	if !errors.As(err, &failed) {
		return err
	}
	if errors.Is(err, wire.ErrBodyTooLarge) {
		return exit.With(exit.Usage, "", wire.ErrBodyTooLarge)
	}
	if invalidUTF8(err) {
		return exit.With(exit.Usage, "set the terminal or script to UTF-8", errors.New("an argument is not valid UTF-8"))
	}
	if failed.Code() == connect.CodeUnimplemented {
		return exit.With(exit.Conflict, "upgrade all nodes first",
			errors.New("the node runs an older version that does not support this command"))
	}
	if busy := wire.BusyOf(err); busy != nil {
		return exit.With(exit.Unavailable, "retry later, or connect directly to the nodes with --address", busy)
	}
	if errors.Is(err, secret.ErrOther) {
		return exit.With(exit.Denied, "give --secret-file the file that the nodes have",
			fmt.Errorf("the node at %s has another secret", strings.Join(c.addresses, " or ")))
	}
	if plain := wire.NoTLS(c.First(), err); plain != nil && !c.secure {
		return exit.With(exit.Usage, "", plain)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return exit.With(exit.Denied, "set --tls or FANFOLD_TLS to a directory that contains the cluster's CA",
			fmt.Errorf("%s: %s", strings.Join(c.addresses, ", "), failed.Message()))
	}
	if text := failed.Message(); transient(err) && (strings.Contains(text, "tls: ") || strings.Contains(text, "certificate")) {
		return exit.With(exit.Unavailable, "check the dates, the CA and the host names of both certificates; see `fanfold tls --help`",
			fmt.Errorf("TLS with %s has failed: %s", strings.Join(c.addresses, ", "), text))
	}
	if errors.Is(err, errNoResponse) || errors.Is(err, wire.ErrSilent) { // a timeout does not show that a node is down
		return exit.With(exit.Unavailable,
			"the node may only be busy: try again, or check it and its address with `fanfold doctor`",
			fmt.Errorf("the request to %s timed out: %s", strings.Join(c.addresses, ", "), failed.Message()))
	}
	if transient(err) {
		return exit.With(exit.Unavailable, c.unreachableHint(err),
			fmt.Errorf("no node is reachable at %s: %s", strings.Join(c.addresses, ", "), failed.Message()))
	}
	return fmt.Errorf("%s: %s", failed.Code(), failed.Message())
}

// unreachableHint returns the next step after a connection has failed.
func (c *Client) unreachableHint(err error) string {
	op, ok := errors.AsType[*net.OpError](err)
	neverConnected := ok && (op.Op == "dial" || op.Op == "proxyconnect")
	if neverConnected && c.hasSecret {
		return "start the nodes, or name them with --hosts"
	}
	if neverConnected || c.answered.Load() {
		return "start a node with `fanfold dev`, or set --address or FANFOLD_ADDR (host:port,host:port)"
	}
	return "the port is open, but the API does not answer there: set --address or FANFOLD_ADDR to a running node's " +
		"API port (7400 by default), not its Raft port (7401)"
}

// maxDeadlineLead is how much earlier than the caller a node may see a deadline expire.
const maxDeadlineLead = time.Second

// interrupted returns the error for a call that was canceled or timed out. A node knows the
// caller's deadline, and may report its expiry just before ctx does. interrupted then waits for
// ctx, so that callers can tell a timeout by ctx.Err.
func interrupted(ctx context.Context, err error) error {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < maxDeadlineLead {
		<-ctx.Done()
	}
	if !errors.Is(ctx.Err(), context.Canceled) {
		return exit.With(exit.WaitOver, "", errors.New("--timeout expired"))
	}
	return exit.With(exit.Interrupted, "", err)
}

// Refused turns a rejection by the cluster into an error with the matching exit code.
func Refused(info *apiv1.ErrorInfo) error {
	err := errors.New(info.GetMessage())
	if info.GetMessage() == "" {
		err = errors.New(info.GetCode())
	}
	switch info.GetCode() {
	case "NOT_FOUND":
		return exit.With(exit.NotFound, notFoundHint(info), err)
	case "INVALID", "TOO_LARGE":
		if info.GetSubcode() == subcode.PageSize { // every list command calls that field --limit
			err = errors.New(strings.ReplaceAll(info.GetMessage(), "page_size", "--limit"))
		}
		return exit.With(exit.Usage, "", err) // the message says what to fix
	case "CONFLICT", "EXISTS", "QUEUE_DRAINING", "TYPE_MISMATCH":
		return exit.With(exit.Conflict, "", err)
	case "NOT_ENDED":
		return exit.With(exit.Conflict, "wait for it with `fanfold job watch`, or stop it with `fanfold job cancel`", err)
	case "NO_LEADER", "NOT_LEADER":
		if info.GetSubcode() == subcode.ClusterPaused {
			return exit.With(exit.Conflict, "", err) // the message says what to do
		}
		if info.GetSubcode() == subcode.UpgradeUnfinished {
			return exit.With(exit.Conflict,
				"that cannot be undone: take a backup first, and see docs/upgrade-older.md for the effect on jobs", err)
		}
		return exit.With(exit.Unavailable, "`fanfold cluster status` shows which nodes are reachable; `job list "+
			"--stale` and `batch list --stale` work without a leader", err)
	case "OVER_BUDGET":
		return exit.With(exit.Unavailable,
			"retry when some jobs have finished; `fanfold queue show` and `fanfold cluster budget` show the quotas", err)
	case "OVERLOADED":
		if info.GetSubcode() == subcode.DiskFull {
			return exit.With(exit.Unavailable,
				"run `fanfold doctor --data DIR` on those machines to see their free space", err)
		}
		return exit.With(exit.Unavailable, "try again in a moment", err)
	case "UNAUTHENTICATED", "FORBIDDEN":
		return exit.With(exit.Denied, "", err) // the message names the missing credentials
	case "OUTCOME_UNKNOWN":
		return exit.With(exit.Unavailable, "check whether the command has taken effect before you repeat it", err)
	}
	return exit.With(exit.Failure, "", err)
}

// listCommands has the command that lists what a subcode says is missing.
var listCommands = map[string]string{
	subcode.UnknownJob:     "`fanfold job list`",
	subcode.UnknownBatch:   "`fanfold batch list`",
	subcode.UnknownRedrive: "`fanfold bulk list`",
}

// notFoundHint returns the next step for a NOT_FOUND error, or "" if it would repeat the message.
func notFoundHint(info *apiv1.ErrorInfo) string {
	command, ok := listCommands[info.GetSubcode()]
	if !ok || strings.Contains(info.GetMessage(), command) {
		return ""
	}
	return "see " + command
}
