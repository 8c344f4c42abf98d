package cluster

import (
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/dag/wording"
)

// Exit codes of a node that had to stop. They are a stable interface: a supervisor may act on them,
// and the chaos tests expect them by number.
const (
	ExitInvariant  = exit.Invariant  // 70: an invariant was violated, which is a bug
	ExitLogStore   = exit.LogStore   // 71: the log or the vote could not be written, or hung
	ExitStateStore = exit.StateStore // 72: the state could not be written, or hung
	ExitVersion    = exit.Version    // 73: the data is too new for this binary, or its peers too old
	ExitDivergence = exit.Divergence // 74: this replica's state differs from the others'
	ExitCorruption = exit.Corruption // 75: data on disk is corrupt or incomplete
	ExitRemoved    = exit.Removed    // 76: the node was removed from its cluster
)

// ExitError reports why a node stopped permanently, with the exit code in its field Code and a
// message in Reason. Run returns it when Config.Exit returns, which happens only in tests.
type ExitError = exit.Error

// ErrConfig reports that a Config is invalid. Starting the node again with it does not help.
var ErrConfig = errors.New("cluster: invalid configuration")

// failStore ends the process after an error of the log store or the stable store.
func (n *Node) failStore(operation string, err error) {
	n.fail(storeExitCode(err), operation+": "+err.Error())
}

func storeExitCode(err error) int {
	switch {
	case errors.Is(err, logstore.ErrApplied):
		return ExitInvariant
	case logstore.IsCorrupt(err):
		return ExitCorruption
	}
	return ExitLogStore
}

// exitIfCorrupt converts an error that reports corruption on disk to an ExitError, and returns
// other errors unchanged.
func (n *Node) exitIfCorrupt(err error) error {
	if !errors.Is(err, atomicfile.ErrCorrupt) {
		return err
	}
	return n.corruptf("%v", err)
}

// corruptf returns the ExitError of a node whose data is corrupt or incomplete.
//
// All such errors give the same advice. A damaged node cannot know whether others have its data:
// its list of members may be lost or stale, and so may their disks. So the advice deletes nothing,
// and leaves the choice to the operator.
func (n *Node) corruptf(format string, args ...any) *ExitError {
	advice := fmt.Sprintf(". Keep %[1]s: it may be the only copy. If this is a single or embedded node, stop its "+
		"process, save what is intact with `fanfold backup --data %[1]s saved.backup`, move the directory aside, "+
		"and run `fanfold restore saved.backup --id %[2]s --data %[1]s`. If other nodes have a leader, move the "+
		"directory aside and start this node with --peers or --join. See docs/backup.md#a-damaged-data-directory",
		wording.Quote(n.cfg.DataDir), n.cfg.NodeID)
	return &ExitError{Code: ExitCorruption, Reason: fmt.Sprintf(format, args...) + advice}
}

// fail stops the process: it logs the reason and calls Config.Exit, once. No caller returns before
// that, since none can continue safely. It takes no lock, so it may be called with any locks held.
func (n *Node) fail(code int, reason string) {
	failure := &ExitError{Code: code, Reason: reason}
	if code == ExitCorruption {
		failure = n.corruptf("%s", reason)
	}
	if !n.failed.CompareAndSwap(nil, failure) {
		<-n.exited
		return
	}
	defer close(n.exited)
	// Logging may block, because whatever reads the output may be stuck on the stalled disk.
	diskwatchdog.BestEffort(func() { n.logger.Error("node is stopping", "code", code, "reason", failure.Reason) })
	if n.cfg.OnFatal != nil {
		n.cfg.OnFatal(failure)
	}
	n.cfg.Exit(code)
	n.stop(failure) // reached only in tests, where Exit returns
}

// failure returns the reason that was passed to fail, or nil if the node has not failed.
func (n *Node) failure() error {
	if failed := n.failed.Load(); failed != nil {
		return failed
	}
	return nil
}
