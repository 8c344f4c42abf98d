package cluster

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
)

// hasRaftState reports whether this node has taken part in a cluster.
//
// Bootstrapping is two writes: the first term, and the configuration as the first log entry. A node
// that stopped between them, because of a full disk or a power failure, has a term but no
// configuration, and would wait for a leader forever. It has not communicated yet, because any node
// that votes, leads or receives an entry has a term above the first. So it may bootstrap again.
func (n *Node) hasRaftState(snapshots raft.SnapshotStore) (bool, error) {
	exists, err := raft.HasExistingState(n.logs, n.stable, snapshots)
	if err != nil || !exists {
		return exists, err
	}
	last, err := n.logs.LastIndex()
	if err != nil || last > 0 {
		return true, err
	}
	if index, _ := n.replica.Machine().Applied(); index > 0 {
		return true, nil
	}
	term, err := n.stable.GetUint64([]byte(logstore.TermKey))
	return term > firstTerm, err
}

const firstTerm = 1

// bootstrapRaft writes the first term and the initial configuration. Every peer writes the same.
func (n *Node) bootstrapRaft(conf *raft.Config, snapshots raft.SnapshotStore, transport raft.Transport, members raft.Configuration) error {
	if err := raft.BootstrapCluster(conf, n.logs, &termlessStore{n.stable}, snapshots, transport, members); err != nil {
		return fmt.Errorf("cluster: bootstrap: %w", err)
	}
	return nil
}

// termlessStore hides the term left by an interrupted bootstrap, because Raft refuses to bootstrap
// when a term exists.
type termlessStore struct{ raft.StableStore }

func (*termlessStore) GetUint64([]byte) (uint64, error) { return 0, nil }
