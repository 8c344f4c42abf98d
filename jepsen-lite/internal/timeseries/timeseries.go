// Package timeseries derives time series from a run: availability gaps, recovery
// times, leader changes, throughput and latency.
package timeseries

import (
	"iter"
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// GapLeast is the shortest time without a success that counts as a gap: an election takes about as
// long.
const GapLeast = time.Second

// Gap is a time in which no operation of any client succeeded.
type Gap struct {
	Begin time.Duration `json:"begin"`
	End   time.Duration `json:"end"`
	// Faults names the nemeses that were active during the gap, or were healed less than GapLeast
	// before it.
	Faults []string `json:"faults,omitempty"`
}

// Length is how long the gap is.
func (g Gap) Length() time.Duration { return g.End - g.Begin }

// Gaps returns the gaps of at least GapLeast between the start of the run and the given time.
func Gaps(ops []history.Op, faults []evidence.Fault, until time.Duration) (gaps []Gap) {
	for g := range betweenSuccesses(ops, nil, until) {
		if g.Length() >= GapLeast {
			g.Faults = within(faults, g)
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// betweenSuccesses splits the time before until at the end of each successful operation, and at
// each of the other given times.
func betweenSuccesses(ops []history.Op, others []time.Duration, until time.Duration) iter.Seq[Gap] {
	ends := slices.Clone(others)
	for _, op := range ops {
		if op.Outcome == history.OK {
			ends = append(ends, op.End)
		}
	}
	ends = append(slices.DeleteFunc(ends, func(at time.Duration) bool { return at < 0 || at >= until }), 0, until)
	slices.Sort(ends)
	return func(yield func(Gap) bool) {
		for i := range len(ends) - 1 {
			if !yield(Gap{Begin: ends[i], End: ends[i+1]}) {
				return
			}
		}
	}
}

func within(faults []evidence.Fault, g Gap) (names []string) {
	for _, f := range faults {
		if f.Begin < g.End && f.End > g.Begin-GapLeast && !slices.Contains(names, f.Nemesis) {
			names = append(names, f.Nemesis)
		}
	}
	return names
}

// Longest returns the length of the longest gap, or 0 if there is none.
func Longest(gaps []Gap) (most time.Duration) {
	for _, g := range gaps {
		most = max(most, g.Length())
	}
	return most
}

// Recovery is how long after a fault was healed the next operation succeeded.
type Recovery struct {
	Nemesis string        `json:"nemesis"`
	Healed  time.Duration `json:"healed"`
	Took    time.Duration `json:"took"`
	// Done is false if the next fault or the end of the load came first. Took is then the time
	// until that.
	Done bool `json:"done"`
}

// Recoveries returns the recovery from each fault that was healed before the given time. faults
// must be in time order.
func Recoveries(ops []history.Op, faults []evidence.Fault, until time.Duration) (all []Recovery) {
	var ends []time.Duration
	for _, op := range ops {
		if op.Outcome == history.OK {
			ends = append(ends, op.End)
		}
	}
	slices.Sort(ends)
	for i, f := range faults {
		limit := until
		if i+1 < len(faults) {
			limit = min(limit, faults[i+1].Begin)
		}
		if f.End >= limit {
			continue
		}
		r := Recovery{Nemesis: f.Nemesis, Healed: f.End, Took: limit - f.End}
		if at, _ := slices.BinarySearch(ends, f.End); at < len(ends) && ends[at] <= limit {
			r.Took, r.Done = ends[at]-f.End, true
		}
		all = append(all, r)
	}
	return all
}

// Leader is a term in the log. Terms without a committed entry do not appear.
type Leader struct {
	Term  uint64        `json:"term"`
	Index uint64        `json:"index"`          // the term's first entry
	At    time.Duration `json:"at"`             // when its first entry was appended
	Until time.Duration `json:"until"`          // when its last entry was appended
	Node  string        `json:"node,omitempty"` // empty if no node reported the term's leader
}

// Leaders returns the terms in the log. start is time zero of the run.
func Leaders(entries []committedlog.Entry, samples []evidence.Sample, start time.Time) (leaders []Leader) {
	nodes := map[uint64]string{}
	for _, s := range samples {
		if s.Leader == s.Node { // a follower may not know the leader of its term yet
			nodes[s.Term] = s.Leader
		}
	}
	timed := true
	for _, e := range entries {
		if n := len(leaders); n == 0 || e.Term != leaders[n-1].Term {
			leaders = append(leaders, Leader{Term: e.Term, Index: e.Index, Node: nodes[e.Term]})
			timed = false
		}
		// A term's first timestamp repeats the last one before it, which would hide the election.
		at := e.AppendedAt
		if at.IsZero() && e.NowMS > 0 {
			at = time.UnixMilli(e.NowMS)
		}
		if l := &leaders[len(leaders)-1]; !at.IsZero() {
			l.Until = at.Sub(start)
			if !timed {
				l.At, timed = l.Until, true
			}
		}
	}
	return leaders
}

// Rate summarizes the operations of one kind that ended in one time bucket.
type Rate struct {
	OK, Fail, Unknown int
	// P50, P99 and Max are latencies of the successful operations, or 0 if there are none.
	P50, P99, Max time.Duration
}

// Rates returns a Rate for each bucket of the given width, up to the given time.
func Rates(ops []history.Op, kind string, width, until time.Duration) []Rate {
	rates := make([]Rate, int((until+width-1)/width))
	took := make([][]time.Duration, len(rates))
	for _, op := range ops {
		i := int(op.End / width)
		if op.Kind != kind || i >= len(rates) {
			continue
		}
		switch op.Outcome {
		case history.OK:
			rates[i].OK++
			took[i] = append(took[i], op.End-op.Begin)
		case history.Fail:
			rates[i].Fail++
		default:
			rates[i].Unknown++
		}
	}
	for i, t := range took {
		if len(t) > 0 {
			slices.Sort(t)
			rates[i].P50, rates[i].P99, rates[i].Max = t[len(t)/2], t[len(t)*99/100], t[len(t)-1]
		}
	}
	return rates
}

// Kinds returns the distinct kinds of the operations, sorted.
func Kinds(ops []history.Op) (kinds []string) {
	seen := map[string]bool{}
	for _, op := range ops {
		if !seen[op.Kind] {
			seen[op.Kind] = true
			kinds = append(kinds, op.Kind)
		}
	}
	slices.Sort(kinds)
	return kinds
}
