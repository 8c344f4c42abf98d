package fair

import "time"

// Times are multiples of what a small entry usually takes, so that they fit fast disks and slow networks alike.
const (
	// pieceTime is how long a piece should take: a calm command that comes just behind it waits for it.
	pieceTime = 2
	// expected is how long the log is kept free after a calm entry: a grant is followed by a report, a result by the next submission.
	expected = 1
	// yieldTime is how long a piece waits at most for calm entries, which may never cease.
	yieldTime = 6
	// lateTime is from when on a calm entry was late, unless one in a hundred takes half as long without a loud neighbour.
	lateTime = 5
	// stallTime is as much of a piece's time as is laid at its door. The rest is a stall of the machine.
	stallTime = 16
)

const (
	// pieceLeast and pieceMost bound a piece, in units.
	pieceLeast, pieceMost = 32, 4096
	// restFirst and restMost are the rest after a piece, as a multiple of what it took longer than a small entry.
	restFirst, restMost = 4, 40
	// lateShare is of how many calm entries one may be late. A task needs two, and its p99 leaves room for one in a hundred.
	lateShare = 250
	// active is how long after a calm entry pieces have rests, and how long after a piece the nodes may be busy with it.
	active = time.Second
)

// Turns says when the next piece of loud work may go, and how large it is.
//
// Small pieces alone would do if an entry cost nothing once it is applied. But it leaves garbage and tables to be written, and where processors
// are few the calm wait behind those. So there are rests between pieces, as long as it takes for calm entries to be on time.
type Turns struct {
	usual float64 // nanoseconds of a small entry: the lower quartile; 0: none was seen
	tail  float64 // the same: p99, while nobody is loud
	units float64 // of the next piece
	rest  float64
	cost  float64 // nanoseconds that the last piece took longer than usual

	balanced          bool // see NewBalancedTurns
	overdue           bool
	calm, late, piece time.Duration // when the last such entry was back
}

// NewTurns returns the strict policy. It starts with small pieces and rests.
func NewTurns() Turns {
	return Turns{units: pieceLeast, rest: restFirst, calm: -active, piece: -active}
}

// Entry is an entry of the log that is back.
type Entry struct {
	Left, Back time.Duration
	Units      int
	Work       time.Duration // what the state reckons it to cost, with what it writes after the answer
	Alone      bool          // no other was on its way when it left
}

func (e Entry) took() float64 { return float64(e.Back - e.Left) }

// follow moves the estimate of a quantile towards a sample.
func follow(estimate, sample, quantile float64) float64 {
	const step = 0.08
	switch {
	case estimate == 0:
		return sample
	case sample > estimate:
		return min(sample, estimate*(1+step*quantile))
	}
	return estimate * (1 - step*(1-quantile))
}

// Calm learns from an entry with work of namespaces that are not loud.
func (t *Turns) Calm(e Entry) {
	if t.balanced && t.usual > 0 { // under steady load no entry is alone
		t.usual = min(t.usual, pieceTime*e.took())
	}
	t.calm = e.Back
	beside := e.Left-t.piece < active
	if e.Alone && (beside || e.Units <= pieceLeast) {
		t.usual = min(follow(t.usual, e.took(), 0.25), pieceTime*e.took()) // the first of a term may have met a stall
		if !beside {
			t.tail = min(follow(t.tail, e.took(), 0.99), lateTime*t.usual)
		}
	}
	const step = 0.4
	switch {
	case !beside:
	case e.took() <= max(lateTime*t.usual, 2*t.tail), float64(e.Left-t.piece) > t.usual+t.cost: // or late by the machine's own noise, which no rest mends
		t.rest = max(0, (1+t.rest)*(1-step/lateShare)-1)
	case e.Left >= t.late: // one stall counts once
		t.rest, t.late = min(restMost, (1+t.rest)*(1+step)-1), e.Back
	}
}

// Piece learns from a piece. more: loud work is left; overdue: some has waited so long that its sender would soon give up, which is worse than
// a neighbour's delay.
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
	t.piece, t.cost = e.Back, max(0, min(took, stallTime*t.usual)-t.usual)
	if float64(e.Units) > 8*t.units { // one command that cannot be cut: whoever meets it is late, so it has to be rare
		t.cost *= 2
	}
	switch t.overdue = overdue; {
	case overdue && t.rest >= 1: // shorter rests hurt the calm less than larger pieces
		t.rest *= 0.9
	case overdue:
		t.units = min(pieceMost, t.units*1.1)
	case took > aim:
		t.units = max(pieceLeast, t.units*0.9)
	case more:
		t.units = min(pieceMost, t.units*1.05)
	}
}

// Units is how large the next piece may be.
func (t *Turns) Units() int { return int(t.units) }

// Next is when the next piece may go. busy: another entry is on its way.
func (t *Turns) Next(busy bool) time.Duration {
	if t.overdue || t.balanced {
		return t.piece
	}
	rested := t.piece
	if t.piece-t.calm < active {
		rested += min(time.Duration(t.rest*t.cost), active/4)
	}
	latest := rested + min(time.Duration(yieldTime*t.usual), active/4)
	if busy {
		return latest
	}
	return min(latest, max(rested, t.calm+time.Duration(expected*t.usual)))
}
