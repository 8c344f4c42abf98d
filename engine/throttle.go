package engine

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine/internal/noisyneighbor"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// The work of noisy namespaces goes into the log in throttled entries, which package noisyneighbor
// calls pieces: small entries of their own between those of the other namespaces
// (docs/namespaces.md). A share of each entry is not enough, because a command in a full entry
// waits for all of that entry and for the one before.

const (
	// maxThrottleDelay is the wait after which throttled work is sped up. It must stay below the 5
	// s after which a client's attempt times out, and below the 20 s that a lease lasts beyond its
	// task's timeout.
	maxThrottleDelay = 2 * time.Second
	// noisyQueueShare divides the queue limit for the submissions of a noisy namespace. With the
	// whole queue, they would always be overdue.
	noisyQueueShare = 16
	// balancedDepth limits the throttled entries in flight; see noisyneighbor.Turns.Pipelined.
	balancedDepth = 2
)

// throttler is the loop's throttling state. Package noisyneighbor has the policy.
type throttler struct {
	volumes  noisyneighbor.Volumes
	turns    noisyneighbor.Turns
	noisy    int // the number of non-empty noisy lanes
	inFlight int // the number of throttled entries in flight
}

func newTurns(cfg Config) noisyneighbor.Turns {
	if cfg.StrictThrottling {
		return noisyneighbor.NewTurns()
	}
	return noisyneighbor.NewBalancedTurns()
}

// unitsOf returns the work, in the units of package noisyneighbor, of commands with the given
// encoded size.
func unitsOf(cmds []*fsmpb.Command, bytes int) int {
	units := len(cmds) + bytes/noisyneighbor.UnitBytes
	for _, c := range cmds {
		units += len(c.GetCompleteItems().GetResults())
	}
	return units
}

// classifyLanes marks the lanes of noisy namespaces, and returns the number of non-empty quiet
// lanes.
func (e *Engine) classifyLanes() (quiet int) {
	e.throttle.noisy = 0
	now := e.mono()
	for _, all := range e.lanes {
		for _, l := range all {
			if noisy := !e.cfg.NoGivingWay && e.throttle.volumes.Noisy(l.namespace, now); noisy != l.noisy {
				e.inbox.setNoisy(l, noisy)
			}
			if l.noisy {
				e.throttle.noisy++
			} else {
				quiet++
			}
		}
	}
	return quiet
}

// quietInFlight returns the number of entries in flight that are not throttled.
func (e *Engine) quietInFlight() int { return len(e.inFlight) - e.throttle.inFlight }

// untilThrottled returns how long the next throttled entry must wait. ok is false if waiting alone
// will not allow one.
func (e *Engine) untilThrottled() (wait time.Duration, ok bool) {
	if e.throttle.noisy == 0 || (e.throttle.inFlight > 0 && !e.mayPipelineThrottled()) {
		return 0, false
	}
	return max(0, e.throttle.turns.Next(len(e.inFlight) > 0)-e.mono()), true
}

// mayPipelineThrottled reports whether a throttled entry may follow one that is still in flight.
func (e *Engine) mayPipelineThrottled() bool {
	if !e.throttle.turns.Pipelined() || e.throttle.inFlight >= balancedDepth {
		return false
	}
	waiting, full := e.waiting(true), e.throttledLimit()
	return waiting.commands >= full.commands || waiting.bytes >= full.bytes
}

// throttledLimit returns the capacity of a throttled entry. One command may hold a hundred items of
// a map, so it assumes that each is as heavy as those of the heaviest request at the head of a
// noisy urgent lane.
func (e *Engine) throttledLimit() load {
	units, heaviest := e.throttle.turns.Units(), 1
	for _, l := range e.lanes[urgent] {
		if r := l.requests[l.head]; l.noisy {
			heaviest = max(heaviest, r.units/len(r.ends))
		}
	}
	full := e.entryLimit()
	return load{min(max(units/heaviest, 1), full.commands), min(units*noisyneighbor.UnitBytes, full.bytes)}
}

// recordLatency passes the latency of an applied entry to the throttling policy.
func (e *Engine) recordLatency(en *entry) {
	back := noisyneighbor.Entry{
		Left: en.proposedAt, Back: e.mono(), Alone: en.alone, Work: time.Duration(en.outcome.res.Work.Micros()) * time.Microsecond,
	}
	for _, p := range en.parts {
		if p.r.namespace != "" {
			back.Units += p.r.units * p.n / len(p.r.ends)
		}
		if en.throttled && e.throttleLog.note(p.r.namespace, back.Back) {
			e.cfg.Logger.Info("throttling a namespace that sends far more than the others", "namespace", p.r.namespace)
		}
	}
	switch {
	case en.throttled:
		e.throttle.inFlight--
		e.throttle.turns.Piece(back, e.throttle.noisy > 0, e.overdue(back.Back))
	case back.Units > 0:
		e.throttle.turns.Quiet(back)
	}
}

// overdue reports whether throttled work has waited for maxThrottleDelay.
func (e *Engine) overdue(now time.Duration) bool {
	for _, all := range e.lanes {
		for _, l := range all {
			if l.noisy && now-l.requests[l.head].receivedAt > maxThrottleDelay {
				return true
			}
		}
	}
	return false
}

// throttleLogFor is how long a namespace is reported as throttled after its last throttled entry.
// It is longer than a metrics scrape interval.
const throttleLogFor = time.Minute

// throttleLog records which namespaces were throttled recently, for metrics and diagnostics.
type throttleLog struct {
	mu   sync.Mutex
	last map[string]time.Duration // by mono
}

// note records that a namespace was throttled, and reports whether it had not been recently.
func (g *throttleLog) note(namespace string, now time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	last, known := g.last[namespace]
	if !known {
		g.expire(now)
	}
	g.last[namespace] = now
	return !known || now-last > throttleLogFor
}

func (g *throttleLog) expire(now time.Duration) {
	maps.DeleteFunc(g.last, func(_ string, last time.Duration) bool { return now-last > throttleLogFor })
}

// GivingWay returns the namespaces that were throttled within the last minute.
func (e *Engine) GivingWay() []string {
	e.throttleLog.mu.Lock()
	defer e.throttleLog.mu.Unlock()
	e.throttleLog.expire(e.mono())
	return slices.Sorted(maps.Keys(e.throttleLog.last))
}
