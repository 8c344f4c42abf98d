package fsmtest

import "pgregory.net/rapid"

// maxClockOffset is the largest offset of the wall clock in random histories, in milliseconds.
const maxClockOffset = 200_000

// Granted applies one entry a minute for up to d milliseconds. It returns the milliseconds that
// passed until a task of the named job was granted, or -1 if none was.
func (h *Harness) Granted(job string, d int64) int64 {
	for begin := h.Now; h.Now <= begin+d; h.Now += 60_000 {
		for _, g := range h.Apply().Grants {
			if g.Task.Job == JobID(job) {
				return h.Now - begin
			}
		}
	}
	return -1
}

// Clocks steps the cluster's wall clock forward or back.
func (s *Script) Clocks(t *rapid.T) {
	s.H.Ahead = rapid.SampledFrom([]int64{0, 3000, -3000, maxClockOffset, -maxClockOffset}).Draw(t, "ahead")
	s.Apply()
}
