package output

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
)

// Age formats the time since ms, in Unix milliseconds, or returns "-" for 0.
func Age(ms int64, now time.Time) string {
	if ms == 0 {
		return "-"
	}
	return Duration(now.Sub(time.UnixMilli(ms)))
}

// Duration formats d in at most two units.
func Duration(d time.Duration) string {
	switch {
	case d < 0:
		return "0s"
	case d < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd", int(d.Hours())/24)
}

// Millis is Duration for a number of milliseconds.
func Millis(ms int64) string { return Duration(time.Duration(ms) * time.Millisecond) }

// Until formats the time remaining until ms, in Unix milliseconds, or returns "-" for 0.
func Until(ms int64, now time.Time) string {
	if ms == 0 {
		return "-"
	}
	return "in " + Duration(time.UnixMilli(ms).Sub(now))
}

// UTC formats a time in Unix milliseconds, or returns "-" for 0.
func UTC(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05Z")
}

// Bytes formats a size in decimal units.
func Bytes(n int64) string {
	const unit = 1000
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	value, prefix := float64(n)/unit, 0
	for value >= unit && prefix < 4 {
		value /= unit
		prefix++
	}
	return fmt.Sprintf("%.1f %cB", value, "kMGTP"[prefix])
}

// ParseBytes parses a number of bytes, or a size with a decimal or binary unit, such as 100MB or
// 1GiB.
func ParseBytes(text string) (uint64, error) { return statusview.ParseBytes(text) }

// Dash returns s, or "-" if it is empty.
func Dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
