package cron

import (
	"encoding/binary"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// accepted reports whether Parse accepts an expression. If so, it checks that there is a next tick,
// that Next and Prev agree, and that a second-by-second search finds no earlier tick.
func accepted(t *testing.T, text, seed string, at time.Time) bool {
	t.Helper()
	s, err := Parse(Whole(text, seed), seed)
	if err != nil {
		return false
	}
	next := s.Next(at)
	if next.IsZero() {
		t.Fatalf("%q is accepted, and never ticks after %v", text, at)
	}
	if prev := s.Prev(next.Add(1)); !prev.Equal(next) {
		t.Fatalf("%q: %v is next, and before the moment after it comes %v", text, next, prev)
	}
	const walk = 5 * 3600 // seconds
	for i := range int64(walk) {
		if w := time.Unix(at.Unix()+1+i, 0).UTC(); s.shows(w) != w.Equal(next) {
			t.Fatalf("%q: after %v comes %v, and a walk finds %v", text, at, next, w)
		} else if w.Equal(next) {
			break
		}
	}
	if prev := s.Prev(at); !prev.IsZero() && !s.Next(prev.Add(-1)).Equal(prev) {
		t.Fatalf("%q: %v is before %v, and after the moment before it comes %v", text, prev, at, s.Next(prev.Add(-1)))
	}
	return true
}

// shows reports whether the expression matches t. It uses only package time and the bit sets.
func (s *Spec) shows(t time.Time) bool {
	onDay, onWeekday := s.day>>t.Day()&1 == 1, s.weekday>>t.Weekday()&1 == 1
	date := onDay && onWeekday
	if s.eitherDay {
		date = onDay || onWeekday
	}
	return date && s.month>>t.Month()&1 == 1 && s.hour>>t.Hour()&1 == 1 && s.minute>>t.Minute()&1 == 1 && s.second>>t.Second()&1 == 1
}

// This test generates random expressions from the grammar, most of them valid.
func TestParse_AcceptedExpressionsHaveANextRun(t *testing.T) {
	r := testrun.Rand(t)
	taken := 0
	for range 600 {
		var parts []string
		for _, f := range []field{seconds, minutes, hours, days, months, weekdays}[r.IntN(2):] {
			parts = append(parts, randomField(r, f))
		}
		if accepted(t, strings.Join(parts, " "), strconv.Itoa(r.IntN(100)), time.Unix(r.Int64N(8e9), 0).UTC()) {
			taken++
		}
	}
	if taken < 200 {
		t.Errorf("of 600 expressions %d were accepted", taken)
	}
	t.Logf("%d accepted", taken)
}

func randomField(r *rand.Rand, f field) string {
	var items []string
	for more := true; more; more = r.IntN(4) == 0 {
		a, b := f.low+r.IntN(f.high-f.low+1), f.low+r.IntN(f.high-f.low+1)
		item := []string{"*", "*", "?", strconv.Itoa(a), strconv.Itoa(f.high), strconv.Itoa(min(a, b)) + "-" + strconv.Itoa(max(a, b)),
			strconv.Itoa(min(a, b)) + "~" + strconv.Itoa(max(a, b)), "~"}[r.IntN(8)]
		if r.IntN(3) == 0 {
			item += "/" + strconv.Itoa(1+r.IntN(f.high))
		}
		items = append(items, item)
	}
	return strings.Join(items, ",")
}

// FuzzParse runs the checks of accepted on arbitrary text.
func FuzzParse(f *testing.F) {
	var seeds [][]byte // five bytes that give the time and the seed for ~, then the text
	for _, text := range []string{"0 9 * * 7/2", "0 0 31 4,6 7/1", "0 9 * * 5~7/2", "*/20 59 * * jan-mar sun", "@weekly", "0 0 29 2 */7", "0 0 */31 2 *"} {
		seeds = append(seeds, []byte("\x00\x6b\x49\xd2\x00"+text))
	}
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, b []byte) {
		if len(b) < 5 {
			return
		}
		at := int64(b[0])<<32 | int64(binary.BigEndian.Uint32(b[1:]))
		accepted(t, string(b[5:]), string(b[:5]), time.Unix(at%200_000_000_000, 0).UTC())
	})
}
