package dashboard

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// stale makes pages read the responding node's own state, so that they cost the leader nothing and
// work without one.
const stale = apiv1.Consistency_CONSISTENCY_STALE

const (
	maxRows  = 50
	maxLines = 500 // for lists without pagination
	// maxFailedTasks limits the tasks whose errors the job page groups. A map's own page has all of
	// them.
	maxFailedTasks = 500
)

// lines is the beginning of a list without pagination.
type lines[T any] struct {
	Rows []T
	More int // rows that are not shown
}

func first[T any](all []T) lines[T] { return firstOf(all, maxLines) }

func firstOf[T any](all []T, limit int) lines[T] {
	n := min(len(all), limit)
	return lines[T]{all[:n], len(all) - n}
}

// call calls a method of the node's own API.
func call[Q, R any](ctx context.Context, f func(context.Context, *Q) (*R, error), q *Q) (*R, error) {
	return f(ctx, q)
}

// errorText returns an error's message without its Connect code.
func errorText(err error) string {
	if ce, ok := errors.AsType[*connect.Error](err); ok {
		return ce.Message()
	}
	return err.Error()
}

// otherNodes returns the other nodes' dashboard URLs if this node was reached at its advertised
// address, because the browser can then reach theirs too. noLeader says why changes are currently
// impossible.
func otherNodes(s *apiv1.ClusterStatusResponse, asked string, secure bool) (pages []string, noLeader string) {
	known, scheme := false, "http://"
	if secure {
		scheme = "https://"
	}
	for _, n := range s.GetNodes() {
		if n.GetId() == s.GetNodeId() {
			known = n.GetApiAddress() == asked
		} else if n.GetReachable() {
			pages = append(pages, scheme+n.GetApiAddress()+Path)
		}
	}
	if !known {
		pages = nil
	}
	if s.GetLeaderId() == "" {
		noLeader = "Node " + s.GetNodeId() + " knows no leader. This is its last known state, " +
			"and it accepts no changes until it has a leader."
	}
	return pages, noLeader
}

// notFound returns the error for an address that names something that does not exist.
func notFound(what string) error { return connect.NewError(connect.CodeNotFound, errors.New(what)) }
