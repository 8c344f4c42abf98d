package cluster

import (
	"cmp"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/fsm"
)

// changesAfter implements api.Config.Changes. The log is not retained for its callers, because a
// stalled backup must not fill the disks.
func (n *Node) changesAfter(after uint64) (changes []byte, err error) {
	applied, term := n.Machine().Applied()
	if after >= applied {
		return nil, nil
	}
	// Just after a snapshot is installed, the log may contain entries that were never committed. If
	// it has the state's last entry, all earlier entries are correct too.
	if holds, err := n.logs.Holds(applied, term); !holds {
		return nil, cmp.Or(err, api.ErrLogCut)
	}
	for index := after + 1; index <= applied && len(changes) < backup.ChangesEnough; index++ {
		var entry raft.Log
		if err := n.logs.GetLog(index, &entry); errors.Is(err, raft.ErrLogNotFound) {
			return nil, api.ErrLogCut
		} else if err != nil {
			return nil, err
		}
		c := backup.Change{Index: index, Term: entry.Term, At: entry.AppendedAt}
		if entry.Type == raft.LogCommand {
			if c.Data, err = fsm.ForBackup(entry.Data); err != nil {
				return nil, err
			}
		}
		changes = c.Append(changes)
	}
	return changes, nil
}

// noteBackup records that a continuous backup has made a request. index is the last entry that the
// backup confirms to have stored, or 0 if it confirms none.
func (n *Node) noteBackup(index uint64) {
	n.backupActive.Store(true)
	if index > 0 {
		n.backedUp.Store(index)
	}
}
