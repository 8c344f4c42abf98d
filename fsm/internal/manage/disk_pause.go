package manage

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Results, child jobs and scheduled runs fill the disks without any submission. While the leader
// has set the disk pause, the dispatcher grants nothing, and steps and schedules that would create
// a job set a held timer instead (txn.Tx.HoldTimer). Everything else goes on: reports, timeouts,
// retention, and the commands that free space.

// SetDiskPause starts or ends the disk pause. Repeating it changes nothing.
//
// Refusals: INVALID (the cluster version is too old).
func SetDiskPause(t *txn.Tx, c *fsmpb.SetDiskPause) txn.Answer {
	switch s := &t.Env.State; {
	case !t.Since(meta.VersionDiskPause):
		return txn.Reject(refusal.CodeInvalid, "the disk pause needs cluster version %d", meta.VersionDiskPause)
	case c.Paused == s.DiskPaused():
	case c.Paused:
		s.DiskPausedMS = max(t.Now, 1)
	default:
		s.DiskPausedMS = 0
	}
	return txn.Answer{}
}
