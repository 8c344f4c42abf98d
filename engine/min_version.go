package engine

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// MinVersion is the oldest cluster version at which an engine runs jobs, that of release 0.9. The
// code that builds commands assumes it, and checks only for later versions.
//
// Below it, the engine is suspended: it serves reads, and proposes only what an operator needs to
// finish the upgrade. It does not finish the upgrade itself, because that ends the possibility of a
// rollback and can start compensations.
//
// Rejecting commands would not be enough. Every entry fires the timers that are due by its stamp
// before it runs its commands, and downtime counts. So even the entry that finishes the upgrade
// would first time out jobs under the old version's rules. A suspended engine therefore proposes no
// tick after its first entry, ends no leases, and stamps each entry with the times of the previous
// one. The price is that audit events of that period show the time at which the old release
// stopped.
const MinVersion = 11

// codeNoLeader is the API's code for a cluster that is unavailable for now. Every SDK retries it,
// so applications and workers can stay up while the cluster waits for its operator.
const codeNoLeader = "NO_LEADER"

// suspendedRetryMS is the retry hint of a suspended engine.
const suspendedRetryMS = 1000

// CheckUpgraded returns a temporary *fsm.Refusal that says what to do if the cluster is below
// MinVersion, and nil otherwise.
func (e *Engine) CheckUpgraded() error {
	if !e.outdated.Load() {
		return nil
	}
	return &fsm.Refusal{
		Code: codeNoLeader, Subcode: subcode.UpgradeUnfinished, RetryAfterMS: suspendedRetryMS,
		Message: fmt.Sprintf("the cluster is at version %d, and this release serves only reads and backups "+
			"below version %d: run `fanfold cluster upgrade finish`", e.versionAtStart, MinVersion),
	}
}

// Upgraded returns a channel that is closed once the cluster has reached MinVersion.
func (e *Engine) Upgraded() <-chan struct{} { return e.upgraded }

// allowedWhileSuspended reports whether a command may be proposed below MinVersion. None of these
// advances a job. Finishing an upgrade needs an admin's token and every member, so the operator
// must be able to manage both.
func allowedWhileSuspended(c *fsmpb.Command) bool {
	switch c.Kind.(type) {
	case *fsmpb.Command_FinishUpgrade, *fsmpb.Command_SetToken, *fsmpb.Command_DeleteToken,
		*fsmpb.Command_SetNodeRemoved, *fsmpb.Command_Note, *fsmpb.Command_HashState,
		*fsmpb.Command_DetachSessions, *fsmpb.Command_ResumeCluster:
		return true
	}
	return c.GetSetDiskPause().GetPaused() // ending the pause would fire the timers that it has held
}

// checkVersion rejects the commands that a suspended engine must not propose, and those that the
// cluster's version does not have yet, because a node that runs an older binary stops at a command
// that it does not know. A field that was added to a command later is for its proposer to check.
func (e *Engine) checkVersion(cmds []*fsmpb.Command) error {
	if pause := e.CheckResumed(); pause != nil && slices.ContainsFunc(cmds, bringsWork) {
		return pause
	}
	suspension := e.CheckUpgraded() // first, or an upgrade in between would cause a final rejection
	version := e.cfg.Machine.Version()
	if version >= fsm.Version && suspension == nil { // the usual case costs no lookup
		return nil
	}
	for _, c := range cmds {
		tooNew := version < fsm.RequiredVersion(c)
		switch {
		case suspension != nil && (tooNew || !allowedWhileSuspended(c)):
			return suspension
		case tooNew:
			return &fsm.Refusal{
				Code: fsm.CodeConflict,
				Message: "this operation requires a finished cluster upgrade: " +
					"upgrade all nodes, then run `fanfold cluster upgrade finish`",
			}
		}
	}
	return nil
}

// suspended reports whether the cluster is below MinVersion, or paused after a restore.
func (e *Engine) suspended() bool { return e.outdated.Load() || e.paused.Load() }

// endSuspension notices that the upgrade is finished or the cluster resumed. After the last of the
// two, it starts over as a new term does, so that the suspension counts as downtime and not as the
// workers' silence.
func (e *Engine) endSuspension() error {
	if !e.suspended() {
		return nil
	}
	if e.cfg.Machine.Version() >= MinVersion && e.outdated.Swap(false) {
		close(e.upgraded)
	}
	if !e.cfg.Machine.RestorePaused() && e.paused.Swap(false) {
		close(e.resumed)
	}
	if e.suspended() {
		return nil
	}
	v := e.cfg.Machine.View()
	defer v.Close()
	return e.takeOver(v)
}
