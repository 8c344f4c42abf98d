package noisyneighbor

const (
	// balancedTime is how long a piece may be in flight under the balanced policy, in multiples of a
	// small entry. The fixed cost of an entry is then a quarter of it.
	balancedTime = 4
	// pipelineTime is the time below which a piece is mostly waiting for the network or the disk.
	pipelineTime = 2
	// minBalancedUnits is the smallest piece under the balanced policy.
	minBalancedUnits = 64
)

// NewBalancedTurns returns the default policy. Throttled work never pauses. It only goes into
// entries that are short enough for others to wait for, and long enough to be efficient.
func NewBalancedTurns() Turns {
	t := NewTurns()
	t.balanced, t.units = true, 2*minBalancedUnits
	return t
}

// Pipelined reports whether a second piece may be in flight. It would double the wait of others if
// the nodes were busy with the first; without it, a slow network alone would halve the throughput.
func (t *Turns) Pipelined() bool { return t.balanced && t.cost < pipelineTime*t.usual }

// resize moves the size of pieces toward the one that takes balancedTime.
func (t *Turns) resize(e Entry, more, overdue bool) {
	t.lastPiece, t.cost = e.Back, e.took()
	slow := e.took() > balancedTime*t.usual && !overdue
	switch {
	case slow && t.units > minBalancedUnits:
		t.units = max(minBalancedUnits, t.units*0.9)
	case slow: // even the smallest piece is slow, so the log has become slower
		t.usual *= 1.05
	case more:
		t.units = min(maxPieceUnits, t.units*1.1)
	}
}
