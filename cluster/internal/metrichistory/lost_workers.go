package metrichistory

import (
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

const (
	// lostFor is how long a lost worker is kept.
	lostFor = 24 * time.Hour
	// MaxLost limits the lost workers of a namespace, and maxLostInAll those of the cluster. The
	// oldest go first.
	MaxLost      = 200
	maxLostInAll = 5000
)

// addLost records lost workers, and drops those beyond the limits. The caller holds mu.
func (s *Store) addLost(lost []fsm.LostWorker, nowMS int64) {
	all := slices.DeleteFunc(s.data.Lost, func(w fsm.LostWorker) bool { return nowMS-w.WallMS > lostFor.Milliseconds() })
	if len(lost) > 0 {
		var kept []fsm.LostWorker
		counts, seen := map[string]int{}, map[uint64]bool{}
		for _, w := range slices.Backward(append(all, lost...)) {
			// An entry is applied twice if a command in it has panicked.
			if !seen[w.Session] && counts[w.Namespace] < MaxLost && len(kept) < maxLostInAll {
				kept, seen[w.Session] = append(kept, w), true
				counts[w.Namespace]++
			}
		}
		slices.Reverse(kept)
		all = kept
	}
	s.data.Lost = all
}

// Lost returns the workers of a namespace that were lost in the last day, newest first. The caller
// must not change their Tasks.
func (s *Store) Lost(namespace string) (lost []fsm.LostWorker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range slices.Backward(s.data.Lost) {
		if w.Namespace == namespace {
			lost = append(lost, w)
		}
	}
	return lost
}
