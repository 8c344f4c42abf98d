package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/workerrank"
)

// admitWork lets a closed host take ordinary tasks again once its Host.AdmitAtMS has passed, so
// that trials do not idle workers for long. A host stays closed only for a repeated trial, which
// can convict its suspect, and at most half of a pool's live workers do, rounded up. A disconnected
// host has probably crashed, so its state is left as evidence.
func (d *Dispatcher) admitWork() {
	closed := make(map[*workerrank.Pool[*SlotGroup]]int) // never iterated
	full := func(g *SlotGroup) bool { return 2*closed[g.member.Pool()] >= g.member.Pool().Health.Live }
	// A trial that is running goes before one that is only awaited.
	for _, running := range []bool{true, false} {
		for _, s := range d.trialHosts {
			isDue := func() bool { return s.host.Closed() && s.Live() && d.state.NowMS >= s.host.AdmitAtMS() }
			switch {
			case s.host.Isolating() != running || !isDue():
			case !slices.ContainsFunc(s.pooled(), full) && d.hostsRepeat(s):
				for _, g := range s.pooled() {
					closed[g.member.Pool()]++
				}
			default:
				s.host.Admits = true
				d.touchSession(s)
				d.lookAtQueuesOf(s)
			}
		}
	}
}

// hostsRepeat reports whether a host runs a repeated trial, or may get one next.
func (d *Dispatcher) hostsRepeat(s *Session) bool {
	if s.host.Isolating() {
		return s.host.Repeats()
	}
	d.work.Visits += len(s.Slots)
	for _, g := range s.Slots {
		q := d.names.Queues[g.Queue]
		for _, c := range q.trialClasses() {
			if l, head := d.firstSuspect(c); l != nil && !q.Paused && s.mayHost(c) && d.granter.SuspectAt(l, head).Repeat {
				return true
			}
		}
	}
	return false
}
