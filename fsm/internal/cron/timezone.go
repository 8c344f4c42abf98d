package cron

import (
	"math"
	"time"
)

// segment is an interval [start, end), in Unix seconds, during which the UTC offset is constant.
type segment struct {
	start, end int64
	offset     int64 // local time = Unix time + offset
	// shown is the highest local time that the clock had reached before start. After a jump forward
	// it is less than start+offset, and the times between them were skipped. After a jump back it
	// is greater, and the times up to it occur a second time. For an expression that follows real
	// time it equals start+offset, so nothing counts as skipped or repeated.
	shown int64
}

// gap reports whether the clock skipped some local times at the start of the segment.
func (g *segment) gap() bool { return g.shown < g.start+g.offset }

const (
	farPast   = math.MinInt64 / 4
	farFuture = math.MaxInt64 / 4
	// lookBack is how far before a segment to search for later local times than the one at its
	// start. It exceeds any backward jump of a clock.
	lookBack = 2 * day
)

// segment returns the segment that contains the Unix time at.
func (s *Spec) segment(at int64, loc *time.Location) segment {
	g := zoneSegment(at, loc)
	g.shown = g.start + g.offset
	if s.realTime || g.start == farPast {
		return g
	}
	shown := int64(farPast)
	for before := g.start; before > g.start-lookBack && before > farPast; {
		b := zoneSegment(before-1, loc)
		shown = max(shown, before+b.offset)
		before = b.start
	}
	g.shown = shown
	return g
}

// zoneSegment returns the bounds and offset of the segment that contains at. It works around a flaw
// in Time.ZoneBounds: when extrapolating from a zone's final rule, that method assumes 365-day
// years, so the last day of a leap year lies outside the bounds that it returns.
func zoneSegment(at int64, loc *time.Location) segment {
	t := time.Unix(at, 0).In(loc)
	_, offset := t.Zone()
	g := segment{start: farPast, end: farFuture, offset: int64(offset)}
	start, end := t.ZoneBounds()
	if !start.IsZero() {
		g.start = min(start.Unix(), at)
	}
	if !end.IsZero() {
		g.end = end.Unix()
		if g.end <= at {
			g.end = time.Date(t.UTC().Year()+1, time.January, 1, 0, 0, 0, 0, time.UTC).Unix()
		}
	}
	return g
}

// Moved translates a tick to new rules for its time zone. It returns the first instant at which the
// clock in location to has reached the tick's local time. Ticks after that instant are therefore
// new ones, not repeats of this one. A tick that follows real time keeps its instant.
func (s *Spec) Moved(tick time.Time, to *time.Location) time.Time {
	if s.realTime {
		return tick.In(to)
	}
	_, offset := tick.Zone()
	shown := tick.Unix() + int64(offset)
	at := tick.Unix() - lookBack
	for {
		g := zoneSegment(at, to)
		if g.end == farFuture || shown < g.end+g.offset {
			return time.Unix(max(g.start, shown-g.offset), 0).In(to)
		}
		at = g.end
	}
}
