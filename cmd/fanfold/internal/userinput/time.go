package userinput

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// ParseDuration parses a duration in Go's syntax (1h30m, 250ms), extended with days and weeks (1d,
// 2w, 1d12h).
func ParseDuration(text string) (time.Duration, error) {
	wrong := func(why string) error { return fmt.Errorf("%q is not a duration: %s", text, why) }
	rest, sign := text, time.Duration(1)
	if cut, ok := strings.CutPrefix(rest, "-"); ok {
		rest, sign = cut, -1
	} else {
		rest = strings.TrimPrefix(rest, "+")
	}
	if rest == "0" {
		return 0, nil
	}
	var sum time.Duration
	for more := true; more; more = rest != "" {
		number := len(rest) - len(strings.TrimLeft(rest, "0123456789."))
		unit := len(rest[number:]) - len(strings.TrimLeftFunc(rest[number:],
			func(r rune) bool { return r != '.' && (r < '0' || r > '9') }))
		if number == 0 {
			return 0, wrong("use a form such as 30s, 5m, 2h, 1d, 2w or 1h30m")
		}
		name, scale := rest[number:number+unit], time.Duration(1)
		switch name {
		case "":
			return 0, wrong("the unit is missing; use " + rest + "s for seconds or " + rest + "m for minutes")
		case "d":
			name, scale = "h", 24
		case "w":
			name, scale = "h", 7*24
		}
		part, err := time.ParseDuration(rest[:number] + name)
		if err != nil {
			return 0, wrong("the units are ms, s, m, h, d and w, as in 30s, 1d or 1h30m")
		}
		if part > math.MaxInt64/scale || sum > math.MaxInt64-part*scale {
			return 0, wrong("the maximum is 292 years")
		}
		sum += part * scale
		rest = rest[number+unit:]
	}
	return sign * sum, nil
}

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
