package cluster

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// restore installs a snapshot from the leader.
//
// The Raft paper requires discarding a log that lacks the snapshot's last entry, but hashicorp/raft
// keeps it (hashicorp/raft #697). A follower with a stale tail then rejects entries forever, and
// one with stale entries below the snapshot would replicate them if it became leader. So restore
// discards the log. Raft also caches the last entry's index and term, so it must restart if the
// discarded log reached the snapshot's index. It can do nothing in between: its main loop waits for
// restore, and restore waits for the shutdown.
func (i *instance) restore() error {
	received := i.snapshots.TakeReceived()
	if received == nil {
		return errors.New("cluster: Raft restores a snapshot that was not received")
	}
	defer received.Discard()
	n := i.node
	if applied, _ := n.replica.Machine().Applied(); received.Index < applied {
		return fmt.Errorf("cluster: the snapshot at index %d is older than this node's state at %d", received.Index, applied)
	}
	// The log is examined first: after an error, Raft assumes that the state is unchanged.
	last, err := n.logs.LastIndex()
	if err != nil {
		return err
	}
	continues, err := n.logContinues(received.Index, received.Term)
	if err == nil && continues {
		err = n.checkNoLaterMembers(received.Index, last)
	}
	if err != nil {
		return err
	}
	if err := received.Activate(); err != nil {
		n.logger.Error("snapshot rejected", "error", err)
		return err
	}
	n.learnClusterID()
	if continues {
		return nil
	}
	if last < received.Index {
		return n.logs.Discard()
	}
	n.logger.Warn("the log conflicts with the installed state; restarting Raft", "log_until", last, "state_at", received.Index)
	i.conflict <- struct{}{}
	<-i.down
	return errRestartRaft
}

// checkNoLaterMembers rejects a snapshot at index if the log changes the members between there and its
// last entry. Raft would keep that entry but return to the snapshot's members, and so count the
// wrong majority. Such a follower needs no snapshot (see serialTransport.InstallSnapshot).
func (n *Node) checkNoLaterMembers(index, last uint64) error {
	for at := index + 1; at <= last; at++ {
		var entry raft.Log
		if err := n.logs.GetLog(at, &entry); err != nil {
			return err
		}
		if entry.Type == raft.LogConfiguration {
			return fmt.Errorf("cluster: the snapshot at index %d is older than this node's membership at %d", index, at)
		}
	}
	return nil
}

// reconcile makes the log consistent with the state before Raft reads it, and refuses to start if
// it cannot. The log may be behind the state only if a snapshot was installed and nothing was
// applied since.
func (n *Node) reconcile() error {
	index, term := n.replica.Machine().Applied()
	if index == 0 {
		return nil
	}
	agrees, err := n.logAgrees(index, term)
	if err != nil || agrees {
		return err
	}
	if state, err := n.replica.Current(); err != nil {
		return err
	} else if state.Installed != index {
		return n.lostEntry(index)
	}
	n.logger.Warn("discarding the log, which lacks the state's last entry: a snapshot was installed just before the node stopped",
		"index", index, "term", term)
	return n.logs.Discard()
}

// logAgrees reports whether the log belongs to the current state, which is at this index and term.
// The log may lack that entry only if the state was installed there.
func (n *Node) logAgrees(index, term uint64) (bool, error) {
	if holds, err := n.logs.Holds(index, term); err != nil || holds {
		return holds, err
	}
	state, err := n.replica.Current()
	if err != nil || state.Installed != index {
		return false, err
	}
	return n.logContinues(index, term)
}

// logContinues reports whether the log continues from a snapshot at this index and term. It does if
// it contains that entry, is empty, or starts right after it. Such later entries may have been
// acknowledged to a leader, so they must not be discarded.
func (n *Node) logContinues(index, term uint64) (bool, error) {
	if holds, err := n.logs.Holds(index, term); err != nil || holds {
		return holds, err
	}
	first, err := n.logs.FirstIndex()
	return first == 0 || first == index+1, err
}
