package jobtree

import (
	"cmp"
	"slices"
	"strconv"
)

// maxRows limits the steps that the timeline and the list show.
const maxRows = 2000

// Rows is the beginning of the list of steps.
type Rows struct {
	Nodes []*Node
	More  int // steps that are left out
}

// Rows returns the visible nodes that pass the page's filter.
func (t *Tree) Rows() Rows {
	all := t.Visible()
	if only := Look(t.At.Only); only != "" {
		all = slices.DeleteFunc(all, func(n *Node) bool { return n.Look() != only })
	}
	return Rows{all[:min(len(all), maxRows)], max(0, len(all)-maxRows)}
}

// Legend counts the visible nodes by their Look.
func (t *Tree) Legend() []Count { return Tally(t.Visible()) }

// divisions is the number of equal parts of the time axis. The style sheet draws as many grid lines.
const divisions = 5

// Timeline places the rows on one time axis.
type Timeline struct {
	Rows
	Ticks []string // the labels at the start of each division

	fromMS, spanMS int64
}

// Span is a part of a row's bar. X and Width are percentages of the axis.
type Span struct {
	X, Width string
	Look     Look // "" for the time in which the step was ready but did not run
}

// Timeline returns the timeline of the visible nodes.
func (t *Tree) Timeline() *Timeline {
	line := &Timeline{Rows: t.Rows(), fromMS: t.Root.BeganMS}
	to := t.Root.EndedMS
	for _, n := range line.Nodes {
		to = max(to, n.EndedMS) // a compensation and a detached child outlast the job
	}
	tick := roundUp((to - line.fromMS + divisions - 1) / divisions)
	line.spanMS = tick * divisions
	for i := range int64(divisions) {
		line.Ticks = append(line.Ticks, Duration(i*tick))
	}
	line.Ticks[0] = "0"
	return line
}

// roundUp returns the next duration whose multiples make short labels.
func roundUp(ms int64) int64 {
	const second, minute, hour, day = 1000, 60_000, 3_600_000, 86_400_000
	for _, unit := range []int64{1, 10, 100, second, minute, hour} {
		for _, n := range []int64{1, 2, 3, 4, 5, 6, 8, 10, 12, 15, 20, 30, 45} {
			if unit*n >= ms && (n <= 10 || unit == second || unit == minute) {
				return unit * n
			}
		}
	}
	return (ms + day - 1) / day * day
}

// Spans returns the bar of a row. A task has one span for each attempt, so failures and backoffs
// can be seen.
func (l *Timeline) Spans(n *Node) (all []Span) {
	if n.EndedMS == 0 {
		return nil
	}
	add := func(from, to int64, look Look) {
		from = max(from, l.fromMS)
		if to < from {
			return
		}
		percent := func(ms int64, least float64) string {
			return strconv.FormatFloat(max(least, 100*float64(ms)/float64(l.spanMS)), 'f', 2, 64) + "%"
		}
		all = append(all, Span{percent(from-l.fromMS, 0), percent(to-from, .4), look})
	}
	add(n.ReadyMS, n.EndedMS, "")
	if n.BeganMS != 0 && (len(n.Trace.Attempts) == 0 || n.Function()) {
		add(n.BeganMS, n.EndedMS, n.Look())
	}
	for _, a := range n.Trace.Attempts {
		look := LookOf(a.GetState())
		if look == Succeeded && n.Look() == Compensated {
			look = Compensated
		}
		add(a.GetBeganMs(), cmp.Or(a.GetEndedMs(), n.EndedMS), look)
	}
	return all
}
