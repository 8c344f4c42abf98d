package cluster

import (
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/fsm"
)

// openStateDir opens the state directory, after checking without a write that the state belongs
// with the node's other files. Opening the state is already destructive: Pebble takes a damaged
// manifest for a shorter one, and a missing one for a new store, and deletes the tables that it
// does not list.
func (n *Node) openStateDir() (*datadir.StateDir, error) {
	dir := &datadir.StateDir{FS: n.cfg.FS, Path: n.cfg.stateDir()}
	current, err := dir.Locate()
	if err != nil {
		return nil, err
	}
	index, err := storedIndex(dir, current)
	if err != nil {
		return nil, replica.ClassifyOpenError(err)
	}
	if err := n.checkConsistent(index, current.Installed); err != nil {
		return nil, err
	}
	return datadir.OpenStateDir(dir.FS, dir.Path)
}

// storedIndex returns the applied index of a closed state, which is 0 if it was never flushed.
func storedIndex(dir *datadir.StateDir, state datadir.Current) (uint64, error) {
	if flushed, err := dir.HasTables(state); err != nil || !flushed {
		return 0, err
	}
	return fsm.StoredIndex(dir.StoreFS(), dir.Join(state.Name()))
}

// checkConsistent returns an ExitError if the node can tell that it has lost a part of its data. It
// must not vote then: it could elect a leader that lacks what this node has acknowledged. The state
// is at index, and was built from a snapshot at installed.
func (n *Node) checkConsistent(index, installed uint64) error {
	first, err := n.logs.FirstIndex()
	if err != nil {
		return err
	}
	last, err := n.logs.LastIndex()
	if err != nil {
		return err
	}
	term, err := n.stable.GetUint64([]byte(logstore.TermKey))
	if err != nil && !logstore.IsNotFound(err) {
		return err
	}
	who := n.currentIdentity()
	empty := index == 0 && last == 0
	// Only a joining node learns its cluster or a later term before it has any entry.
	wasMember := !who.Joining && (who.Cluster != "" || term > firstTerm)
	switch {
	case index > 0 && who.Node == "":
		return n.corruptf("the directory contains a state, but %s is missing", datadir.IdentityFile)
	case first > index+1:
		return n.corruptf("the log starts at %d, but the state ends at %d: the state was damaged, removed or "+
			"restored from elsewhere", first, index)
	case index < installed:
		return n.corruptf("a snapshot was installed at %d, but the state ends at %d", installed, index)
	case !empty && term == 0:
		return n.corruptf("the node has entries up to %d, but its votes are missing, so it could vote twice",
			max(index, last))
	case empty && wasMember, last == 0 && index != installed:
		return n.corruptf("the state is at index %d, but the log is missing, including entries that this node "+
			"acknowledged", index)
	case (last < index || first > index) && index != installed:
		return n.lostEntry(index)
	}
	return nil
}

func (n *Node) lostEntry(index uint64) error {
	return n.corruptf("the state has applied entry %d, which is missing from the log: the log has lost entries "+
		"that this node acknowledged", index)
}

// removeLeftovers deletes what a crash has left. It is the last step of Open, because in a
// directory that is inconsistent, a state that seems unused may be the only good one.
func (n *Node) removeLeftovers() error {
	if err := n.reconcile(); err != nil {
		return err
	}
	dir := datadir.StateDir{FS: n.cfg.FS, Path: n.cfg.stateDir()}
	return dir.RemoveLeftovers(n.logger)
}
