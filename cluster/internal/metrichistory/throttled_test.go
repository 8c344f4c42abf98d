package metrichistory

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm"
)

func TestThrottled_TheOldestLanesMakeRoom(t *testing.T) {
	var lanes []fsm.TaskLane
	for i := range maxThrottledLanes + 1 {
		lanes = append(lanes, fsm.TaskLane{Partition: fmt.Sprint(i)})
	}
	s := New()
	s.addThrottled(lanes[2:], 1000)
	s.addThrottled(lanes[1:2], 60_000)
	s.addThrottled(lanes[:1], 65_000)
	if got := s.Throttled(""); len(got) != 2 || got[lanes[1]] != 60_000 {
		t.Errorf("%d lanes are kept, want the 2 latest", len(got))
	}
}
