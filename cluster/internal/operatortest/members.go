package operatortest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	// callTime is roughly how long a call takes that commits a few entries.
	callTime = 30 * time.Millisecond
	// transferTime is roughly how long a node takes to receive the state.
	transferTime = 3 * time.Second
	// queryTimeout limits a question to one node, which may have failed.
	queryTimeout = 3 * time.Second
)

// statusOf asks a node about itself, and checks that it belongs to the one cluster.
func (r *run) statusOf(ctx context.Context, n *node) (*apiv1.ClusterStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	api, err := r.admin.At(n.api())
	if err != nil {
		return nil, err
	}
	res, err := api.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
	if err != nil {
		return nil, fmt.Errorf("status of %s: %w", n.id, err)
	}
	switch id := res.ClusterId; {
	case r.clusterID == "":
		r.clusterID = id
	case id != "" && id != r.clusterID:
		r.fail(fmt.Errorf("%w: %s belongs to %s, not to %s", ErrSplit, n.id, id, r.clusterID))
	}
	return res, nil
}

// findLeader returns a healthy node that claims to lead, or nil.
func (r *run) findLeader() *node {
	for _, n := range r.healthyMembers() {
		if status, err := r.statusOf(r.ctx, n); err == nil && status.LeaderId == n.id {
			return n
		}
	}
	return nil
}

// readyStatus returns the status of a node that is ready, and a committed voter at its address.
func (r *run) readyStatus(ctx context.Context, n *node) (*apiv1.ClusterStatusResponse, error) {
	if code, body := r.request(ctx, n.api(), "/readyz", "", ""); code != http.StatusOK {
		return nil, fmt.Errorf("%s is not ready: %s", n.id, body)
	}
	status, err := r.statusOf(ctx, n)
	if err != nil {
		return nil, err
	}
	if status.MembersIndex == 0 || !listsVoter(status, n) {
		return nil, fmt.Errorf("%s is not a voter at %s yet: %v", n.id, n.host, status.Nodes)
	}
	return status, nil
}

func listsVoter(status *apiv1.ClusterStatusResponse, n *node) bool {
	return slices.ContainsFunc(status.Nodes, func(m *apiv1.Node) bool {
		return m.Id == n.id && m.Voter && m.ApiAddress == n.api() && m.RaftAddress == n.peer().RaftAddress
	})
}

func (r *run) awaitVoter(n *node) action {
	try := func(ctx context.Context) error {
		if _, err := r.readyStatus(ctx, n); err != nil {
			return err
		}
		r.locked(func() { n.membership = voter })
		return nil
	}
	name := "wait until " + n.id + " is a ready voter"
	return action{name: name, needs: n, span: transferTime + time.Second, try: try}
}

// awaitRestart is awaitVoter for a node that needs no transfer.
func (r *run) awaitRestart(n *node) action {
	a := r.awaitVoter(n)
	a.span = 2 * time.Second
	return a
}

// remove removes a member. successor is the voter that replaces it, or nil.
func (r *run) remove(n, successor *node) action {
	a := action{name: "remove " + n.id, span: callTime}
	if r.shell != nil {
		a.needs = successor
		a.span = commandTime
	}
	a.try = func(ctx context.Context) (err error) {
		r.locked(func() { n.membership = leaving })
		switch {
		case r.shell == nil:
			err = r.callRemove(ctx, n)
		case successor == nil:
			err = r.removeWith(ctx, "remove", n)
		default:
			err = r.removeWith(ctx, "replace", n, "--by", successor.id)
		}
		if err == nil {
			r.locked(func() { n.membership = removed })
		}
		return err
	}
	return a
}

func (r *run) callRemove(ctx context.Context, n *node) error {
	return r.admin.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.RemoveNode(ctx, &apiv1.RemoveNodeRequest{Id: n.id})
		if connect.CodeOf(err) == connect.CodeNotFound { // the response to an earlier attempt was lost
			return nil
		}
		return err
	})
}

// awaitExit waits until a removed node has noticed. The supervisor checks its exit code.
func (r *run) awaitExit(n *node) action {
	a := r.onMachine("wait for the exit of", n, func() error {
		if n.running {
			return fmt.Errorf("%s is still running", n.id)
		}
		return nil
	})
	a.span = time.Second
	return a
}

func (r *run) transferFrom(n *node) action {
	return action{name: "move leadership away from " + n.id, span: callTime, try: func(ctx context.Context) error {
		if r.findLeader() != n {
			return nil
		}
		if r.shell != nil {
			return r.command(ctx, "cluster", "transfer")
		}
		return r.admin.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			_, err := api.TransferLeadership(ctx, &apiv1.TransferLeadershipRequest{})
			return err
		})
	}}
}
