package noisyneighbor

import (
	"slices"
	"strconv"
	"testing"
	"time"
)

const ms = time.Millisecond

func TestVolumes_WhoIsLoud(t *testing.T) {
	for name, c := range map[string]struct {
		perSecond []int
		loud      []int
	}{
		"alone":                      {[]int{50_000}, nil},
		"beside a calm one":          {[]int{50_000, 100}, []int{0}},
		"two of a size":              {[]int{50_000, 20_000}, nil},
		"two beside a calm one":      {[]int{50_000, 20_000, 100}, []int{0, 1}},
		"a busy one is spared":       {[]int{100, 5_000, 50_000}, []int{2}},
		"more than another, but few": {[]int{300, 10}, nil},
	} {
		var v Volumes
		now := time.Duration(0)
		for ; now < 5*time.Second; now += 100 * ms {
			v.Heard("", 1, now)
			for i, n := range c.perSecond {
				v.Heard(strconv.Itoa(i), n/10, now)
			}
		}
		var loud []int
		for i := range c.perSecond {
			if v.Noisy(strconv.Itoa(i), now) {
				loud = append(loud, i)
			}
		}
		if !slices.Equal(loud, c.loud) || v.Noisy("", now) {
			t.Errorf("%s: %v are loud, want %v", name, loud, c.loud)
		}
	}
}

func TestVolumes_WhoWasTheCalmestGivesWayFromItsFirstBulk(t *testing.T) {
	var v Volumes
	v.Heard("calm", 100, 0)
	v.Heard("loud", 1, 0)
	if v.Heard("loud", 1000, 0); !v.Noisy("loud", 0) {
		t.Error("it is not loud")
	}
}

func TestVolumes_ForgetsWhoHasLeft(t *testing.T) {
	var v Volumes
	for i := range 2 * namespacesMax {
		v.Heard(strconv.Itoa(i), 1, 0)
	}
	if len(v.of) != namespacesMax {
		t.Errorf("it has %d", len(v.of))
	}
	if v.Heard("loud", 10_000, 2*presentFor); len(v.of) != 1 || v.Noisy("loud", 2*presentFor) {
		t.Errorf("it has %d, or gives way to nobody", len(v.of))
	}
}

// history is a sequence of entries on a log where a small entry takes a millisecond.
type history struct {
	Turns
	now time.Duration
}

func newHistory() *history {
	h := &history{Turns: NewTurns()}
	h.Quiet(h.entry(ms))
	return h
}

func (h *history) entry(took time.Duration) Entry {
	h.now += took
	return Entry{Left: h.now - took, Back: h.now, Units: 1, Alone: true}
}

// rest returns the pause after a piece, once every tenth quiet entry has had the given delay and
// latency for a while.
func (h *history) rest(after, took time.Duration) time.Duration {
	for i := range 3000 {
		if h.now += after; i%10 == 0 {
			h.Quiet(h.entry(took))
		} else {
			h.Quiet(h.entry(ms))
		}
		h.Piece(h.entry(2*ms), true, false)
	}
	return h.Next(false) - h.now
}

func TestTurns_RestsOnlyWhilePiecesMakeOthersLate(t *testing.T) {
	h := newHistory()
	if rest := h.rest(0, 10*ms); rest < 20*ms || rest > activeFor/4 {
		t.Errorf("late right after pieces: %v", rest)
	}
	if rest := h.rest(0, ms); rest != 0 {
		t.Errorf("on time again: %v", rest)
	}
	if rest := h.rest(20*ms, 10*ms); rest != 0 {
		t.Errorf("late long after pieces: %v", rest)
	}
}

func TestTurns_APieceTakesAsLongAsTwoSmallEntries(t *testing.T) {
	h := newHistory()
	for _, fit := range []int{1000, 100} {
		for range 200 {
			h.Piece(h.entry(ms+ms*time.Duration(h.Units())/time.Duration(fit)), true, false)
		}
		if n := h.Units(); n < fit*85/100 || n > fit*110/100 {
			t.Errorf("%d units where %d fit", n, fit)
		}
	}
}

func TestTurns_WhatIsOverdueGoesAtFullSpeed(t *testing.T) {
	h := newHistory()
	h.rest(0, 10*ms)
	for range 150 {
		h.Piece(h.entry(3*ms), true, true)
	}
	if h.Units() != maxPieceUnits || h.Next(true) != h.now {
		t.Errorf("%d units after %v", h.Units(), h.Next(true)-h.now)
	}
}

func TestTurns_BalancedPipelinesOnlyPiecesThatMostlyWait(t *testing.T) {
	h := &history{Turns: NewBalancedTurns()}
	h.Quiet(h.entry(10 * ms))
	for took, want := range map[time.Duration]bool{12 * ms: true, 35 * ms: false} {
		if h.Piece(h.entry(took), true, false); h.Pipelined() != want || h.Next(true) != h.now {
			t.Errorf("after a piece of %v: pipelined %t, a pause of %v", took, h.Pipelined(), h.Next(true)-h.now)
		}
	}
}
