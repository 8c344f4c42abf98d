// Package cron computes the times at which a schedule fires, called ticks. Spec
// handles cron expressions with five or six fields, and Every handles fixed intervals. The package
// is pure: it reads no clock and no files. The time zone is the location of the time.Time argument.
//
// Daylight saving and other offset changes follow two rules, which come from Vixie cron:
//
//   - An expression with a fixed hour (a number, list or range) fires once for each matching local
//     time on each local date. A time that the clocks skip fires at the first instant after the
//     gap, and a time that occurs twice fires the first time.
//   - An expression with a wildcard hour (* or */n) follows real time. It fires whenever the clock
//     shows a matching time, so "every 15 minutes" neither pauses nor fires in a burst.
//
// The tests compare both rules with an oracle that visits every minute in all time zones.
package cron

import (
	"math/bits"
	"time"
)

// Spec is a parsed cron expression. It is immutable. The zero value is not valid; use Parse.
type Spec struct {
	second, minute, hour uint64 // bit sets: bit n is set if the value n matches
	day, month, weekday  uint64
	// eitherDay is set if both the day of month and the day of week are restricted. A date then has
	// to match only one of them; otherwise it has to match both.
	eitherDay bool
	// realTime is set if the hour is a wildcard, so that ticks follow real time.
	realTime bool
}

// horizon is how far Next and Prev search, in seconds. The rarest date that can match is February
// 29, which occurs within 8 years, and on a given weekday within 40. The search must be finite
// because old logs may contain an expression that matches no day, which would otherwise hang a
// node.
const horizon = 50 * 366 * day

// Next returns the first tick after the given time, in that time's location. It returns the zero
// time if there is none within 50 years.
func (s *Spec) Next(after time.Time) time.Time {
	at := after.Unix() + 1
	for limit := at + horizon; at < limit; {
		g := s.segment(at, after.Location())
		if at == g.start && g.gap() && s.matchesIn(g.shown, g.start+g.offset) {
			return time.Unix(at, 0).In(after.Location())
		}
		if c, ok := s.firstMatch(max(at+g.offset, g.shown), min(g.end, at+horizon)+g.offset); ok {
			return time.Unix(c-g.offset, 0).In(after.Location())
		}
		at = g.end
	}
	return time.Time{}
}

// Prev returns the last tick before the given time, in that time's location. It returns the zero
// time if there is none within 50 years.
func (s *Spec) Prev(before time.Time) time.Time {
	at := before.Unix()
	if before.Nanosecond() == 0 {
		at--
	}
	for limit := at - horizon; at > limit; {
		g := s.segment(at, before.Location())
		if c, ok := s.lastMatch(at+g.offset, max(g.start+g.offset, g.shown, at+g.offset-horizon)); ok {
			return time.Unix(c-g.offset, 0).In(before.Location())
		}
		if g.gap() && s.matchesIn(g.shown, g.start+g.offset) {
			return time.Unix(g.start, 0).In(before.Location())
		}
		at = g.start - 1
	}
	return time.Time{}
}

// matchesIn reports whether the expression matches any local time in [from, end).
func (s *Spec) matchesIn(from, end int64) bool {
	_, ok := s.firstMatch(from, end)
	return ok
}

const day = 24 * 3600

// The functions below represent a local time in Unix seconds, as if the local clock were UTC.

// firstMatch returns the first local time in [at, end) that the expression matches.
func (s *Spec) firstMatch(at, end int64) (int64, bool) {
	for d, sod := split(at); d*day < end; d, sod = d+1, 0 {
		skip, ok := s.matchesDay(d)
		if skip > 0 {
			d += skip - 1
			continue
		}
		if n := s.timeFrom(sod); ok && n >= 0 {
			return d*day + int64(n), d*day+int64(n) < end
		}
	}
	return 0, false
}

// lastMatch returns the last local time in [begin, at] that the expression matches.
func (s *Spec) lastMatch(at, begin int64) (int64, bool) {
	for d, sod := split(at); d*day+day > begin; d, sod = d-1, day-1 {
		if _, ok := s.matchesDay(d); ok {
			if n := s.timeTo(sod); n >= 0 {
				return d*day + int64(n), d*day+int64(n) >= begin
			}
		}
	}
	return 0, false
}

// split divides a local time into the day since 1970 and the second of that day.
func split(at int64) (d int64, sod int) {
	d = at / day
	if at%day < 0 {
		d--
	}
	return d, int(at - d*day)
}

// matchesDay reports whether the expression matches day d. If the whole month does not match, skip
// is the number of days until the next month.
func (s *Spec) matchesDay(d int64) (skip int64, ok bool) {
	year, month, dom := time.Unix(d*day, 0).UTC().Date()
	if s.month>>month&1 == 0 {
		return int64(daysIn(year, month) - dom + 1), false
	}
	weekday := (d + 4) % 7 // the first day of 1970 was a Thursday
	if weekday < 0 {
		weekday += 7
	}
	onDate, onWeekday := s.day>>dom&1 == 1, s.weekday>>weekday&1 == 1
	if s.eitherDay {
		return 0, onDate || onWeekday
	}
	return 0, onDate && onWeekday
}

func daysIn(year int, month time.Month) int {
	return time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day()
}

// timeFrom returns the first matching second of the day at or after sod, or -1.
func (s *Spec) timeFrom(sod int) int {
	h, m, sec := sod/3600, sod/60%60, sod%60
	if nextBit(s.hour, h) == h {
		if nextBit(s.minute, m) == m {
			if n := nextBit(s.second, sec); n >= 0 {
				return h*3600 + m*60 + n
			}
			m++
		}
		if n := nextBit(s.minute, m); n >= 0 {
			return h*3600 + n*60 + nextBit(s.second, 0)
		}
		h++
	}
	if n := nextBit(s.hour, h); n >= 0 {
		return n*3600 + nextBit(s.minute, 0)*60 + nextBit(s.second, 0)
	}
	return -1
}

// timeTo returns the last matching second of the day at or before sod, or -1.
func (s *Spec) timeTo(sod int) int {
	h, m, sec := sod/3600, sod/60%60, sod%60
	if prevBit(s.hour, h) == h {
		if prevBit(s.minute, m) == m {
			if n := prevBit(s.second, sec); n >= 0 {
				return h*3600 + m*60 + n
			}
			m--
		}
		if n := prevBit(s.minute, m); n >= 0 {
			return h*3600 + n*60 + prevBit(s.second, 59)
		}
		h--
	}
	if n := prevBit(s.hour, h); n >= 0 {
		return n*3600 + prevBit(s.minute, 59)*60 + prevBit(s.second, 59)
	}
	return -1
}

// nextBit returns the lowest set bit at or above position n, or -1.
func nextBit(set uint64, n int) int {
	if set >>= n; set == 0 {
		return -1
	}
	return n + bits.TrailingZeros64(set)
}

// prevBit returns the highest set bit at or below position n, or -1.
func prevBit(set uint64, n int) int {
	if n < 0 {
		return -1
	}
	return 63 - bits.LeadingZeros64(set&(2<<n-1))
}
