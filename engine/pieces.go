package engine

import (
	"time"

	"github.com/fanfold/fanfold/engine/fair"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// What loud namespaces send goes into the log in pieces: small entries of their own, between those of the others
// (docs/namespaces.md). A share of each entry is not enough: whoever is in a full entry waits for all of it, and for the one before.

const (
	// heldMost is after what wait loud work is hurried: a client gives up a try after 5 s, and a lease ends 20 s after its time limit.
	heldMost = 2 * time.Second
	// loudRoom is what part of the queue the jobs of a loud namespace may fill. With all of it they would always be overdue.
	loudRoom = 16
	// balancedDepth is how many pieces may be in flight at most; see fair.Turns.Pipelined.
	balancedDepth = 2
)

// pieces is the loop's part of that; package fair has the rules.
type pieces struct {
	volumes fair.Volumes
	turns   fair.Turns
	loud    int // of the lanes that have something
	flying  int // pieces in flight
}

func newTurns(cfg Config) fair.Turns {
	if cfg.StrictThrottling {
		return fair.NewTurns()
	}
	return fair.NewBalancedTurns()
}

// unitsOf is how much work commands of so many bytes are.
func unitsOf(cmds []*fsmpb.Command, bytes int) int {
	units := len(cmds) + bytes/fair.UnitBytes
	for _, c := range cmds {
		units += len(c.GetCompleteItems().GetResults())
	}
	return units
}

// sortLanes marks the lanes of loud namespaces, and returns how many others have something.
func (e *Engine) sortLanes() (calm int) {
	e.pieces.loud = 0
	now := e.mono()
	for _, all := range e.lanes {
		for _, l := range all {
			if loud := !e.cfg.NoGivingWay && e.pieces.volumes.Loud(l.namespace, now); loud != l.loud {
				e.inbox.mark(l, loud)
			}
			if l.loud {
				e.pieces.loud++
			} else {
				calm++
			}
		}
	}
	return calm
}

// calmFlying is how many entries that are no piece are on their way.
func (e *Engine) calmFlying() int { return len(e.flight) - e.pieces.flying }

// untilPiece is how long the next piece has to wait; not ok: no time will bring one.
func (e *Engine) untilPiece() (wait time.Duration, ok bool) {
	if e.pieces.loud == 0 || e.pieces.flying > 0 && !e.worthAnotherPiece() {
		return 0, false
	}
	return max(0, e.pieces.turns.Next(len(e.flight) > 0)-e.mono()), true
}

// worthAnotherPiece reports whether a piece may follow one that is still in flight.
func (e *Engine) worthAnotherPiece() bool {
	if !e.pieces.turns.Pipelined() || e.pieces.flying >= balancedDepth {
		return false
	}
	waiting, full := e.waiting(true), e.fullPiece()
	return waiting.commands >= full.commands || waiting.bytes >= full.bytes
}

// fullPiece is how much goes into a piece. Commands count as what those weigh that are next: one may hold a hundred items of a map.
func (e *Engine) fullPiece() load {
	units, heaviest := e.pieces.turns.Units(), 1
	for _, l := range e.lanes[urgent] {
		if r := l.requests[l.head]; l.loud {
			heaviest = max(heaviest, r.units/len(r.ends))
		}
	}
	full := e.fullEntry()
	return load{min(max(units/heaviest, 1), full.commands), min(units*fair.UnitBytes, full.bytes)}
}

// timed learns from how long an entry was on its way.
func (e *Engine) timed(en *entry) {
	back := fair.Entry{Left: en.left, Back: e.mono(), Alone: en.alone, Work: time.Duration(en.outcome.res.Work.Micros()) * time.Microsecond}
	for _, p := range en.parts {
		if p.r.namespace != "" {
			back.Units += p.r.units * p.n / len(p.r.ends)
		}
		if en.piece && e.givers.note(p.r.namespace, back.Back) {
			e.cfg.Logger.Info("throttling a namespace that sends far more than the others", "namespace", p.r.namespace)
		}
	}
	switch {
	case en.piece:
		e.pieces.flying--
		e.pieces.turns.Piece(back, e.pieces.loud > 0, e.overdue(back.Back))
	case back.Units > 0:
		e.pieces.turns.Calm(back)
	}
}

// overdue reports whether loud work has waited for heldMost.
func (e *Engine) overdue(now time.Duration) bool {
	for _, all := range e.lanes {
		for _, l := range all {
			if l.loud && now-l.requests[l.head].came > heldMost {
				return true
			}
		}
	}
	return false
}
