package featuretest

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

func cronOf(t testing.TB, name, text string) *fsmpb.Command {
	return fsmtest.Every(t, name, 0, func(c *fsmpb.SetSchedule) { c.Cron = text })
}

// A stored expression that has lost its Sunday keeps the runs that older releases compute, possibly
// none. The node keeps running, also after a restart, and warns about those schedules.
func TestSchedule_WhatTheLogHasWithoutItsSundayStaysSoAndIsSaid(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Now = time.Date(2026, 11, 24, 0, 0, 0, 0, time.UTC).UnixMilli() // a Tuesday
	var log bytes.Buffer
	h.M.Opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	next := map[string]string{
		"0 9 * * 7/2":    "", // matches no day, and hung older releases
		"0 0 31 4,6 7/1": "",
		"0 0 1 * 7/2":    "2026-12-01", // fires only on the first of the month
		"0 0 * * 1,7/2":  "2026-11-30",
		"0 0 * * 7":      "2026-11-29",
	}
	check := func() {
		t.Helper()
		for text, want := range next {
			s, got := h.Schedule(text), ""
			if s.NextTickMS != 0 {
				got = time.UnixMilli(s.NextTickMS).UTC().Format(time.DateOnly)
			}
			if got != want {
				t.Errorf("%s: the next tick is %q, want %q", text, got, want)
			}
			if wrong := strings.Contains(s.Note, "set the schedule again"); wrong != strings.Contains(text, "/") {
				t.Errorf("%s: note %q", text, s.Note)
			}
		}
		if n := strings.Count(log.String(), "does not tick as it was meant"); n != 4 {
			t.Errorf("%d schedules are named in the log, want 4:\n%s", n, &log)
		}
		log.Reset()
	}
	for text := range next {
		h.Apply(cronOf(t, text, text))
	}
	check()
	h.Reopen()
	h.M.Opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	pages := 0
	for at, more := []byte(nil), true; more; pages++ {
		var err error
		if at, err = h.M.WarnOfSchedules(at, 2); err != nil {
			t.Fatal(err)
		}
		more = at != nil
	}
	if pages != 3 {
		t.Errorf("%d pages of five schedules, two each", pages)
	}
	check()
	h.Apply(fsmtest.PauseOf("0 9 * * 7/2", false))
	if note := h.Schedule("0 9 * * 7/2").Note; !strings.HasPrefix(note, "test; cron ") {
		t.Errorf("paused, its note is %q", note)
	}
	// set again with a correct expression
	h.Apply(cronOf(t, "0 9 * * 7/2", "0 9 * * 7"), fsmtest.PauseOf("0 9 * * 7/2", true))
	if s := h.Schedule("0 9 * * 7/2"); s.Note != "" || time.UnixMilli(s.NextTickMS).UTC().Weekday() != time.Sunday {
		t.Errorf("set again it has %+v", s)
	}
	h.Replay(1)
}
