package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A polling worker asks about its session with every request. The reads in this file answer from
// memory, which has all sessions and leases. A View would commit the write buffer each time, and a
// scan of the session's leases would pass all those that have ended since the last flush.

// ListedLease is an element of the result of SessionLeases.
type ListedLease struct {
	Fence   record.Fence
	Revoked bool // the attempt is void, but still occupies its slot
	Limited bool // a limit forbids the attempt to overlap with the next one
}

// SessionLeases lists a session's leases as last applied, oldest first. A closed session has none.
func (m *Machine) SessionLeases(session uint64) ([]ListedLease, error) {
	all, err := m.unsortedLeases(session)
	slices.SortFunc(all, func(a, b ListedLease) int { return a.Fence.Compare(b.Fence) })
	return all, err
}

func (m *Machine) unsortedLeases(session uint64) (all []ListedLease, err error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	s := m.Session(session)
	if s == nil || m.broken != nil {
		return nil, m.broken
	}
	for f, l := range s.Leases() {
		all = append(all, ListedLease{Fence: f, Revoked: l.Revoked, Limited: m.ForbidsOverlap(l.Queue, l.Kind)})
	}
	if !s.HasRanges() { // finding them visits those of all sessions
		return all, nil
	}
	for _, x := range m.RangesOf(s) {
		limited := m.ForbidsOverlap(x.Queue, x.Kind)
		for i := range x.Len() {
			all = append(all, ListedLease{Fence: x.FenceOf(i), Limited: limited})
		}
	}
	return all, nil
}

// ReadApplied calls f with a reader of the state as last applied, without committing the write
// buffer. Apply waits meanwhile, so f must read only a few keys.
func (m *Machine) ReadApplied(f func(job.Reader)) (err error) {
	defer record.Catch(&err)
	if err := m.Readers.Enter(); err != nil {
		return err
	}
	defer m.Readers.Leave()
	m.applying.Lock()
	defer m.applying.Unlock()
	switch {
	case m.broken != nil:
	case m.Tx != nil:
		f(m.Tx)
	default:
		f(m.Disk)
	}
	return m.broken
}

// SessionAnnounced reports whether a session is open and has announced its task defaults.
func (m *Machine) SessionAnnounced(session uint64) bool {
	m.applying.Lock()
	defer m.applying.Unlock()
	s := m.Session(session)
	return s != nil && s.Announced
}
