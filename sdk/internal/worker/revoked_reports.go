package worker

import (
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The leader rejects the report of a revoked attempt. On a slow link, the results behind a large one
// could time out meanwhile. So a polling worker sends a release instead. A stream cannot take back
// what it has written.

// noteRevokedReport is called when the leader has revoked an attempt. Precondition: mu is held.
func (s *session) noteRevokedReport(f fence) {
	r := s.reports[f]
	// In a report of several items, the others may still count.
	if len(r.GetResult().GetInline()) < largeReport || r.Items != nil {
		return
	}
	s.revokedReports[f] = r
	b := s.background
	if b == nil {
		return
	}
	i := slices.IndexFunc(b.queue, func(q queuedPart) bool { return q.report == r })
	if i < 0 {
		return
	}
	if i == 0 {
		b.cancelFirst()
	}
	b.queue = slices.Delete(b.queue, i, i+1)
	s.post(f, lostLease(r.Fence, r.Task))
}

// replaceRevokedReports turns those of m into releases, and reports whether there were any.
// Precondition: mu is held.
func (s *session) replaceRevokedReports(m *apiv1.WorkRequest) (found bool) {
	for i, r := range m.Reports {
		if f := fenceOf(r.Fence); s.revokedReports[f] == r {
			m.Reports[i] = lostLease(r.Fence, r.Task)
			s.reports[f] = m.Reports[i]
			found = true
		}
	}
	return found
}
