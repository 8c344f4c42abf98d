package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// maxHoldersNamed is how many of a limit's leases an explanation names.
const maxHoldersNamed = 3

// holders returns the text to append for a full concurrency limit, and "" for other limits. It
// names the oldest leases, because a handler that hangs is among those.
func (v View) holders(l *dispatch.Limit, partition string, n limitInputs) string {
	if l.Kind != fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
		return ""
	}
	var held []sessionLease
	for _, x := range n.leases {
		if l.Bounds(n.queues[x.Queue], n.kinds[x.Kind]) && (!l.Per || v.partName(x.Part) == partition) {
			held = append(held, x)
		}
	}
	slices.SortStableFunc(held, func(a, b sessionLease) int { return cmp.Compare(a.GrantedMS, b.GrantedMS) })
	var names []string
	for _, x := range held[:min(len(held), maxHoldersNamed)] {
		names = append(names, v.holder(x))
	}
	text := "; held by " + strings.Join(names, ", ")
	if more := len(held) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// holder names the job and the worker of a lease, and says what is unusual about them.
func (v View) holder(x sessionLease) string {
	s := dispatch.DecodeSession(x.session, v.Disk.MustGet(record.KeySession(x.session)))
	text := "job " + x.Ref.Job.String() + " on worker " + s.Worker
	switch {
	case s.Away:
		text += " (disconnected)"
	case s.Stopped:
		text += " (stopped, but the handler has not returned: end its process)"
	case x.Revoked:
		text += " (the attempt has ended, but its handler has not returned)"
	case s.Draining:
		text += " (shutting down)"
	}
	return text
}
