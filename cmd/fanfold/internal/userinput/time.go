package userinput

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
)

// ParseDuration parses a duration in Go's syntax (1h30m, 250ms), extended with days and weeks (1d,
// 2w, 1d12h).
func ParseDuration(text string) (time.Duration, error) { return statusview.ParseDuration(text) }

// Millis converts d to milliseconds. A positive duration below a millisecond becomes 1.
func Millis(d time.Duration) int64 {
	if d > 0 && d < time.Millisecond {
		return 1
	}
	return d.Milliseconds()
}

var layouts = []string{
	time.RFC3339Nano, "2006-01-02T15:04Z07:00", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04Z07:00",
	"2006-01-02 15:04:05 -0700",
	"2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly,
}

// ParseTime parses a time with a UTC offset, a local time in zone, or a duration from now.
func ParseTime(text string, now time.Time, zone *time.Location) (time.Time, error) {
	if text == "now" {
		return now, nil
	}
	if d, err := ParseDuration(text); err == nil {
		return now.Add(d), nil
	}
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%s is not a valid time", text)
}
