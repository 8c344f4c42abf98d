package stepfault

import (
	"math/rand/v2"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A shutdown cancels an attempt's context, but unlike every other fault it leaves the attempt its
// lease, and the handler may record the stop as a failure of its work. A real deploy does that only
// to steps that outlast most of the drain timeout, which a test's steps rarely do. The leader
// therefore tells the worker to treat one attempt that way.

const (
	// After a step's first drain, this share of its runs is drained, and at most one in drainPause.
	drainOneIn = 6
	drainPause = time.Second
	// A drain is due between these shares of the step's duration.
	firstDrainShare, lastDrainShare = 0.1, 0.8
)

// drain is the record of a drain that was sent after the journal write with the number Sequence.
type drain struct {
	Fence    fsm.Fence
	Sequence uint64
	// Refused marks a record without other fields: a worker's SDK does not know the drain.
	Refused bool
}

// Drains returns the sequence number of each drained attempt, and whether some worker's SDK lacks
// the drain.
func (d Dir) Drains() (all map[fsm.Fence]uint64, refused bool) {
	all = map[fsm.Fence]uint64{}
	for _, record := range readLines[drain](d, drainsFile) {
		if record.Refused {
			refused = true
		} else {
			all[record.Fence] = record.Sequence
		}
	}
	return all, refused
}

// Greeted notes whether a worker can be drained. Another SDK would take the revocation for a lost
// lease and never report, although the cluster still waits for it.
func (in *Injector) Greeted(session uint64, hello *apiv1.Hello) {
	in.mu.Lock()
	defer in.mu.Unlock()
	_, known := in.drainable[session]
	remember(in.drainable, session, hello.GetAcceptsDrain())
	if !known && !hello.GetAcceptsDrain() {
		in.dir.appendLine(drainsFile, drain{Refused: true})
	}
}

// armDrain reports whether it has chosen an attempt for a drain. Precondition: mu is held.
func (in *Injector) armDrain(fence fsm.Fence, r *running) bool {
	if !in.kinds.Has(appfault.Drain) || !in.drainable[r.session] {
		return false
	}
	isFirst := r.lastDrain.IsZero()
	if !isFirst && (time.Since(r.lastDrain) < drainPause || in.draw(drainOneIn) != 0) {
		return false
	}
	r.delay = r.drainDelay()
	remember(in.toDrain, fence, r)
	return true
}

// drainDelay returns a random time in the middle of the step.
func (t *target) drainDelay() time.Duration {
	switch {
	case len(t.samples) == 0: // the step may never finish by itself
		return maxKillDelay
	case t.estimate() < minKillable: // the measure is mostly the round trip
		return 0
	}
	share := firstDrainShare + rand.Float64()*(lastDrainShare-firstDrainShare)
	return min(time.Duration(share*float64(t.estimate())), maxKillDelay)
}

// sendDrains adds the worker's drains that are due.
func (b outbox) sendDrains(o *engine.Outgoing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for fence, r := range b.toDrain {
		if r.session != b.stream.Session() || time.Since(r.since) < r.delay {
			continue
		}
		delete(b.toDrain, fence)
		if time.Since(r.lastDrain) < drainPause { // another attempt was first
			continue
		}
		r.lastDrain = time.Now()
		delete(b.running, fence) // a step that stops early says nothing about its duration
		remember(b.disturbed, r.ref, true)
		remember(b.drained, r.ref, true)
		b.dir.appendLine(drainsFile, drain{Fence: fence, Sequence: r.sequence})
		o.Revokes = append(o.Revokes, fsm.Revoke{Session: r.session, Fence: fence, Task: r.ref, Cause: "DRAIN"})
	}
}
