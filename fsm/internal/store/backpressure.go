package store

import (
	"errors"
	"sync/atomic"

	"github.com/fanfold/fanfold/fsm/internal/diskreclaim"
)

// maxSublevels is the depth of level 0 at which commits wait for compactions.
const maxSublevels = 24

// backpressure replaces Pebble's write stall for a deep level 0. Pebble would also wait for a
// compaction that has no room on the disk, and so forever: only the deletions of later commits can
// make its output small enough.
type backpressure struct {
	changed chan struct{} // capacity 1; signals that a flush or a compaction has ended
	noRoom  atomic.Bool   // the last compaction was aborted for lack of disk space

	// onStuck is called when a compaction is aborted right after another one.
	onStuck atomic.Pointer[func()]
}

func newBackpressure() *backpressure { return &backpressure{changed: make(chan struct{}, 1)} }

func (b *backpressure) levelsChanged() {
	select {
	case b.changed <- struct{}{}:
	default:
	}
}

func (b *backpressure) compactionEnded(err error) {
	aborted := errors.Is(err, diskreclaim.ErrNoRoom)
	if before, notify := b.noRoom.Swap(aborted), b.onStuck.Load(); before && aborted && notify != nil {
		(*notify)()
	}
	b.levelsChanged()
}

// awaitCompactions blocks while level 0 is too deep and compactions are able to reduce it.
func (s *Store) awaitCompactions() {
	b := s.backpressure
	select {
	case <-b.changed:
	default:
		return
	}
	for !b.noRoom.Load() && pebbleOf(s).Metrics().Levels[0].Sublevels >= maxSublevels {
		select {
		case <-b.changed:
		case <-s.health.failed:
			return
		case <-s.open.Done():
			return
		}
	}
}
