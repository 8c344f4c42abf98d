package cluster

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/logstore"
)

// begun reports whether this node has taken part in a cluster.
//
// Founding is two writes: the first term, and the list of members as the log's first entry. A node that ended between them, of
// a full disk or a failure of power, has a term and nothing to elect by, and would wait for a leader for ever. It has told
// nobody anything: whoever votes, leads or is sent an entry has a later term than the first. So it founds again.
func (n *Node) begun(snapshots raft.SnapshotStore) (bool, error) {
	exists, err := raft.HasExistingState(n.logs, n.stable, snapshots)
	if err != nil || !exists {
		return exists, err
	}
	last, err := n.logs.LastIndex()
	if err != nil || last > 0 {
		return true, err
	}
	if index, _ := n.replica.machine().Applied(); index > 0 {
		return true, nil
	}
	term, err := n.stable.GetUint64([]byte(logstore.TermKey))
	return term > firstTerm, err
}

const firstTerm = 1

// found writes what a cluster begins with. Each founder writes the same.
func (n *Node) found(conf *raft.Config, snapshots raft.SnapshotStore, transport raft.Transport, members raft.Configuration) error {
	if err := raft.BootstrapCluster(conf, n.logs, &untermed{n.stable}, snapshots, transport, members); err != nil {
		return fmt.Errorf("cluster: bootstrap: %w", err)
	}
	return nil
}

// untermed are the votes of a node that has not begun: Raft does not found where there is a term.
type untermed struct{ raft.StableStore }

func (*untermed) GetUint64([]byte) (uint64, error) { return 0, nil }
