package main

import (
	"fmt"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
)

// figure plots the period under load.
func figure(c config, samples []sample) plot.Figure {
	samples = between(samples, 0, c.duration)
	series := func(name string, m measure) plot.Series {
		s := plot.Series{Name: name}
		for _, one := range samples {
			if v := m.over([]sample{one}); v > 0 {
				s.Points = append(s.Points, plot.Point{X: one.Seconds / 60, Y: v})
			}
		}
		return s
	}
	panel := func(all, one measure) plot.Panel {
		return plot.Panel{Label: all.name, Series: []plot.Series{series("all nodes", all), series("never restarted", one)}}
	}
	state := measure{values: ofNodes(func(n nodeSample) float64 { return n.State }), summary: mean}
	kept := measure{values: ofNodes(func(n nodeSample) float64 { return n.Kept }), summary: mean}
	kills := 0
	if len(samples) > 0 {
		kills = samples[len(samples)-1].Kills
	}
	return plot.Figure{
		Title: "Soak test",
		Below: []string{fmt.Sprintf("Three nodes, %d jobs per second, %v of retention, the leader killed %d times. Means of the nodes, every %v.",
			c.rate, retention, kills, sampleInterval)},
		X: plot.Axis{Label: "minutes"},
		Panels: []plot.Panel{
			{Label: "disk, MiB", Series: []plot.Series{series("data directory", disk), series("state", state), series("stored jobs", kept)}},
			panel(memory, survivorMemory), panel(goroutines, survivorGoroutines),
			{Label: latency.name, Series: []plot.Series{series(latency.name, latency)}},
		},
		Notes: []string{c.note},
	}
}
