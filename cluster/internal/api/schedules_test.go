package api

import (
	"testing"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Every accepted schedule has a next run. The state machine would read 7/2 as no day at all.
func TestSetSchedule_EveryStepOfTheWeekTicks(t *testing.T) {
	w := newServerWorld(t)
	for text, want := range map[string]string{"0 9 * * 7/2": "0 9 * * 0/2", "0 0 31 4,6 7/1": "0 0 31 4,6 0/1",
		"0 9 * * 5~7/2": "", "0 9 * * SUN/2": "0 9 * * SUN/2"} {
		for _, name := range []string{"a", "b", "c", "d", "e"} { // ~ chooses by the name
			set := &apiv1.Schedule{Name: name, Cron: text, Graph: testGraph(t, "a")}
			if _, err := w.client.SetSchedule(t.Context(), &apiv1.SetScheduleRequest{Schedule: set}); err != nil {
				t.Fatal(err)
			}
			res, err := w.client.GetSchedule(t.Context(), &apiv1.GetScheduleRequest{Name: name})
			if err != nil {
				t.Fatal(err)
			}
			s := res.GetSchedule()
			if got := s.GetSchedule().GetCron(); (want != "" && got != want) || s.GetNextTickMs() == 0 || s.GetNote() != "" {
				t.Errorf("%s is stored as %q with next tick %d and note %q", text, got, s.GetNextTickMs(), s.GetNote())
			}
		}
	}
}

// At the end of time, an interval's distance from its start overflows a time.Duration.
func TestPreviewSchedule_GoesToTheEndOfTime(t *testing.T) {
	w := newServerWorld(t)
	const tenYears = 3650 * 24 * time.Hour
	set := &apiv1.Schedule{Name: "rare", EveryMs: tenYears.Milliseconds(), JitterMs: (7 * 24 * time.Hour).Milliseconds(), Graph: testGraph(t, "a")}
	if _, err := w.client.SetSchedule(t.Context(), &apiv1.SetScheduleRequest{Schedule: set}); err != nil {
		t.Fatal(err)
	}
	for _, year := range []int{2400, 9980, 9998} {
		from := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
		named := &apiv1.PreviewScheduleRequest{What: &apiv1.PreviewScheduleRequest_Name{Name: "rare"}, FromMs: from, Count: 3}
		res, err := w.client.PreviewSchedule(t.Context(), named)
		if err != nil {
			t.Fatalf("from %d: %v", year, err)
		}
		ticks, last := res.GetTicks(), from-1
		if want := min(3, (9999-year)/10); len(ticks) < want || len(ticks) > want+1 {
			t.Errorf("from %d there are %d ticks: %v", year, len(ticks), ticks)
		}
		for _, k := range ticks {
			if k.GetTickMs() <= last || k.GetTickMs() > last+tenYears.Milliseconds()+1 || k.GetDueMs() < k.GetTickMs() {
				t.Errorf("from %d: %v after %d", year, k, last)
			}
			last = k.GetTickMs()
		}
		loose := &apiv1.PreviewScheduleRequest{What: &apiv1.PreviewScheduleRequest_Schedule{Schedule: set}, FromMs: from, Count: 1000}
		if _, err := w.client.PreviewSchedule(t.Context(), loose); err != nil {
			t.Errorf("not set, from %d: %v", year, err)
		}
	}
}
