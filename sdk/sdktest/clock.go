package sdktest

import (
	"errors"
	"fmt"
	"time"
)

// The clock of a synctest bubble starts in firstYear, cannot go back, and overflows in 2262.
// lastYear leaves room for the run, and for the 110 years that replayAll takes.
const (
	firstYear = 2000
	lastYear  = 2100
)

// StartClockAt starts virtual time at the given time, which must be in the years 2000 to 2100. The
// default is midnight UTC on 2000-01-01. The cluster then elects its leader, so the job is
// submitted about half a second later.
//
//	sdktest.Run(t, Remind, due, sdktest.StartClockAt(due.AddDate(0, 0, -7)))
//
// Pass it to [Explore] itself, not in a [Scenario]. It cannot be combined with [RealTime]. In a
// bubble of your own, call time.Sleep(time.Until(start)) before [NewCluster] instead.
func StartClockAt(start time.Time) Option {
	return func(s *script) {
		if year := start.UTC().Year(); year < firstYear || year > lastYear {
			s.err = errors.Join(s.err, fmt.Errorf("StartClockAt(%s): the time must be in the years %d to %d (UTC)",
				start.Format(time.RFC3339), firstYear, lastYear))
			return
		}
		s.start = start.UTC() // also drops the monotonic reading, which means nothing in a bubble
	}
}

var errRealClock = errors.New("StartClockAt needs virtual time: it cannot be combined with RealTime")

// startClock advances the clock of a new bubble. That is free while nothing else runs in it.
func (s *script) startClock() {
	if !s.start.IsZero() {
		time.Sleep(time.Until(s.start))
	}
}
