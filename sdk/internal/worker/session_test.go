package worker

import (
	"testing"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A process that was paused reads stale assignments, whose tasks other workers may be running. A
// script cannot pause a process, so the test builds the session directly.
func TestAssign_AfterTheLeaseStartsNothing(t *testing.T) {
	s := newSession(t.Context(), NewQuietWorker(t))
	s.lease.until = time.Now().Add(-time.Nanosecond)
	s.receive(&apiv1.WorkResponse{Assignments: []*apiv1.Assignment{{Fence: &apiv1.Fence{Index: 1}, Task: &apiv1.Task{}}}})
	if m := s.sender.take(false); len(s.running) != 0 || len(m.GetReports()) != 1 || !m.Reports[0].GetRelease() || !m.Heartbeat {
		t.Errorf("%d attempts run, and the worker sends %v", len(s.running), m)
	}
}
