// Package chart lays out the metrics history as SVG paths and labels, for templates to render.
package chart

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Height is that of a chart's view box. Its width is one unit for each point.
const Height = 100

// Chart is one or two series over time.
type Chart struct {
	Title, Unit string
	Bars        bool // or else lines
	Series      []Series
	Top, Middle string // labels of the y axis
	Tips        string // the values of each point as text, separated by "|"
	Errors      bool   // the chart links only to jobs that had a failed attempt
	// Peak is the highest value, and PeakMS the start of its point. Peak is "" without data.
	Peak   string
	PeakMS int64
}

// Series is a path, and its CSS class.
type Series struct{ Name, Class, Path string }

// Mark is an event at a position on the x axis.
type Mark struct {
	X           float64
	AtMS        int64
	Class, Text string
}

// Set is the charts of one history, which share their x axis.
type Set struct {
	Charts          []Chart
	Marks           []Mark
	Points          int
	StartMS, StepMS int64
	Start, Middle   string // labels of the x axis
	Untracked       bool
}

// value reads a series from a point; ok is false where it has none.
type value func(*apiv1.HistoryPoint) (v float64, ok bool)

type source struct {
	name, class string
	value       value
}

// New lays out a history.
func New(h *apiv1.GetHistoryResponse) *Set {
	points, step := h.GetPoints(), time.Duration(h.GetStepMs())*time.Millisecond
	s := &Set{Points: len(points), StartMS: h.GetStartMs(), StepMS: h.GetStepMs(), Untracked: h.GetUntracked()}
	layout := "15:04"
	if step*time.Duration(len(points)) >= 24*time.Hour {
		layout = "Jan 2 15:04"
	}
	start := time.UnixMilli(s.StartMS).UTC()
	s.Start, s.Middle = start.Format(layout), start.Add(step*time.Duration(len(points))/2).Format(layout)

	type point = apiv1.HistoryPoint
	count := func(of func(*point) uint64) value {
		return func(p *point) (float64, bool) { return float64(of(p)), of(p) > 0 }
	}
	wait := func(of func(*point) int64) value {
		return func(p *point) (float64, bool) { return float64(of(p)), p.GetStarted() > 0 }
	}
	run := func(of func(*point) int64) value {
		return func(p *point) (float64, bool) { return float64(of(p)), p.GetSucceeded()+p.GetFailed() > 0 }
	}
	per := "attempts per " + humanize.CompactMillis(float64(s.StepMS))
	s.Charts = []Chart{
		draw(Chart{Title: "Throughput", Unit: per, Bars: true}, h, humanize.CompactCount, source{"succeeded", "good", count((*point).GetSucceeded)}),
		draw(Chart{Title: "Failures", Unit: per, Bars: true, Errors: true}, h, humanize.CompactCount, source{"failed", "bad", count((*point).GetFailed)}),
		draw(Chart{Title: "Backlog", Unit: "queued tasks", Bars: true}, h, humanize.CompactCount, source{"queued", "odd", count((*point).GetBacklog)}),
		draw(Chart{Title: "Wait time"}, h, humanize.CompactMillis, source{"p99", "high", wait((*point).GetWaitP99Ms)},
			source{"median", "mid", wait((*point).GetWaitP50Ms)}),
		draw(Chart{Title: "Run time"}, h, humanize.CompactMillis, source{"p99", "high", run((*point).GetRunP99Ms)},
			source{"median", "mid", run((*point).GetRunP50Ms)}),
	}
	for _, m := range h.GetMarks() {
		mark := Mark{
			X: math.Round(float64(m.GetAtMs()-s.StartMS)/float64(s.StepMS)*100) / 100, AtMS: m.GetAtMs(),
			Class: "version", Text: "worker version " + m.GetName(),
		}
		if m.GetKind() == "LEADER" {
			mark.Class, mark.Text = "leader", "new leader "+m.GetName()
		}
		s.Marks = append(s.Marks, mark)
	}
	return s
}

// draw completes a chart. The first source is the highest at every point.
func draw(c Chart, h *apiv1.GetHistoryResponse, label func(float64) string, sources ...source) Chart {
	highest := 0.0
	tips := make([]string, len(h.GetPoints()))
	for i, p := range h.GetPoints() {
		if v, ok := sources[0].value(p); ok && (v >= highest || c.Peak == "") {
			highest = v
			c.Peak, c.PeakMS = label(v), h.GetStartMs()+int64(i)*h.GetStepMs()
		}
		var parts []string
		for _, s := range sources {
			if v, ok := s.value(p); ok {
				parts = append(parts, s.name+" "+label(v))
			}
		}
		tips[i] = strings.Join(parts, ", ")
	}
	top := ceiling(highest, c.Bars)
	c.Top, c.Middle = label(top), label(top/2)
	c.Tips = strings.Join(tips, "|")
	for _, s := range sources {
		var path strings.Builder
		joined := false
		for i, p := range h.GetPoints() {
			v, ok := s.value(p)
			y := Height - v/top*Height
			switch {
			case ok && c.Bars:
				fmt.Fprintf(&path, "M%d %dV%.1fh.85V%dz", i, Height, min(y, Height-1.5), Height)
			case ok && joined:
				fmt.Fprintf(&path, "L%d.5 %.1f", i, y)
			case ok:
				fmt.Fprintf(&path, "M%d.3 %.1fh.2", i, y) // a lone point must be visible too
			}
			joined = ok
		}
		c.Series = append(c.Series, Series{s.name, s.class, path.String()})
	}
	return c
}

// ceiling returns a top for the y axis that is at least v, and whose half is a round number too.
func ceiling(v float64, isCount bool) float64 {
	unit := 1.0
	for _, ms := range []float64{1000, 60_000, 3_600_000} {
		if !isCount && v > ms {
			unit = ms
		}
	}
	for ; ; unit *= 10 {
		for _, n := range []float64{2, 4, 6, 8, 10, 12, 16} {
			if n*unit >= v {
				return n * unit
			}
		}
	}
}
