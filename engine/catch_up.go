package engine

import (
	"slices"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// catchUp reconciles the attempts that the worker holds with the session's leases in the state, and
// returns those that have no lease. It delivers the leases up to s.connectedIndex. Later ones arrive
// through the outbox, so none is missed and none is sent twice.
//
// Every poll comes here. Usually the worker runs each lease or the stream has inherited its grant,
// and then nothing is read from the store.
func (s *Stream) catchUp(held []fsm.Fence) (drop []fsm.Fence, err error) {
	m := s.e.cfg.Machine
	leases, err := m.SessionLeases(s.Session())
	if err != nil {
		return nil, err
	}
	runs := make(map[fsm.Fence]bool, len(held)) // true if the state has the lease too
	for _, f := range held {
		runs[f] = false
	}
	missing, unknown := s.sortOut(leases, runs)
	grants, revokes, err := m.ReadLeases(s.Session(), unknown)
	if err != nil {
		return nil, err
	}
	missing = append(missing, grants...)
	slices.SortFunc(missing, func(a, b fsm.Grant) int { return a.Fence.Compare(b.Fence) })
	var tell []fsm.Revoke
	var release []*fsmpb.Command
	for _, r := range revokes {
		if _, has := runs[r.Fence]; has {
			runs[r.Fence] = true
			tell = append(tell, r)
		} else { // revoked and not running: free the slot
			release = append(release, releaseCommand(r.Session, r.Fence, r.Task))
		}
	}
	for _, f := range held {
		if !runs[f] {
			drop = append(drop, f)
		}
	}
	s.prime(missing, tell)
	if len(release) > 0 {
		s.e.enqueue(s.namespace(), release...)
	}
	return drop, nil
}

// sortOut marks the valid leases that the worker runs. It returns the inherited grants of the other
// valid leases, and the leases that must be read from the store: those that are revoked, or whose
// grant went into a response that was lost, was full, or came from another leader.
func (s *Stream) sortOut(
	leases []fsm.ListedLease, runs map[fsm.Fence]bool,
) (unsent []fsm.Grant, unknown []fsm.ListedLease) {
	inherited := fsm.EachGrant(s.inherited) // in the order of their fencing tokens
	s.inherited = nil
	for _, l := range leases {
		_, has := runs[l.Fence]
		at, found := slices.BinarySearchFunc(inherited, l.Fence, func(g fsm.Grant, f fsm.Fence) int {
			return g.Fence.Compare(f)
		})
		switch {
		case has && !l.Revoked:
			runs[l.Fence] = true
		case !has && l.Fence.Index > s.connectedIndex: // the outbox gets its grant, and any revocation
		case found && !l.Revoked:
			g := inherited[at]
			g.MayOverlap = g.MayOverlap && !l.Limited // a limit may have been set since the grant
			unsent = append(unsent, g)
		default:
			unknown = append(unknown, l)
		}
	}
	return unsent, unknown
}

// prime puts the grants and revocations of catchUp ahead of those that have arrived in the outbox.
func (s *Stream) prime(missing []fsm.Grant, revokes []fsm.Revoke) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range missing {
		s.input += len(missing[i].Input)
	}
	s.out.Grants = append(missing, s.out.Grants...)
	s.out.Revokes = append(revokes, s.out.Revokes...) // a duplicate revocation is harmless
	if !s.out.empty() {
		s.signal()
	}
}
