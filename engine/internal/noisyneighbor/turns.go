package noisyneighbor

import "time"

// These times are multiples of a small entry's usual latency, so that they suit both fast disks and
// slow networks.
const (
	// pieceTime is the target latency of a piece. A quiet command that arrives just behind it waits
	// that long.
	pieceTime = 2
	// reserveTime is how long the log is kept free after a quiet entry, because a report usually
	// follows a grant, and a submission follows a result.
	reserveTime = 1
	// yieldTime is the longest that a piece waits for quiet entries, which may never stop.
	yieldTime = 6
	// lateTime is the latency from which a quiet entry counts as late, unless twice the p99 without
	// a noisy neighbor is higher.
	lateTime = 5
	// stallTime is the most latency that is attributed to a piece. The rest counts as a stall of
	// the machine.
	stallTime = 16
)

const (
	// minPieceUnits and maxPieceUnits limit the size of a piece.
	minPieceUnits, maxPieceUnits = 32, 4096
	// initialRest and maxRest are the pause after a piece, as a multiple of the piece's extra
	// latency.
	initialRest, maxRest = 4, 40
	// lateShare is the number of quiet entries of which one may be late. A task needs two entries,
	// and its p99 allows one late task in a hundred.
	lateShare = 250
	// activeFor is how long after a quiet entry pieces are followed by pauses, and how long after a
	// piece the nodes may still be busy with it.
	activeFor = time.Second
)

// Turns decides when the next piece of throttled work may be proposed, and how large it is.
//
// Small pieces would be enough if an applied entry had no further cost. But it leaves garbage to
// collect and tables to write, which delay quiet entries on a machine with few processors. So the
// strict policy pauses between pieces for as long as quiet entries need to be on time.
type Turns struct {
	usual float64 // lower quartile of a small entry's latency, in nanoseconds; 0 if none was seen
	tail  float64 // its p99 while no namespace is noisy
	units float64 // the size of the next piece
	rest  float64
	cost  float64 // how much longer than usual the last piece took, in nanoseconds

	balanced                       bool // see NewBalancedTurns
	overdue                        bool
	lastQuiet, lastLate, lastPiece time.Duration // when the last quiet entry, late entry and piece completed
}

// NewTurns returns the strict policy. It starts with small pieces and short pauses.
func NewTurns() Turns {
	return Turns{units: minPieceUnits, rest: initialRest, lastQuiet: -activeFor, lastPiece: -activeFor}
}

// Entry describes an applied log entry. Left is when it was proposed, and Back when it completed.
type Entry struct {
	Left, Back time.Duration
	Units      int
	Work       time.Duration // the state machine's estimate of its cost, including writes after the answer
	Alone      bool          // no other entry was in flight when it was proposed
}

func (e Entry) took() float64 { return float64(e.Back - e.Left) }

// trackQuantile moves the estimate of a quantile toward a sample.
func trackQuantile(estimate, sample, quantile float64) float64 {
	const step = 0.08
	switch {
	case estimate == 0:
		return sample
	case sample > estimate:
		return min(sample, estimate*(1+step*quantile))
	}
	return estimate * (1 - step*(1-quantile))
}

// Quiet records an entry with the work of quiet namespaces.
func (t *Turns) Quiet(e Entry) {
	if t.balanced && t.usual > 0 { // under steady load no entry is alone
		t.usual = min(t.usual, pieceTime*e.took())
	}
	t.lastQuiet = e.Back
	beside := e.Left-t.lastPiece < activeFor
	if e.Alone && (beside || e.Units <= minPieceUnits) {
		t.usual = min(trackQuantile(t.usual, e.took(), 0.25), pieceTime*e.took()) // a term's first entry may have met a stall
		if !beside {
			t.tail = min(trackQuantile(t.tail, e.took(), 0.99), lateTime*t.usual)
		}
	}
	const step = 0.4
	switch {
	case !beside:
	// The entry was on time, or late for a reason that no pause would prevent.
	case e.took() <= max(lateTime*t.usual, 2*t.tail), float64(e.Left-t.lastPiece) > t.usual+t.cost:
		t.rest = max(0, (1+t.rest)*(1-step/lateShare)-1)
	case e.Left >= t.lastLate: // one stall counts once
		t.rest, t.lastLate = min(maxRest, (1+t.rest)*(1+step)-1), e.Back
	}
}

// Piece records a completed piece. more reports that throttled work is left. overdue reports that
// some has waited so long that its sender will soon time out, which is worse than delaying a
// neighbor.
func (t *Turns) Piece(e Entry, more, overdue bool) {
	if t.usual == 0 {
		t.usual = e.took()
	}
	if t.balanced {
		t.resize(e, more, overdue)
		return
	}
	aim, took := pieceTime*t.usual, e.took()
	if !e.Alone {
		took -= t.usual
	}
	took = max(took, min(t.usual+float64(e.Work), stallTime*t.usual))
	t.lastPiece, t.cost = e.Back, max(0, min(took, stallTime*t.usual)-t.usual)
	if float64(e.Units) > 8*t.units { // an indivisible large command delays every entry behind it, so make it rare
		t.cost *= 2
	}
	t.overdue = overdue
	switch {
	case overdue && t.rest >= 1: // shorter pauses hurt quiet namespaces less than larger pieces
		t.rest *= 0.9
	case overdue:
		t.units = min(maxPieceUnits, t.units*1.1)
	case took > aim:
		t.units = max(minPieceUnits, t.units*0.9)
	case more:
		t.units = min(maxPieceUnits, t.units*1.05)
	}
}

// Units returns the maximum size of the next piece.
func (t *Turns) Units() int { return int(t.units) }

// Next returns when the next piece may be proposed. busy reports that another entry is in flight.
func (t *Turns) Next(busy bool) time.Duration {
	if t.overdue || t.balanced {
		return t.lastPiece
	}
	rested := t.lastPiece
	if t.lastPiece-t.lastQuiet < activeFor {
		rested += min(time.Duration(t.rest*t.cost), activeFor/4)
	}
	latest := rested + min(time.Duration(yieldTime*t.usual), activeFor/4)
	if busy {
		return latest
	}
	return min(latest, max(rested, t.lastQuiet+time.Duration(reserveTime*t.usual)))
}
