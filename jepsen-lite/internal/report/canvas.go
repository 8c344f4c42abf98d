package report

import (
	"cmp"
	"fmt"
	"html/template"
	"math"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/timeseries"
	"github.com/fanfold/fanfold/jepsen-lite/plot"
)

// These are the dimensions of every chart, in view box units.
const (
	left    = 110.0 // labels are to the left of this
	right   = 1090.0
	gutter  = 18.0 // space below the plot for the time axis
	columns = int(right - left)
	// headroom is the space above a plot for the legend.
	headroom = 24.0
)

// canvas draws charts that share a time scale. It escapes all text from the run with plot.Text.
type canvas struct {
	until   time.Duration
	faults  []evidence.Fault
	leaders []timeseries.Leader
}

// scale returns the time scale, in nanoseconds.
func (c *canvas) scale() plot.Scale {
	return plot.Scale{To: float64(c.until), Begin: left, End: right}
}

func (c *canvas) x(at time.Duration) float64 { return c.scale().At(float64(at)) }

// frame wraps a plot in an SVG element with the fault bands, the term changes and the time axis.
func (c *canvas) frame(title string, height float64, drawn string) template.HTML {
	var b strings.Builder
	fmt.Fprintf(&b, `<svg viewBox="0 0 1100 %.0f" role="img" aria-label="%s">`, height+gutter, plot.Text(title))
	for _, f := range c.faults {
		fmt.Fprintf(&b, `<rect class="band" x="%.1f" y="0" width="%.1f" height="%.1f"><title>%s</title></rect>`,
			c.x(f.Begin), max(1, c.x(f.End)-c.x(f.Begin)), height, plot.Text(faultTitle(f)))
	}
	b.WriteString(drawn)
	for i, l := range c.leaders {
		if i == 0 || l.At <= 0 || l.At > c.until {
			continue // not a change of leader during the load
		}
		fmt.Fprintf(&b, `<line class="term" x1="%.1f" x2="%.1f" y1="0" y2="%.1f"><title>term %d starts at %s, index %d</title></line>`,
			c.x(l.At), c.x(l.At), height, l.Term, seconds(l.At), l.Index)
	}
	fmt.Fprintf(&b, `<line class="axis" x1="%.0f" x2="%.0f" y1="%.1f" y2="%.1f"/>`, left, right, height, height)
	step := tick(c.until)
	for at := time.Duration(0); at <= c.until; at += step {
		fmt.Fprintf(&b, `<text class="scale" x="%.1f" y="%.1f" text-anchor="middle">%gs</text>`, c.x(at), height+13, at.Seconds())
	}
	b.WriteString(`</svg>`)
	return template.HTML(b.String())
}

func faultTitle(f evidence.Fault) string {
	return fmt.Sprintf("%s: %s, %s to %s; %s", f.Nemesis, f.Target, seconds(f.Begin), seconds(f.End), cmp.Or(f.Effect, "no effect observed"))
}

// tick returns a round interval that gives about ten ticks on the time axis.
func tick(until time.Duration) time.Duration {
	for _, s := range []time.Duration{1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800} {
		if until <= 12*s*time.Second {
			return s * time.Second
		}
	}
	return time.Hour
}

// logScaleMin is the bottom of a logarithmic scale, in seconds.
const logScaleMin = 0.0001

// line draws one value per time bucket. A negative value leaves a gap.
func (c *canvas) line(class, title string, values []float64, width time.Duration, y plot.Scale) string {
	points := make([]plot.Point, len(values))
	for i, v := range values {
		points[i] = plot.Point{X: float64(time.Duration(i)*width + width/2), Y: v}
		if v < 0 {
			points[i].Y = math.NaN()
		}
	}
	return plot.Path(class, title, c.scale(), y, points)
}

func marks(y plot.Scale, values map[float64]string) string {
	var b strings.Builder
	for v, label := range values {
		b.WriteString(plot.Grid(left, right, y, v, label))
	}
	return b.String()
}
