package userinput

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Span reads a span of time: as Go writes it (1h30m, 250ms), and with days and weeks (1d, 2w, 1d12h).
func Span(text string) (time.Duration, error) {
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
		unit := len(rest[number:]) - len(strings.TrimLeftFunc(rest[number:], func(r rune) bool { return r != '.' && (r < '0' || r > '9') }))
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

// Millis is a span in milliseconds; one that is shorter than a millisecond, and not 0, is 1.
func Millis(d time.Duration) int64 {
	if d > 0 && d < time.Millisecond {
		return 1
	}
	return d.Milliseconds()
}

var layouts = []string{
	time.RFC3339Nano, "2006-01-02T15:04Z07:00", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04Z07:00", "2006-01-02 15:04:05 -0700",
	"2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly,
}

// Moment reads a point of time: with its offset from UTC, or without one as the clocks of zone show it, or a span from now.
func Moment(text string, now time.Time, zone *time.Location) (time.Time, error) {
	if text == "now" {
		return now, nil
	}
	if d, err := Span(text); err == nil {
		return now.Add(d), nil
	}
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%s is not a valid time", text)
}
