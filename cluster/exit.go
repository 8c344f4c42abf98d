package cluster

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/fanfold/fanfold/cluster/internal/durable"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/fsm"
)

// Exit codes of a node that had to stop. They are a stable interface: a supervisor may act on them,
// and the chaos tests expect them by number.
const (
	ExitInvariant  = 70 // a rule of the program was broken: a bug
	ExitLogStore   = 71 // the log or the vote could not be written, or hung
	ExitStateStore = 72 // the state could not be written, or hung
	ExitVersion    = 73 // written by a newer version of the program
	ExitDivergence = 74 // this replica's state differs from the others'
	ExitCorruption = 75 // what is on disk is damaged or incomplete
	ExitRemoved    = 76 // the node was removed from its cluster
)

// ExitError reports why a node stopped permanently, with the exit code in its field Code and a
// message in Reason. Run returns it when Config.Exit returns, which happens only in tests.
type ExitError struct {
	Code   int
	Reason string
}

func (e *ExitError) Error() string {
	return fmt.Sprintf("cluster: the node stopped with code %d: %s", e.Code, e.Reason)
}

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
func exitIfCorrupt(dir string, err error) error {
	if !errors.Is(err, durable.ErrCorrupt) {
		return err
	}
	return &ExitError{Code: ExitCorruption, Reason: fmt.Sprintf("%v; empty the data directory %s and restart the node to rejoin the cluster", err, dir)}
}

// classifyStateError marks a failure to open the state as corruption, unless the disk failed or the
// binary is too old.
func classifyStateError(err error) error {
	var disk syscall.Errno
	if errors.As(err, &disk) && disk != syscall.ENOENT || errors.Is(err, fsm.ErrFormat) {
		return err
	}
	return fmt.Errorf("%w: %w", durable.ErrCorrupt, err)
}
