package cron

import (
	"errors"
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag/portable"
)

// field describes one field of an expression: its name and its range of values.
type field struct {
	name      string
	low, high int
	names     []string // names for the values low, low+1, ...
}

var (
	seconds  = field{name: "second", low: 0, high: 59}
	minutes  = field{name: "minute", low: 0, high: 59}
	hours    = field{name: "hour", low: 0, high: 23}
	days     = field{name: "day of month", low: 1, high: 31}
	months   = field{name: "month", low: 1, high: 12, names: strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec")}
	weekdays = field{name: "day of week", low: 0, high: 7, names: strings.Fields("sun mon tue wed thu fri sat")}
)

var macros = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
	"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
}

// Parse parses a cron expression. The five fields are minute, hour, day of month, month and day of
// week; with six fields, an additional first field gives the seconds. A field is a comma-separated
// list of items, each with an optional step (/n):
//
//   - * matches every value.
//   - n and a-b match a value and a range. Values are numbers or English names (jan, mon). Sunday
//     is both 0 and 7.
//   - a~b matches one value in the range, chosen by a hash of seed, so that schedules with
//     different seeds spread out.
//
// If both the day of month and the day of week are restricted, a date has to match only one of
// them. The macros @yearly, @monthly, @weekly, @daily and @hourly are accepted too.
//
// Parse rejects an expression that can never fire, and reports the errors of all fields together.
// The exception is a stepped day of week that starts at 7, which matches no day; pass the text
// through Whole first.
func Parse(text, seed string) (*Spec, error) {
	expr := strings.ToLower(strings.TrimSpace(text))
	if m, ok := macros[expr]; ok {
		expr = m
	}
	if err := checkUnsupported(expr); err != nil {
		return nil, portable.Errorf("cron %q: %w", text, err)
	}
	parts := strings.Fields(expr)
	s := &Spec{second: 1}
	sets := []*uint64{&s.minute, &s.hour, &s.day, &s.month, &s.weekday}
	fields := []field{minutes, hours, days, months, weekdays}
	switch len(parts) {
	case 5:
	case 6:
		sets = append([]*uint64{&s.second}, sets...)
		fields = append([]field{seconds}, fields...)
	default:
		return nil, portable.Errorf("cron %q has %d fields: give five (minute, hour, day of month, month, day of week), or six with the second first",
			text, len(parts))
	}
	var errs []error
	for i, f := range fields {
		set, err := f.parse(parts[i], seed)
		if err != nil {
			errs = append(errs, err)
		}
		*sets[i] = set
	}
	if len(errs) > 0 {
		return nil, portable.Errorf("cron %q: %w", text, errors.Join(errs...))
	}
	s.weekday = s.weekday&0x7f | s.weekday>>7&1
	date := parts[len(parts)-3:]
	s.realTime = isWildcard(parts[len(parts)-4])
	s.eitherDay = !isWildcard(date[0]) && !isWildcard(date[2])
	if !s.possible() {
		return nil, portable.Errorf("cron %q never ticks: none of its months has such a day", text)
	}
	return s, nil
}

// checkUnsupported rejects syntax that other cron implementations accept, and says what to use
// instead.
func checkUnsupported(expr string) error {
	switch {
	case strings.HasPrefix(expr, "tz=") || strings.HasPrefix(expr, "cron_tz="):
		return errors.New("the time zone is a field of its own: give it as the zone of the schedule")
	case strings.HasPrefix(expr, "@every"):
		return errors.New("an interval is a field of its own: give it as every")
	case strings.HasPrefix(expr, "@"):
		return errors.New("use @yearly, @monthly, @weekly, @daily or @hourly")
	}
	return nil
}

func isWildcard(part string) bool { return part == "?" || strings.HasPrefix(part, "*") }

// possible reports whether the expression matches any date: "February 30" does not.
func (s *Spec) possible() bool {
	if s.eitherDay {
		return true
	}
	for m := time.January; m <= time.December; m++ {
		const leap = 2024
		if s.month>>m&1 == 1 && nextBit(s.day, 1) <= daysIn(leap, m) {
			return true
		}
	}
	return false
}

func (f *field) parse(text, seed string) (set uint64, err error) {
	for item := range strings.SplitSeq(text, ",") {
		bits, err := f.item(item, seed)
		if err != nil {
			return 0, portable.Errorf("%s %q: %w", f.name, text, err)
		}
		set |= bits
	}
	return set, nil
}

// item parses one list item: *, n, a-b or a~b, with an optional step.
func (f *field) item(text, seed string) (set uint64, err error) {
	span, by, stepped := strings.Cut(text, "/")
	step := 1
	if stepped {
		if step, err = strconv.Atoi(by); err != nil || step < 1 || step > f.high {
			return 0, portable.Errorf("the step %q is not a number from 1 to %d", by, f.high)
		}
	}
	top := f.high
	if top == 7 {
		top = 6 // day of week: 7 is an alias for 0
	}
	low, high := f.low, top
	first, last, ranged := strings.Cut(span, "-")
	from, to, spread := strings.Cut(span, "~")
	switch {
	case span == "*" || span == "?":
	case spread:
		if low, high, err = f.span(from, to); err != nil {
			return 0, err
		}
		low += int(hash(seed, f.name, text) % uint64(high-low+1))
		high = top
		if !stepped {
			high = low
		}
	case ranged:
		if low, high, err = f.span(first, last); err != nil {
			return 0, err
		}
	default:
		if low, err = f.value(span); err != nil {
			return 0, err
		}
		if !stepped {
			high = low
		}
	}
	for n := low; n <= high; n += step {
		set |= 1 << n
	}
	return set, nil
}

// span parses the two ends of a range. An omitted end, as in ~30, defaults to the field's minimum
// or maximum.
func (f *field) span(from, to string) (low, high int, err error) {
	low, high = f.low, f.high
	if f.high == 7 {
		high = 6
	}
	if from != "" {
		if low, err = f.value(from); err != nil {
			return 0, 0, err
		}
	}
	if to != "" {
		if high, err = f.value(to); err != nil {
			return 0, 0, err
		}
	}
	if high < low {
		if to == "" {
			to = strconv.Itoa(high) // only "7~" as the day of week gets here
		}
		return 0, 0, fmt.Errorf("%s is after %s: write two ranges with a comma between", from, to)
	}
	return low, high, nil
}

func (f *field) value(text string) (int, error) {
	for i, name := range f.names {
		if text == name {
			return f.low + i, nil
		}
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < f.low || n > f.high || text[0] == '+' {
		return 0, portable.Errorf("%q is not from %d to %d%s", text, f.low, f.high, f.orNames())
	}
	return n, nil
}

func (f *field) orNames() string {
	if len(f.names) == 0 {
		return ""
	}
	return " or " + f.names[0] + " to " + f.names[len(f.names)-1]
}

func hash(parts ...string) uint64 {
	h := fnv.New64a()
	for _, p := range parts {
		h.Write([]byte(p))
		h.Write([]byte{0})
	}
	return h.Sum64()
}

// Whole rewrites an expression so that Parse matches every day that it is meant to.
//
// Parse has one known bug: a stepped day of week that starts at 7 (Sunday) matches no day. Examples
// are 7/2, and 5~7/2 when the hash picks 7. The bug cannot be fixed in Parse, because existing logs
// contain such expressions and must replay unchanged. Whole rewrites the first example to 0/2
// (every second day from Sunday) and the second to 7. It returns any other text unchanged, even if
// it is invalid.
func Whole(text, seed string) string {
	parts := strings.Fields(text)
	if len(parts) != 5 && len(parts) != 6 {
		return text
	}
	last := parts[len(parts)-1]
	items, lost := strings.Split(last, ","), false
	for i, item := range items {
		set, err := weekdays.item(strings.ToLower(item), seed)
		if err != nil {
			return text
		}
		if set == 0 {
			items[i], lost = "7", true
			if step, plain := strings.CutPrefix(item, "7/"); plain {
				items[i] = "0/" + step
			}
		}
	}
	if !lost {
		return text
	}
	return strings.TrimSuffix(strings.TrimSpace(text), last) + strings.Join(items, ",")
}
