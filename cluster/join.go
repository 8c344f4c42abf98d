package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const joinRetry = 300 * time.Millisecond

// ErrMisfit is why a node ends that does not fit the cluster it was to be a part of: to start it again in the same way does not help.
var ErrMisfit = errors.New("cluster: this node's configuration conflicts with the other nodes")

// errJoin is an answer that asking again will not change.
type errJoin struct{ reason string }

func (e *errJoin) Error() string        { return "cluster: this node cannot join: " + e.reason }
func (e *errJoin) Is(target error) bool { return target == ErrMisfit }

// join asks the cluster to take this node in, until it is a voter, and then looks after its place there.
func (n *Node) join(ctx context.Context) error {
	select {
	case <-n.met:
	case <-ctx.Done():
		return nil
	}
	if n.whoAmI().Joining {
		if err := n.askAround(ctx, n.askToJoin); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return n.keepPlace(ctx)
}

func (n *Node) askToJoin(ctx context.Context, address string) (joined bool, err error) {
	i := n.instance.Load()
	if i == nil {
		return false, nil // Raft is starting
	}
	if err := n.announce(ctx, i, address); err != nil {
		return false, err
	}
	n.logger.Info("joined the cluster", "through", address)
	return true, n.changeIdentity(func(id *identity) { id.Joining = false })
}

// announce tells the cluster, through one of its nodes, where this one is; it returns when this node is a voter there.
func (n *Node) announce(ctx context.Context, i *instance, through string) error {
	raftAddress, apiAddress := transport.SplitAddress(i.transport.LocalAddr())
	_, err := n.callAddNode(ctx, through, raftAddress, apiAddress, n.ClusterID())
	return err
}

// askAround asks the nodes to join through, one after another, until ask says that it is done, or
// returns an error that asking again will not change.
func (n *Node) askAround(ctx context.Context, ask func(ctx context.Context, address string) (done bool, err error)) error {
	for {
		for _, address := range n.others() {
			done, err := ask(ctx, address)
			switch {
			case done, errors.Is(err, ErrMisfit), ctx.Err() != nil:
				return err
			case err != nil:
				n.logger.Info("not a member yet; retrying", "through", address, "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(joinRetry):
		}
	}
}

// callAddNode calls AddNode through a node, which passes it on to the leader. A refusal is final.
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

// whoAmI returns what node.json says.
func (n *Node) whoAmI() identity {
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	return n.identity
}

// changeIdentity changes node.json, durably.
func (n *Node) changeIdentity(change func(*identity)) error {
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	changed := n.identity
	change(&changed)
	if changed == n.identity {
		return nil
	}
	if err := writeIdentity(n.cfg.FS, n.cfg.DataDir, changed); err != nil {
		return err
	}
	n.identity = changed
	return nil
}

// ClusterID returns the cluster's identity in hex, "" as long as it is not known here.
func (n *Node) ClusterID() string { return n.whoAmI().Cluster }

// learnClusterID takes over the identity that is in the state. The two can differ only when files
// of two clusters were mixed.
func (n *Node) learnClusterID() {
	if n.named.Load() {
		return
	}
	named := n.replica.machine().ClusterID()
	if named == "" {
		return
	}
	if known := n.ClusterID(); known != "" && known != named {
		n.fail(ExitCorruption, fmt.Sprintf("the state in %s is from cluster %s, but the node belongs to cluster %s", n.cfg.DataDir, named, known))
		return
	}
	if err := n.changeIdentity(func(id *identity) { id.Cluster = named }); err != nil {
		n.fail(ExitStateStore, fmt.Sprintf("write %s: %v", identityFile, err))
		return
	}
	n.named.Store(true)
}
