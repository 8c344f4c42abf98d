package cluster

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/dag/subcode"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

const joinRetry = 300 * time.Millisecond

// ErrMisfit reports that a node's configuration conflicts with the cluster that it should be part
// of. Restarting it with the same configuration does not help.
var ErrMisfit = errors.New("cluster: this node's configuration conflicts with the other nodes")

// errJoin is a permanent failure to join.
type errJoin struct{ reason error }

func (e *errJoin) Error() string        { return "cluster: this node cannot join: " + e.reason.Error() }
func (e *errJoin) Unwrap() error        { return e.reason }
func (e *errJoin) Is(target error) bool { return target == ErrMisfit }

// askToJoin asks the leader to add this node, and waits until it is a voter. It returns an error only if
// asking again would not help.
func (n *Node) askToJoin(ctx context.Context, i *instance, found survey) error {
	through, ok := found.pathToLeader()
	if !ok {
		n.logger.Info("not a member yet; waiting for a node that knows the leader", "error", found.err)
		return nil
	}
	// A node that stopped beside old peers only after it had joined would leave a dead member.
	if through.GetClusterVersion() < n.cfg.minVersion {
		if _, err := n.fetchPeerStatus(ctx, through.address); err != nil {
			return n.failure()
		}
	}
	err := n.registerAddress(ctx, i, through.address)
	switch {
	case err == nil:
		n.logger.Info("joined the cluster", "through", through.address)
		return n.changeIdentity(func(id *datadir.Identity) { id.Joining = false })
	case found.leader != nil && wire.ErrorInfo(err).GetSubcode() == subcode.NodeRemoved:
		return n.acceptRemoval(found.leader.NodeId)
	case errors.Is(err, ErrMisfit):
		return err
	case ctx.Err() == nil:
		n.logger.Info("not a member yet; retrying", "through", through.address, "error", err)
	}
	return nil
}

// registerAddress sends this node's addresses to the cluster through one of its nodes, and returns
// when this node is a voter at those addresses.
func (n *Node) registerAddress(ctx context.Context, i *instance, through string) error {
	raftAddress, apiAddress := transport.SplitAddress(i.transport.LocalAddr())
	_, err := n.callAddNode(ctx, through, raftAddress, apiAddress, n.ClusterID())
	return err
}

// callAddNode calls AddNode on a node, which forwards it to the leader. A rejection is permanent.
func (n *Node) callAddNode(ctx context.Context, through, raftAddress, apiAddress, clusterID string) (string, error) {
	answer, err := n.client(through).AddNode(ctx, &apiv1.AddNodeRequest{
		Id: n.cfg.NodeID, RaftAddress: raftAddress, ApiAddress: apiAddress, ClusterId: clusterID})
	switch connect.CodeOf(err) {
	case connect.CodeInvalidArgument, connect.CodeAlreadyExists, connect.CodeFailedPrecondition:
		return "", &errJoin{err}
	}
	if err != nil {
		return "", err
	}
	return answer.ClusterId, nil
}
