package cron

import (
	"fmt"
	"math/bits"
	"strings"
	"testing"
	"time"
)

// The search ends even for an expression that never fires and that Parse did not reject. Without
// the horizon it would run until int64 overflows.
func TestNext_TerminatesIfNoTimeMatches(t *testing.T) {
	lost, err := Parse("0 9 * * 7/2", "") // old logs may contain this
	if err != nil {
		t.Fatal(err)
	}
	either, err := Parse("0 0 31 4,6 7/1", "")
	if err != nil {
		t.Fatal(err)
	}
	at := time.Date(2026, 11, 24, 0, 0, 0, 0, time.UTC)
	for _, zone := range []string{"UTC", "Asia/Tokyo", "Europe/Berlin"} {
		for name, s := range map[string]*Spec{"an empty day of week": lost, "either day, and none": either,
			"the zero value": {}, "30 February": {minute: 1, hour: 1, second: 1, day: 1 << 30, month: 1 << 2, weekday: 0x7f}} {
			if next, prev := s.Next(at.In(load(t, zone))), s.Prev(at.In(load(t, zone))); !next.IsZero() || !prev.IsZero() {
				t.Errorf("%s in %s: next %v, prev %v", name, zone, next, prev)
			}
		}
	}
}

// Whole rewrites a step from 7 to a step from 0, and leaves all other text unchanged.
func TestWhole_AStepFromSundayOnIsTheSameFrom7AsFrom0(t *testing.T) {
	for _, test := range []struct{ expr, want string }{
		{"0 9 * * 7/2", "0 9 * * 0/2"},
		{"0 9 * * 7/7", "0 9 * * 0/7"},
		{" 0  9 * jan\t1,7/2 ", "0  9 * jan\t1,0/2"},
		{"30 0 9 * * MON-Wed/2,7/1,6", "30 0 9 * * MON-Wed/2,0/1,6"},
		{"0 9 * * 7", "0 9 * * 7"}, {"0 9 * * 5-7/2", "0 9 * * 5-7/2"}, {"0 9 * * 7-7/2", "0 9 * * 7-7/2"},
		{"0 9 * * sun/2", "0 9 * * sun/2"}, {"0 9 * * 0/2", "0 9 * * 0/2"}, {"7/2 7/2 7/2 7/2 *", "7/2 7/2 7/2 7/2 *"},
		{"0 9 * * 7/0", "0 9 * * 7/0"}, {"0 9 * * 7/2,8", "0 9 * * 7/2,8"}, {"7/2", "7/2"}, {"", ""}, {" @weekly ", " @weekly "},
	} {
		if got := Whole(test.expr, ""); got != test.want {
			t.Errorf("%q is %q, want %q", test.expr, got, test.want)
		}
	}
}

// This test covers every number, range and step of every field, and ~ with several seeds.
func TestWhole_LeavesNoItemOfAnyFieldEmpty(t *testing.T) {
	items, lost := 0, 0
	for i, f := range []field{seconds, minutes, hours, days, months, weekdays} {
		spans := []string{"*", "?", "~"}
		for low := f.low; low <= f.high; low++ {
			spans = append(spans, fmt.Sprint(low), fmt.Sprint(low, "~"), fmt.Sprint("~", low))
			for _, high := range []int{low, low + 1, f.high - 1, f.high} {
				if high >= low && high <= f.high {
					spans = append(spans, fmt.Sprint(low, "-", high), fmt.Sprint(low, "~", high))
				}
			}
		}
		for _, span := range spans {
			span = strings.ReplaceAll(span, " ", "")
			for _, step := range []int{0, 1, 2, 7, f.high} {
				item := span
				if step > 0 {
					item = fmt.Sprintf("%s/%d", span, min(step, f.high))
				}
				for seed := range 6 {
					parts := strings.Fields("0 0 0 1 1 *")
					parts[i] = item
					expr, seed := strings.Join(parts, " "), fmt.Sprint(seed)
					if whole := Whole(expr, seed); whole != expr {
						lost, expr = lost+1, whole
					}
					items++
					s, err := Parse(expr, seed)
					if err != nil && strings.Contains(err.Error(), "7 is after 6") {
						continue // 7~ is rejected
					}
					if err != nil {
						t.Fatalf("%s: %v", expr, err)
					}
					for _, set := range []uint64{s.second, s.minute, s.hour, s.day, s.month, s.weekday} {
						if set == 0 || bits.Len64(set) > 60 {
							t.Fatalf("%s with seed %s has an empty field: %+v", expr, seed, s)
						}
					}
				}
			}
		}
	}
	if items < 10_000 || lost == 0 {
		t.Errorf("%d items, %d of them with a lost Sunday", items, lost)
	}
}

// Every works at distances from its anchor that overflow a time.Duration.
func TestEvery_GoesOnFarFromItsAnchor(t *testing.T) {
	const tenYears = 3650 * 24 * time.Hour
	anchor := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, step := range []time.Duration{time.Second, 7 * time.Hour, tenYears} {
		for _, year := range []int{1, 1600, 2025, 2027, 2400, 9998} {
			e, at := Every{Anchor: anchor, Interval: step}, time.Date(year, 3, 4, 5, 6, 7, 8, time.UTC)
			next, prev := e.Next(at), e.Prev(at)
			// Compare in seconds, which do not overflow.
			by := int64(step / time.Second)
			if (next.Unix()-anchor.Unix())%by != 0 || next.Nanosecond() != 0 || !next.After(at) || next.Unix()-prev.Unix() != by || !prev.Before(at) {
				t.Errorf("every %v from %v: around %v are %v and %v", step, anchor, at, prev, next)
			}
			if !e.Next(prev).Equal(next) || !e.Prev(next).Equal(prev) {
				t.Errorf("every %v: after %v comes %v, and before %v is %v", step, prev, e.Next(prev), next, e.Prev(next))
			}
		}
	}
}
