package sdktest

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/replay"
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

// explainClock returns advice, to follow a message, if a job has failed or is held because a date
// may be too far away. The errors themselves are stored, so they cannot name the option.
func (s *script) explainClock(err error) string {
	tooFar := false
	if held, ok := errors.AsType[*replay.HeldError](err); ok {
		tooFar = replay.IsWaitTooLong(replay.ErrorType(held.Err), held.Err.Error())
	} else if failed, ok := errors.AsType[*sdk.JobError](err); ok {
		kind := cmp.Or(failed.Cause, failed.Type)
		tooFar = kind == "fanfold.BadDate" || replay.IsWaitTooLong(kind, failed.Message)
	}
	if !tooFar || s.realTime() {
		return ""
	}
	start := cmp.Or(s.start, time.Date(firstYear, 1, 1, 0, 0, 0, 0, time.UTC))
	return fmt.Sprintf("\nvirtual time started on %s: to start at another date, use the option sdktest.StartClockAt",
		start.Format(time.DateOnly))
}
