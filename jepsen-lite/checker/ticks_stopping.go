package checker

import (
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/lease"
	"github.com/fanfold/fanfold/jepsen-lite/ledger"
)

const (
	// stoppingVersion is the cluster version from which a canceled job counts as running until its
	// worker has let go of it.
	stoppingVersion = 5
	// stopNoticeMS is how long after that a waiting run may start.
	stopNoticeMS = 50
)

// tickLeases are the leases of one schedule's jobs that workers have not reported on.
type tickLeases map[fsm.Fence]tickLease

type tickLease struct {
	tick    int64
	session uint64
}

// follow removes the leases that an entry's commands end. A rejected report ends one too.
func (held tickLeases) follow(e ledger.Entry) {
	for _, c := range e.Commands {
		lease.End(held, c, func(l tickLease) uint64 { return l.session })
	}
}

// stopping reports whether a worker still runs a job of the schedule that has ended.
func (s *schedule) stopping() bool {
	for _, l := range s.leases {
		if !s.running[l.tick] {
			return true
		}
	}
	return false
}

// mayRelease reports whether the waiting run starts in an entry at this time. After a worker has
// let go, any time within stopNoticeMS is right, so the model follows the job's real creation.
func (s *schedule) mayRelease(now int64) bool {
	if len(s.running) > 0 || s.stopping() {
		return false
	}
	deadline := s.stoppedAt + stopNoticeMS
	superseded := s.next != 0 && s.due <= deadline
	return s.stoppedAt < s.waiting || s.createdAt[s.waiting] == now || now >= deadline && !superseded
}
