package metrichistory

import (
	"maps"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// The state forgets a pause or a limit when it ends, and the tasks that it held back then seem to
// have waited for a slot all along. So each node remembers when it last saw a lane throttled.

const (
	maxThrottledLanes = 10_000
	throttledKept     = 24 * time.Hour
)

// recordThrottled looks for throttled lanes, at most once in a sample's time.
func (r *Recorder) recordThrottled(nowMS int64) {
	slot := tiers[0].slot(nowMS)
	if slot == r.throttledSlot {
		return
	}
	r.throttledSlot = slot
	v := r.machine.View()
	defer v.Close()
	lanes, _ := v.ThrottledLanes() // this fails only while the machine closes
	r.Store.addThrottled(lanes, nowMS)
}

func (s *Store) addThrottled(lanes []fsm.TaskLane, nowMS int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lanes = lanes[:min(len(lanes), maxThrottledLanes)]
	for keptMS := throttledKept.Milliseconds(); ; keptMS /= 2 { // the oldest make room
		maps.DeleteFunc(s.throttledMS, func(_ fsm.TaskLane, ms int64) bool { return ms > nowMS || nowMS-ms >= keptMS })
		if len(s.throttledMS)+len(lanes) <= maxThrottledLanes {
			break
		}
	}
	for _, lane := range lanes {
		s.throttledMS[lane] = nowMS
	}
}

// Throttled returns when the lanes of a namespace were last among fsm.View.ThrottledLanes.
func (s *Store) Throttled(namespace string) map[fsm.TaskLane]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[fsm.TaskLane]int64{}
	for lane, ms := range s.throttledMS {
		if lane.Namespace == namespace {
			all[lane] = ms
		}
	}
	return all
}
