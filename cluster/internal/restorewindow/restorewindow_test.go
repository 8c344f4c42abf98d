package restorewindow

import (
	"slices"
	"testing"
	"time"
)

func TestTracker_MergesReportsInAnyOrder(t *testing.T) {
	now := time.Date(2026, 3, 9, 12, 0, 0, 0, time.UTC)
	until := func(secondsAgo int64) Report { return Report{UntilMS: now.UnixMilli() - 1000*secondsAgo} }
	broken := func(secondsAgo int64) Report { return Report{BrokenMS: until(secondsAgo).UntilMS} }
	for name, test := range map[string]struct {
		reports []Report
		later   time.Duration
		want    Report
	}{
		"nothing":              {},
		"the latest counts":    {reports: []Report{until(9), until(2), {}}, want: until(2)},
		"it has broken":        {reports: []Report{until(9), broken(2)}, want: broken(2)},
		"it was repaired":      {reports: []Report{broken(19), until(2)}, want: until(2)},
		"one of two is broken": {reports: []Report{broken(2), until(0)}, want: broken(2)},
		"a time in the future": {reports: []Report{until(-3600), until(2)}, want: until(2)},
		"stopped for a day":    {reports: []Report{until(2)}, later: 24 * time.Hour, want: until(2)},
		"stopped permanently":  {reports: []Report{until(9), broken(2)}, later: maxAge},
		"clocks were set back": {reports: []Report{until(2)}, later: -time.Hour},
	} {
		for range 2 {
			var tracker Tracker
			for _, r := range test.reports {
				tracker.Add(r, now)
			}
			if got := tracker.Report(now.Add(test.later)); got != test.want {
				t.Errorf("%s: got %+v, want %+v", name, got, test.want)
			}
			slices.Reverse(test.reports)
		}
	}
}
