package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// In a steady state, one job expires for each that arrives. This file makes that cheap, and changes
// no entry's effect: every entry still fires all timers that are due, before its commands.

const (
	// maxExpiryDelayMS is how long an expiry waits for an entry that is needed anyway. It is short,
	// because reads see the expired job until then.
	maxExpiryDelayMS = 100
	// maxDelayedExpiries is the number of due timers that are worth an entry of their own.
	maxDelayedExpiries = 64
	// maxPreloadedPurges and preloadAheadMS limit the timers that UpcomingPurges looks at.
	maxPreloadedPurges = 256
	preloadAheadMS     = 1000
)

// firstUrgent returns when the elapsed-time timers need an entry of their own. The earliest is due
// at first.
func (t *Tx) firstUrgent(first int64) int64 {
	if !t.Env.Opts.LazyExpiry {
		return first
	}
	latest := first + maxExpiryDelayMS
	timers := t.Env.timers.elapsed
	n := 0
	for item := range timers.Items.All() {
		n++
		x := timerOf(item, record.TagTimer)
		onlyDeletes := x.Kind == record.TimerPurgeJob || x.Kind == record.TimerIdempotencyKey
		nextIsUnknown := timers.HasMore && n == timers.Items.Len()
		if !onlyDeletes || nextIsUnknown || n == maxDelayedExpiries || x.Due >= latest {
			return min(x.Due, latest)
		}
	}
	return latest
}

// UpcomingPurges returns the retention timers of about the next second, if the due timer x is one
// whose job has to be read from the store. It returns no timer twice, because jobs that cannot be
// preloaded would otherwise be read again for each timer.
func (t *Tx) UpcomingPurges(x Timer) (items []headcache.Item) {
	timers := &t.Env.timers
	if x.Kind != record.TimerPurgeJob || !headcache.Less(timers.preloaded, x.item()) || t.Env.Jobs[x.Ref.Job] != nil {
		return nil
	}
	n := 0
	for item := range timers.elapsed.Items.All() {
		next := timerOf(item, record.TagTimer)
		n++
		if n > maxPreloadedPurges || next.Due > t.Now+preloadAheadMS {
			break
		}
		if next.Kind == record.TimerPurgeJob {
			items = append(items, item)
			timers.preloaded = item
		}
	}
	return items
}
