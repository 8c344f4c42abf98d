package report

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/timeseries"
	"github.com/fanfold/fanfold/jepsen-lite/plot"
)

const (
	laneHeight       = 24.0
	throughputHeight = 200.0
	// letterWidth is a generous estimate for the labels in a lane. A label that does not fit is
	// omitted, and remains in the tooltip.
	letterWidth = 6.5
)

// overview draws the chart that opens the report: a lane for each nemesis and one for the leaders,
// above the throughput and its longest outage.
func (c *canvas) overview(ops []history.Op, completions []time.Duration, outage timeseries.Gap, width time.Duration) template.HTML {
	var b strings.Builder
	top := 2.0
	lanes := map[string]float64{}
	for _, f := range c.faults {
		if _, ok := lanes[f.Nemesis]; !ok {
			lanes[f.Nemesis] = top
			name(&b, f.Nemesis, top+5)
			top += laneHeight
		}
		c.bar(&b, "fault", lanes[f.Nemesis], f.Begin, f.End, faultTitle(f), f.Target)
	}
	name(&b, "leader", top+5)
	for _, l := range c.leaders {
		if l.Until > 0 && l.At < c.until {
			term := fmt.Sprint("term ", l.Term)
			title := strings.TrimPrefix(l.Node+", "+term, ", ")
			c.bar(&b, "leader", top, l.At, l.Until, title+": "+seconds(max(l.At, 0))+" to "+seconds(l.Until), title, cmp.Or(l.Node, term))
		}
	}
	top += laneHeight + headroom
	bottom := top + throughputHeight
	b.WriteString(c.throughput(ops, completions, width, top, bottom))
	if from, to := c.x(outage.Begin), c.x(outage.End); outage.Length() > 0 {
		label := "longest outage: " + seconds(outage.Length())
		half := letterWidth * float64(len(label)) / 2
		fmt.Fprintf(&b, `<path class="outage" d="M%.1f %.0fv-5H%.1fv5"/><text class="note" x="%.1f" y="%.0f" text-anchor="middle">%s</text>`,
			from, top-1, to, min(max((from+to)/2, left+half), right-half), top-10, label)
	}
	return c.frame("Throughput, faults and leaders over time", bottom, b.String())
}

// bar draws a period in the lane at y, with the first of the labels that fits.
func (c *canvas) bar(b *strings.Builder, class string, y float64, begin, end time.Duration, title string, labels ...string) {
	x, width := c.x(begin), max(2, c.x(end)-c.x(begin))
	fmt.Fprintf(b, `<rect class="%s" x="%.1f" y="%.0f" width="%.1f" height="%.0f" rx="3"><title>%s</title></rect>`,
		class, x, y+2, width, laneHeight-4, plot.Text(title))
	for _, label := range labels {
		if letterWidth*float64(len(label))+6 <= width {
			fmt.Fprintf(b, `<text class="label" x="%.1f" y="%.0f">%s</text>`, x+4, y+laneHeight-8, plot.Text(label))
			return
		}
	}
}

// throughput draws the successful operations and the completed tasks per second. It draws steps,
// because a line between the buckets would hide a short outage.
func (c *canvas) throughput(ops []history.Op, completions []time.Duration, width time.Duration, top, bottom float64) string {
	rates := make([]float64, max(1, c.until/width)) // without the incomplete last bucket
	add := func(at time.Duration) {
		if i := int(at / width); at >= 0 && i < len(rates) {
			rates[i] += 1 / width.Seconds()
		}
	}
	for _, op := range ops {
		if op.Outcome == history.OK {
			add(op.End)
		}
	}
	ofClients := slices.Clone(rates)
	for _, at := range completions {
		add(at)
	}
	y := plot.Scale{To: max(1, slices.Max(rates)), Begin: bottom, End: top}
	var b strings.Builder
	for _, v := range y.Ticks(5) {
		b.WriteString(plot.Grid(left, right, y, v, fmt.Sprintf("%.7g/s", v)))
	}
	area := func(class string, rates []float64) {
		fmt.Fprintf(&b, `<path class="%s" d="M%.0f %.0f`, class, left, bottom)
		for i, rate := range rates {
			fmt.Fprintf(&b, "V%.1fH%.1f", y.At(rate), c.x(time.Duration(i+1)*width))
		}
		fmt.Fprintf(&b, `V%.0fZ"/>`, bottom)
	}
	area("tasks", rates)
	area("rate", ofClients)
	return b.String()
}
