// Package lease follows the leases of workers through a log, for checkers.
package lease

import (
	"maps"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// End removes from held the lease that a command reports on, or all leases of the session that it
// closes. The caller decides whether a rejected command counts.
func End[L any](held map[fsm.Fence]L, c *fsmpb.Command, sessionOf func(L) uint64) {
	switch k := c.Kind.(type) {
	case *fsmpb.Command_CompleteTask:
		delete(held, fsm.FenceOf(k.CompleteTask.Fence))
	case *fsmpb.Command_FailTask:
		delete(held, fsm.FenceOf(k.FailTask.Fence))
	case *fsmpb.Command_ReleaseTask:
		delete(held, fsm.FenceOf(k.ReleaseTask.Fence))
	case *fsmpb.Command_CloseSession:
		maps.DeleteFunc(held, func(_ fsm.Fence, l L) bool { return sessionOf(l) == k.CloseSession.Session })
	}
}
