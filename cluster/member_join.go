package cluster

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const joinRetry = 300 * time.Millisecond

// ErrMisfit reports that a node's configuration conflicts with the cluster that it should be part
// of. Restarting it with the same configuration does not help.
var ErrMisfit = errors.New("cluster: this node's configuration conflicts with the other nodes")

// errJoin is a permanent failure to join.
type errJoin struct{ reason string }

func (e *errJoin) Error() string        { return "cluster: this node cannot join: " + e.reason }
func (e *errJoin) Is(target error) bool { return target == ErrMisfit }

// join asks to join the cluster until this node is a voter, and then maintains its membership.
func (n *Node) join(ctx context.Context) error {
	select {
	case <-n.bootstrapDone:
	case <-ctx.Done():
		return nil
	}
	if n.currentIdentity().Joining {
		if err := n.retryJoin(ctx, n.askToJoin); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return n.maintainMembership(ctx)
}

func (n *Node) askToJoin(ctx context.Context, address string) (joined bool, err error) {
	i := n.instance.Load()
	if i == nil {
		return false, nil // Raft is starting
	}
	if err := n.registerAddress(ctx, i, address); err != nil {
		return false, err
	}
	n.logger.Info("joined the cluster", "through", address)
	return true, n.changeIdentity(func(id *datadir.Identity) { id.Joining = false })
}

// registerAddress sends this node's addresses to the cluster through one of its nodes, and returns
// when this node is a voter at those addresses.
func (n *Node) registerAddress(ctx context.Context, i *instance, through string) error {
	raftAddress, apiAddress := transport.SplitAddress(i.transport.LocalAddr())
	_, err := n.callAddNode(ctx, through, raftAddress, apiAddress, n.ClusterID())
	return err
}

// retryJoin calls ask for each seed address in turn, until ask reports done or a permanent error.
func (n *Node) retryJoin(ctx context.Context, ask func(ctx context.Context, address string) (done bool, err error)) error {
	for {
		for _, address := range n.seedAddresses() {
			done, err := ask(ctx, address)
			switch {
			case done, errors.Is(err, ErrMisfit), ctx.Err() != nil:
				return err
			case err != nil:
				n.logger.Info("not a member yet; retrying", "through", address, "error", err)
			}
		}
		if !sleep(ctx.Done(), joinRetry) {
			return nil
		}
	}
}

// callAddNode calls AddNode on a node, which forwards it to the leader. A rejection is permanent.
func (n *Node) callAddNode(ctx context.Context, through, raftAddress, apiAddress, clusterID string) (string, error) {
	answer, err := n.client(through).AddNode(ctx, connect.NewRequest(&apiv1.AddNodeRequest{
		Id: n.cfg.NodeID, RaftAddress: raftAddress, ApiAddress: apiAddress, ClusterId: clusterID}))
	switch connect.CodeOf(err) {
	case connect.CodeInvalidArgument, connect.CodeAlreadyExists, connect.CodeFailedPrecondition:
		return "", &errJoin{err.Error()}
	}
	if err != nil {
		return "", err
	}
	return answer.Msg.ClusterId, nil
}
