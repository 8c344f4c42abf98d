package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
)

const (
	samplesFile    = "samples.jsonl"
	sampleInterval = 10 * time.Second
	mebibyte       = 1 << 20
)

// sample describes one interval. A node that was down or catching up is left out.
type sample struct {
	Seconds float64      `json:"seconds"`
	Rate    float64      `json:"jobs_per_second"` // acknowledged
	P99     float64      `json:"p99_ms"`          // 0: no task started
	Kills   int          `json:"kills"`           // so far
	Nodes   []nodeSample `json:"nodes"`
}

type nodeSample struct {
	ID         string  `json:"id"`
	Disk       float64 `json:"disk_mib"` // the data directory, measured from outside
	State      float64 `json:"state_mib"`
	Kept       float64 `json:"kept_mib"`
	Memory     float64 `json:"rss_mib"`
	Goroutines float64 `json:"goroutines"`
}

// record appends a sample at each interval until ctx is done, or a node has crashed.
func record(ctx context.Context, out io.Writer, nodes *cluster, l *load) error {
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	began := time.Now()
	previous, acknowledged := began, int64(0)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		now, total := time.Now(), l.acknowledged.Load()
		s := sample{Seconds: now.Sub(began).Round(time.Second).Seconds(), P99: l.latencies.takeP99()}
		s.Rate = float64(total-acknowledged) / now.Sub(previous).Seconds()
		previous, acknowledged = now, total
		for i := range nodeCount {
			if m, err := nodes.scrape(ctx, i); err == nil {
				s.Nodes = append(s.Nodes, nodeSample{
					ID: nodeID(i), Disk: float64(child.DirSize(nodes.dataDir(i))) / mebibyte,
					State: m["fanfold_node_state_bytes"] / mebibyte, Kept: m["fanfold_node_kept_bytes"] / mebibyte,
					Memory: m["process_resident_memory_bytes"] / mebibyte, Goroutines: m["go_goroutines"],
				})
			}
		}
		var crashed error
		s.Kills, crashed = nodes.health()
		if err := errors.Join(crashed, json.NewEncoder(out).Encode(s)); err != nil {
			return err
		}
	}
}

func readSamples(path string) (all []sample, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for d := json.NewDecoder(f); d.More(); {
		var s sample
		if err := d.Decode(&s); err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// latencies collects the time from when a job was due to be submitted until its task started, so a
// generator that is held up does not hide the delay.
type latencies struct {
	mu  sync.Mutex
	all []time.Duration
}

func (l *latencies) add(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, d)
}

// takeP99 returns milliseconds, and starts the next interval.
func (l *latencies) takeP99() float64 {
	l.mu.Lock()
	all := l.all
	l.all = nil
	l.mu.Unlock()
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)*99/100].Seconds() * 1000
}
