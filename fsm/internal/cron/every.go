package cron

import (
	"math/bits"
	"time"
)

// Every is a schedule that fires at Anchor and at every multiple of Interval before and after it.
// It ignores time zones. Interval must be positive.
type Every struct {
	Anchor   time.Time
	Interval time.Duration
}

// Next returns the first tick after the given time.
func (e Every) Next(after time.Time) time.Time {
	return e.Prev(after.Add(1)).Add(e.Interval)
}

// Prev returns the last tick before the given time.
func (e Every) Prev(before time.Time) time.Time {
	at := before.Add(-1)
	return at.Add(-e.since(at)).In(e.Anchor.Location())
}

// since returns the time from the latest tick at or before at until at. It uses 128-bit arithmetic,
// because the anchor may be further away than the 292 years that a time.Duration can hold.
func (e Every) since(at time.Time) time.Duration {
	from, to := e.Anchor, at
	if at.Before(e.Anchor) {
		from, to = at, e.Anchor
	}
	high, low := bits.Mul64(uint64(to.Unix()-from.Unix()), uint64(time.Second))
	low, borrow := bits.Sub64(low, uint64(from.Nanosecond()), 0)
	high -= borrow
	low, carry := bits.Add64(low, uint64(to.Nanosecond()), 0)
	rest := time.Duration(bits.Rem64(high+carry, low, uint64(e.Interval)))
	if at.Before(e.Anchor) && rest > 0 {
		return e.Interval - rest
	}
	return rest
}
