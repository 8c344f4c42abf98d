package statusview

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// This file reads and writes the durations and sizes that people type, in commands and in forms.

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

// ParseBytes parses a number of bytes, or a size with a decimal or binary unit, such as 100MB or
// 1GiB.
func ParseBytes(text string) (uint64, error) {
	given, scale := text, 1.0
	for i, prefix := range []string{"k", "M", "G", "T"} {
		if number, ok := strings.CutSuffix(text, prefix+"B"); ok {
			text, scale = strings.TrimSpace(number), math.Pow10(3*(i+1))
		}
		if number, ok := strings.CutSuffix(strings.TrimSuffix(text, "B"), strings.ToUpper(prefix)+"i"); ok {
			text, scale = strings.TrimSpace(number), math.Pow(1024, float64(i+1))
		}
	}
	wrong := fmt.Errorf("invalid size %q: expected a number of bytes, or a size such as 100kB, 100MB or 2GB", given)
	if strings.HasSuffix(text, "KB") { // which some tools take for 1,000 bytes, and others for 1,024
		return 0, fmt.Errorf("%w (write kB or KiB, not KB)", wrong)
	}
	if scale == 1 {
		n, err := strconv.ParseUint(strings.TrimSpace(strings.TrimSuffix(text, "B")), 10, 64)
		if err != nil {
			return 0, wrong
		}
		return n, nil
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !(n >= 0 && n*scale <= 1e18) { // also rejects NaN
		return 0, wrong
	}
	return uint64(n * scale), nil
}

// ExactMillis formats a duration without rounding, so that ParseDuration returns it.
func ExactMillis(ms int64) string {
	var text string
	for _, unit := range []struct {
		name string
		ms   int64
	}{{"d", 86_400_000}, {"h", 3_600_000}, {"m", 60_000}, {"s", 1000}, {"ms", 1}} {
		if n := ms / unit.ms; n > 0 {
			text += strconv.FormatInt(n, 10) + unit.name
			ms %= unit.ms
		}
	}
	return text
}

// ExactBytes formats a size without rounding, so that ParseBytes returns it.
func ExactBytes(n uint64) string {
	unit := ""
	for _, larger := range []string{"kB", "MB", "GB", "TB"} {
		if n == 0 || n%1000 != 0 {
			break
		}
		n /= 1000
		unit = larger
	}
	return strconv.FormatUint(n, 10) + unit
}
