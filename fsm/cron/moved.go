package cron

import "time"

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
