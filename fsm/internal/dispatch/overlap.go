package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// ForbidsOverlap reports whether the tasks under the limit must stop when their leases run out. The
// limit of a namespace is a quota on its share of the workers, and protects nothing outside.
func (l *Limit) ForbidsOverlap() bool {
	return l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY && l.Scope != fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE
}

// ForbidsOverlap reports whether such a limit applies to the tasks of a kind in a queue.
func (d *Dispatcher) ForbidsOverlap(queue, kind uint32) bool {
	return slices.ContainsFunc(d.names.Queues[queue].limits, (*Limit).ForbidsOverlap) ||
		slices.ContainsFunc(d.names.Kinds[kind].limits, (*Limit).ForbidsOverlap)
}
