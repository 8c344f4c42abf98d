package cluster

import (
	"cmp"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cluster/internal/restorewindow"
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
		return nil, cmp.Or(err, backup.ErrLogCut)
	}
	for index := after + 1; index <= applied && len(changes) < backup.ChangesEnough; index++ {
		var entry raft.Log
		if err := n.logs.GetLog(index, &entry); errors.Is(err, raft.ErrLogNotFound) {
			return nil, backup.ErrLogCut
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

// noteRestorable implements api.Config.Restorable. An entry is acknowledged after it is appended, so
// a backup has everything that was acknowledged before the first entry that it lacks was appended.
func (n *Node) noteRestorable(index uint64, askedMS int64) {
	var report restorewindow.Report
	var next raft.Log
	switch applied, _ := n.Machine().Applied(); {
	case index == 0:
		report.BrokenMS = askedMS
	case index == applied:
		report.UntilMS = askedMS - maxClockRoundTrip.Milliseconds()/2 // by which this node's view can be ahead
	case index < applied && n.logs.GetLog(index+1, &next) == nil:
		report.UntilMS = min(askedMS, next.AppendedAt.UnixMilli())
	}
	n.restorable.Add(report, n.now())
}
