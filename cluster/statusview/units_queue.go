package statusview

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ageingOff is the API's value for a queue without priority aging.
const ageingOff = -1

// ParseAgeing parses a queue's waiting time per priority level, or off, into milliseconds.
func ParseAgeing(text string) (int64, error) {
	if text == "off" {
		return ageingOff, nil
	}
	d, err := ParseDuration(text)
	if err != nil || d < time.Millisecond {
		return 0, fmt.Errorf("%q: expected a duration of at least 1ms, such as 30s, or off", text)
	}
	return d.Milliseconds(), nil
}

// FormatAgeing is the inverse of ParseAgeing.
func FormatAgeing(ms int64) string {
	if ms == ageingOff {
		return "off"
	}
	return ExactMillis(ms)
}

// ParseWeights parses PARTITION=N from each line. A fairness key has no control characters, but may
// contain spaces and equals signs.
func ParseWeights(text string) (map[string]uint32, error) {
	all := map[string]uint32{}
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		partition, weight, found := strings.CutLast(line, "=")
		if !found {
			return nil, fmt.Errorf("%q: expected PARTITION=N", line)
		}
		n, err := strconv.ParseUint(strings.TrimSpace(weight), 10, 32)
		if err != nil {
			return nil, fmt.Errorf("%q: %q is not a number", line, weight)
		}
		all[partition] = uint32(n)
	}
	return all, nil
}

// FormatWeights is the inverse of ParseWeights.
func FormatWeights(all map[string]uint32) string {
	var text strings.Builder
	for _, partition := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&text, "%s=%d\n", partition, all[partition])
	}
	return text.String()
}
