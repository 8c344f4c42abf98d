package humanize

import (
	"math"
	"strconv"
)

// CompactCount formats a number in at most five characters, for chart labels.
func CompactCount(n float64) string {
	for _, suffix := range []string{"", "k", "M"} {
		if n < 1000 {
			return short(n) + suffix
		}
		n /= 1000
	}
	return short(n) + "G"
}

// CompactMillis formats milliseconds in one unit, for chart labels.
func CompactMillis(ms float64) string {
	switch {
	case ms < 1000:
		return short(ms) + " ms"
	case ms < 60_000:
		return short(ms/1000) + " s"
	case ms < 3_600_000:
		return short(ms/60_000) + " min"
	}
	return short(ms/3_600_000) + " h"
}

func short(n float64) string {
	if n >= 100 {
		return strconv.FormatFloat(n, 'f', 0, 64)
	}
	return strconv.FormatFloat(math.Round(n*10)/10, 'f', -1, 64)
}
