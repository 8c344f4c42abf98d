package resourcelimit

import "testing"

// After a change of leader, new workers and those that resume arrive in any order.
func TestStreams_WorkersLeaveTheLastEighthToClients(t *testing.T) {
	for _, limit := range []int{8, 18, 362, 31_096} {
		s := NewStreams(Plan{Streams: limit})
		fill := func(c Caller) (opened int) {
			for s.Open(c) {
				opened++
			}
			return opened
		}
		fill(Worker)
		fill(ResumingWorker)
		if got := fill(Client); got != limit/8 {
			t.Errorf("limit %d: %d clients have a stream, want %d", limit, got, limit/8)
		}
		if open, _, _ := s.Usage(); int(open) > limit+limit/16+1 {
			t.Errorf("limit %d: %d streams are open", limit, open)
		}
	}
}
