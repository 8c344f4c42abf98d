package cluster

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/exit"
)

func (n *Node) openIdentity() (known bool, err error) {
	n.identity, known, err = datadir.ReadIdentity(n.cfg.FS, n.cfg.DataDir)
	if known && n.identity.Node != n.cfg.NodeID {
		err := fmt.Errorf("cluster: the data directory %s belongs to node %q, not %q: start it as %q, or give this node its own directory",
			n.cfg.DataDir, n.identity.Node, n.cfg.NodeID, n.identity.Node)
		return known, exit.Mark(err, ErrMisfit)
	}
	if known && n.identity.Removed && n.identity.RemovedBy != "" { // otherwise, see recheckRemoval
		return known, n.removedError()
	}
	return known, err
}

// StoredNodeID returns the ID of the node that a data directory belongs to. It returns "" for a new
// directory, and for one whose identity is unreadable, which Open reports.
func StoredNodeID(dataDir string) string {
	id, _, _ := datadir.ReadIdentity(vfs.Default, dataDir)
	return id.Node
}

// HasHadPeers reports whether the node of a data directory has run in a cluster with others. That is
// false for a directory that has just been restored.
func HasHadPeers(dataDir string) bool {
	id, _, _ := datadir.ReadIdentity(vfs.Default, dataDir)
	return id.HadPeers
}

// currentIdentity returns the content of node.json.
func (n *Node) currentIdentity() datadir.Identity {
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	return n.identity
}

// changeIdentity durably updates node.json. It holds no mutex while it waits for the disk, because
// every status report reads the identity, and a wait for a mutex stops the clock of a simulation.
func (n *Node) changeIdentity(change func(*datadir.Identity)) error {
	n.identityWrite <- struct{}{}
	defer func() { <-n.identityWrite }()
	current := n.currentIdentity()
	changed := current
	change(&changed)
	if changed == current {
		return nil
	}
	if err := datadir.WriteIdentity(n.cfg.FS, n.cfg.DataDir, changed); err != nil {
		return err
	}
	n.identityMu.Lock()
	defer n.identityMu.Unlock()
	n.identity = changed
	return nil
}

// ClusterID returns the cluster's ID in hex, or "" while this node does not know it.
func (n *Node) ClusterID() string { return n.currentIdentity().Cluster }

// learnClusterID copies the cluster ID from the state to node.json. The two can differ only if
// files of two clusters were mixed, which stops the node.
func (n *Node) learnClusterID() {
	if n.clusterIDSaved.Load() {
		return
	}
	named := n.replica.Machine().ClusterID()
	if named == "" {
		return
	}
	if known := n.ClusterID(); known != "" && known != named {
		n.fail(ExitCorruption, fmt.Sprintf("the state in %s is from cluster %s, but the node belongs to cluster %s", n.cfg.DataDir, named, known))
		return
	}
	if err := n.changeIdentity(func(id *datadir.Identity) { id.Cluster = named }); err != nil {
		n.fail(ExitStateStore, fmt.Sprintf("write %s: %v", datadir.IdentityFile, err))
		return
	}
	n.clusterIDSaved.Store(true)
}
