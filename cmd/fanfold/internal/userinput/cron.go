package userinput

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// cronUnits describes the first three fields of a five-field expression, whose range a step may not
// divide evenly.
var cronUnits = []struct {
	name, of, each string
	size           int
	unit           string // the suffix for --every
}{
	{"minutes", "hour", ":%02d", 60, "m"}, {"hours", "day", "%02d:00", 24, "h"}, {"days", "month", "%d", 31, "d"},
}

// cronFields returns the fields of an expression, without the leading seconds field if there are
// six.
func cronFields(expr string) (five []string, seconds bool) {
	five = strings.Fields(expr)
	if len(five) == 6 {
		return five[1:], true
	}
	return five, false
}

// CronNote explains a valid expression whose step does not give a constant interval. It returns ""
// for any other.
func CronNote(expr string) string {
	five, _ := cronFields(expr)
	if len(five) != 5 {
		return ""
	}
	for i, u := range cronUnits {
		step, err := strconv.Atoi(strings.TrimPrefix(five[i], "*/"))
		if err != nil || !strings.HasPrefix(five[i], "*/") || step < 1 || step >= u.size || u.size%step == 0 {
			continue
		}
		first := 0
		if u.unit == "d" {
			first = 1
		}
		var at []string
		for n := first; n < u.size+first && len(at) < 4; n += step {
			at = append(at, fmt.Sprintf(u.each, n))
		}
		if (u.size-1)/step >= len(at) {
			at = append(at, "...")
		}
		return fmt.Sprintf("*/%d of the %s restarts each %s (%s); use --every %d%s for a constant interval", step,
			u.name, u.of, strings.Join(at, ", "), step, u.unit)
	}
	return ""
}

// CronHint suggests a replacement for a rejected expression that other schedulers accept, or that
// is a common mistake. It returns "" for any other.
func CronHint(expr string) string {
	lower := strings.ToLower(strings.TrimSpace(expr))
	five, seconds := cronFields(lower)
	if every, ok := strings.CutPrefix(lower, "@every "); ok {
		return "use --every " + strings.TrimSpace(every)
	}
	if strings.HasPrefix(lower, "@") || strings.Contains(lower, "tz=") {
		return ""
	}
	if len(five) == 7 {
		return "omit the seventh field (the year): --cron '" + strings.Join(strings.Fields(expr)[:6], " ") +
			"'; limit the years with --start and --end"
	}
	if len(five) != 5 {
		return ""
	}
	for i, u := range cronUnits[:2] {
		step, err := strconv.Atoi(strings.TrimPrefix(five[i], "*/"))
		if err != nil || !strings.HasPrefix(five[i], "*/") || step < u.size {
			continue
		}
		if i == 0 && step%60 == 0 && step/60 < 24 && five[1] == "*" {
			hours := "*/" + strconv.Itoa(step/60)
			if step == 60 {
				hours = "*"
			}
			return fmt.Sprintf("for every %d hours, use --cron '%s'", step/60,
				strings.Join(append([]string{"0", hours}, five[2:]...), " "))
		}
		return fmt.Sprintf("a cron step restarts each %s; for a constant interval, use --every %d%s", u.of, step, u.unit)
	}
	day, weekday := five[2], five[4]
	month := func(name string) bool {
		return slices.Contains([]string{"jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep",
			"oct", "nov", "dec"}, name)
	}
	switch {
	case strings.HasPrefix(day, "l"):
		return fmt.Sprintf("for the last day of the month, use --cron '%s %s 28-31 %s *' and have the task check "+
			"that tomorrow is the 1st; for the end of that day, use --cron '0 0 1 * *'",
			five[0], five[1], five[3])
	case strings.ContainsAny(weekday, "#l") && !month(weekday), strings.HasSuffix(day, "w"):
		return fmt.Sprintf("run on all such days with --cron '%s %s * %s %s', and have the task check the date",
			five[0], five[1], five[3], strings.TrimRight(strings.Split(weekday, "#")[0], "l"))
	case seconds:
		return "with six fields, the first is the second; there is no year field: --cron '" +
			strings.Join(strings.Fields(expr)[:5], " ") + "'"
	}
	return ""
}
