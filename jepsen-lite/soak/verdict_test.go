//go:build full

package main

import (
	"strings"
	"testing"
	"time"
)

// hour returns an hour of constant samples, with change applied in the given range of minutes.
func hour(from, to float64, change func(*sample)) (all []sample) {
	for seconds := 10.0; seconds <= 3660; seconds += 10 {
		s := sample{Seconds: seconds, Rate: 1000, P99: 20, Nodes: []nodeSample{{ID: "n3", Disk: 300, Memory: 200, Goroutines: 50}}}
		if seconds > from*60 && seconds <= to*60 {
			change(&s)
		}
		all = append(all, s)
	}
	return all
}

func TestJudge_ComparesTheLastSixthWithTheSecond(t *testing.T) {
	for _, c := range []struct {
		name    string
		samples []sample
		want    string // in the error; empty if the run passes
	}{
		{"19% more disk", hour(50, 60, func(s *sample) { s.Nodes[0].Disk = 357 }), ""},
		{"21% more disk", hour(50, 60, func(s *sample) { s.Nodes[0].Disk = 363 }), "data directory, MiB grew"},
		{"more memory", hour(50, 60, func(s *sample) { s.Nodes[0].Memory = 250 }), "resident memory, MiB grew"},
		{"a leak that restarts hide in the mean", hour(50, 60, func(s *sample) {
			s.Nodes[0].Memory = 250
			s.Nodes = append(s.Nodes, nodeSample{ID: "n1", Disk: 300, Memory: 150, Goroutines: 50})
		}), "memory of n3, MiB grew"},
		{"more goroutines", hour(50, 60, func(s *sample) { s.Nodes[0].Goroutines = 61 }), "goroutines grew"},
		{"more latency", hour(50, 60, func(s *sample) { s.P99 = 25 }), "p99 latency, ms grew"},
		{"less latency", hour(50, 60, func(s *sample) { s.P99 = 5 }), ""},
		{"a failover", hour(52, 52.5, func(s *sample) { s.P99 = 2000 }), ""},
		{"warm-up", hour(0, 10, func(s *sample) { s.Nodes[0].Disk = 1 }), ""},
		{"a low second sixth", hour(10, 20, func(s *sample) { s.Nodes[0].Disk = 200 }), "data directory, MiB grew"},
		{"no load after the end", hour(60, 61, func(s *sample) { s.Rate = 0 }), ""},
		{"too little load", hour(50, 60, func(s *sample) { s.Rate = 900 }), "900 jobs per second"},
		{"no node responds", hour(50, 60, func(s *sample) { s.Nodes = nil }), "goroutines was not measured"},
		{"no task starts", hour(50, 60, func(s *sample) { s.P99 = 0 }), "p99 latency, ms was not measured"},
		{"cut short", hour(0, 0, nil)[:330], "60 and 30 samples"},
	} {
		_, err := judge(c.samples, time.Hour, 1000)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestNonzero_NamesWhatIsLeft(t *testing.T) {
	if err := nonzero(map[string]uint64{"jobs": 0}); err != nil {
		t.Error(err)
	}
	if err := nonzero(map[string]uint64{"jobs": 0, "leases": 2}); err == nil || err.Error() != "leases is 2" {
		t.Errorf("got %v", err)
	}
}
