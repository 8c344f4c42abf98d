package format

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
)

// isoLayouts are ISO 8601, and the variants of it that databases and spreadsheets write.
var isoLayouts = func() (all []string) {
	for _, date := range []string{"2006-1-2", "2006/1/2", "2006.1.2", "20060102"} {
		all = append(all, date)
		for _, clock := range []string{" 15:04:05", "T15:04:05", " 15:04", "T15:04"} {
			all = append(all, date+clock)
			for _, zone := range []string{"Z07:00", "Z07", "Z0700", "Z07:00:00", "UTC", "GMT"} {
				all = append(all, date+clock+zone, date+clock+" "+zone)
			}
		}
	}
	return all
}()

// defaultLayouts cannot confuse day and month.
var defaultLayouts = slices.Concat(isoLayouts,
	[]string{"2 Jan 2006", "2-Jan-2006", "2 January 2006", "Jan 2, 2006", "January 2, 2006", time.RFC1123Z})

var (
	dayOrMonthFirst = regexp.MustCompile(`^\d\d?[-/.]\d\d?[-/.]`)
	countedTime     = regexp.MustCompile(`^(\d{1,5}|\d{9,})([.,]\d+)?$`)
)

// Time parses a date or timestamp. One without a zone is in UTC.
func (d *Decoder) Time(text []byte) (time.Time, error) {
	fallbacks := defaultLayouts
	if len(d.TimeLayouts) == 0 {
		if t, ok := commonTime(text); ok {
			return t, nil
		}
	} else if t, layout := parseTime(d.TimeLayouts, string(text)); layout != "" {
		return t, checkZone(t, layout, text)
	} else if slices.ContainsFunc(d.TimeLayouts, func(l string) bool { return strings.HasPrefix(l, "2006") }) {
		fallbacks = nil // the file may have the day second
	} else {
		fallbacks = isoLayouts
	}
	// A file uses few layouts, so those that have matched come first.
	if t, layout := parseTime(d.layouts, view(text)); layout != "" {
		return t, nil
	}
	if t, layout := parseTime(fallbacks, strings.ToUpper(string(text))); layout != "" {
		if !slices.Contains(d.layouts, layout) {
			d.layouts = append(d.layouts, layout)
		}
		return t, nil
	}
	problem := "is not a date or time such as 2024-03-05 10:30:00: set ReadOptions.TimeLayouts"
	switch {
	case countedTime.Match(text):
		problem = "is a number, such as Excel's count of days or a Unix time: " +
			"save the column as dates, or read it into a float64"
	case len(d.TimeLayouts) > 0:
		problem = fmt.Sprintf("matches none of ReadOptions.TimeLayouts %q", d.TimeLayouts)
	case dayOrMonthFirst.Match(text):
		problem = "does not show which is the day and which the month: " +
			`set ReadOptions.TimeLayouts, such as "2/1/2006" or "1/2/2006"`
	}
	return time.Time{}, fmt.Errorf("%s %s", clipped(text), problem)
}

// parseTime returns the first layout that matches, or "". It ignores the worker's own zone.
func parseTime(layouts []string, text string) (time.Time, string) {
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, time.UTC); err == nil {
			return t, layout
		}
	}
	return time.Time{}, ""
}

// checkZone rejects an abbreviation such as PST, which package time takes for UTC.
func checkZone(t time.Time, layout string, text []byte) error {
	hasOffset := strings.Contains(layout, "-07") || strings.Contains(layout, "Z07")
	if zone, _ := t.Zone(); hasOffset || zone == "UTC" || zone == "GMT" {
		return nil
	}
	return fmt.Errorf("%s has an abbreviated zone, which does not tell its offset: "+
		"read the column as a string, and use time.ParseInLocation", clipped(text))
}

// commonTime is a shortcut for 2024-03-05 10:30:00, also with T, a fraction and Z, and for its
// date. It is several times as fast as time.Parse.
func commonTime(text []byte) (_ time.Time, ok bool) {
	const size = len(time.DateTime)
	midnight := [size]byte([]byte("2006-01-02 00:00:00"))
	if len(text) == len(time.DateOnly) {
		copy(midnight[:], text)
		text = midnight[:]
	}
	if len(text) > size && text[len(text)-1] == 'Z' {
		text = text[:len(text)-1]
	}
	var nanoseconds uint64
	if places := len(text) - size - 1; 0 < places && places <= 9 && text[size] == '.' {
		if nanoseconds, ok = digits(text[size+1:]); ok {
			nanoseconds *= uint64(math.Pow10(9 - places))
			text = text[:size]
		}
	}
	if len(text) != size {
		return time.Time{}, false
	}
	b := (*[size]byte)(text)
	ok = b[4] == '-' && b[7] == '-' && (b[10] == ' ' || b[10] == 'T') && b[13] == ':' && b[16] == ':'
	pair := func(i, highest int) int {
		tens, ones := int(b[i]-'0'), int(b[i+1]-'0')
		if ones > 9 || 10*tens+ones > highest {
			ok = false
		}
		return 10*tens + ones
	}
	year := 100*pair(0, 99) + pair(2, 99)
	month := time.Month(pair(5, 12))
	day := pair(8, 31)
	t := time.Date(year, month, day, pair(11, 23), pair(14, 59), pair(17, 59), int(nanoseconds), time.UTC)
	return t, ok && month > 0 && day > 0 && (day <= 28 || t.Day() == day)
}
