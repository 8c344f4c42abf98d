package chart

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestNew(t *testing.T) {
	s := New(&apiv1.GetHistoryResponse{StartMs: 60_000, StepMs: 30_000,
		Marks: []*apiv1.HistoryMark{{AtMs: 105_000, Kind: "LEADER", Name: "n2"}}, Points: []*apiv1.HistoryPoint{
			{Succeeded: 1500, RunP50Ms: 0, RunP99Ms: 90_000}, {}, {Succeeded: 3000, RunP50Ms: 30_000, RunP99Ms: 60_000}, {Failed: 1},
		}})
	want := map[int]Chart{
		0: {Title: "Throughput", Unit: "attempts per 30 s", Bars: true, Top: "4k", Middle: "2k", Peak: "3k",
			PeakMS: 120_000, Tips: "succeeded 1.5k||succeeded 3k|",
			Series: []Series{{"succeeded", "good", "M0 100V62.5h.85V100zM2 100V25.0h.85V100z"}}},
		3: {Title: "Wait time", Top: "2 ms", Middle: "1 ms", Tips: "|||", Series: []Series{{"p99", "high", ""}, {"median", "mid", ""}}},
		4: {Title: "Run time", Top: "2 min", Middle: "1 min", Peak: "1.5 min", PeakMS: 60_000,
			Tips:   "p99 1.5 min, median 0 ms||p99 1 min, median 30 s|p99 0 ms, median 0 ms",
			Series: []Series{{"p99", "high", "M0.3 25.0h.2M2.3 50.0h.2L3.5 100.0"}, {"median", "mid", "M0.3 100.0h.2M2.3 75.0h.2L3.5 100.0"}}},
	}
	for i, c := range want {
		if diff := cmp.Diff(c, s.Charts[i]); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
	if want := (Mark{1.5, 105_000, "leader", "new leader n2"}); s.Marks[0] != want || s.Start != "00:01" || s.Middle != "00:02" {
		t.Errorf("%+v, from %s by %s", s.Marks, s.Start, s.Middle)
	}
}
