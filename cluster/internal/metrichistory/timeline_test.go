package metrichistory

import (
	"bytes"
	"testing"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// Whatever the time, the tiers of a timeline neither overlap nor leave a gap.
func TestTimelines_CountEachAttemptOnce(t *testing.T) {
	const start = 1_800_000_000_000
	s, route := New(), fsm.Route{Namespace: "a", Queue: "q", Task: "t"}
	for n := int64(1); n <= 1000; n++ {
		now := start + n*fsm.SampleMS
		s.add(Moment{WallMS: now}, &fsm.Reading{Samples: []*fsm.Sample{{Route: route, WallMS: now, Failed: 1}}}, nil)
		var failed, end int64
		for _, in := range s.Timelines("a", now+n%5*1000)[0].Intervals {
			if in.StartMS < end {
				t.Fatalf("after %d samples, an interval starts before the end of the previous one", n)
			}
			failed, end = failed+int64(in.Failed), in.EndMS
		}
		if failed != n {
			t.Fatalf("the timeline has %d of %d attempts", failed, n)
		}
	}
}

func TestLost_AreKeptForADay(t *testing.T) {
	const start = 1_800_000_000_000
	s, lost := New(), []fsm.LostWorker{{Session: 1, Namespace: "quiet", WallMS: start}, {Session: 1, Namespace: "quiet", WallMS: start}}
	for n := range uint64(2 * maxLostInAll) {
		lost = append(lost, fsm.LostWorker{Session: 2 + n, Namespace: "spot", WallMS: start})
	}
	s.add(Moment{WallMS: start}, &fsm.Reading{Lost: lost}, nil)
	file, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if s, err = Decode(bytes.NewReader(file), ""); err != nil {
		t.Fatal(err)
	}
	s.add(Moment{WallMS: start + (24 * time.Hour).Milliseconds()}, &fsm.Reading{}, nil)
	if quiet, spot := s.Lost("quiet"), s.Lost("spot"); len(quiet) != 1 || len(spot) != MaxLost || spot[0].Session != 1+2*maxLostInAll {
		t.Errorf("after a restart and a day: %d and %d workers", len(quiet), len(spot))
	}
	s.add(Moment{WallMS: start + (24*time.Hour + time.Second).Milliseconds()}, &fsm.Reading{}, nil)
	if got := s.Lost("quiet"); len(got) > 0 {
		t.Errorf("after more than a day: %v", got)
	}
}
