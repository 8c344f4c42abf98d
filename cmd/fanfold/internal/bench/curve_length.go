package bench

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
)

// minLastMinuteRatio is the fraction of the first minute's rate that the last minute must reach.
const minLastMinuteRatio = 0.9

// lengthCurve measures whether a cluster slows down during a long run, as retained jobs enlarge its
// state.
var lengthCurve = &curve{
	name: "length", title: "Run length",
	caption: "Each client submits one task, waits for its result, and repeats. Each point is one minute. Finished " +
		"jobs are retained.",
	axis: plot.Axis{Label: "minutes"}, panels: usualPanels,
	maxSize: 30, timeout: 45 * time.Minute, optIn: true,
	measureAll: func(ctx context.Context, m *machine, to float64, add func(Point)) error {
		return m.measureLength(ctx, to, add)
	},
	verdicts: func(points []Point) []Verdict {
		first, last, ok := firstAndLast(points, keyRate)
		if !ok {
			return nil
		}
		ratio := last / first
		return []Verdict{{
			Aim:   fmt.Sprintf("the last minute at least %g of the first", minLastMinuteRatio),
			Value: ratio, Unit: "of its rate", Held: ratio >= minLastMinuteRatio,
		}}
	},
}

// firstAndLast returns the first and the last value of key. ok is false unless there are two or
// more points, all have the value, and the first is positive.
func firstAndLast(points []Point, key string) (first, last float64, ok bool) {
	if len(points) < 2 {
		return 0, 0, false
	}
	for _, p := range points {
		if _, measured := p.Values[key]; !measured {
			return 0, 0, false
		}
	}
	first, last = points[0].Values[key], points[len(points)-1].Values[key]
	return first, last, first > 0
}

func (m *machine) measureLength(ctx context.Context, minutes float64, add func(Point)) error {
	f, err := m.fleet(ctx, oneWorker(map[string]int{"default": m.Clients}))
	if err != nil {
		return err
	}
	defer f.end()
	n := max(2, int(math.Round(minutes)))
	width := time.Duration(minutes * float64(time.Minute) / float64(n))
	// Exclude the warm-up, which would lower the first minute's rate and make the goal easier to
	// meet.
	t := newTimeline(time.Now().Add(min(width/2, 10*time.Second)), width, n)
	life, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() {
		ended <- runClosedLoop(life, m.Clients, t, func(ctx context.Context, _, _ int) error { return m.echo(ctx, m.Payload) })
	}()
	for i := range n {
		if err := sleep(ctx, time.Until(t.begin.Add(width*time.Duration(i)))); err != nil {
			return err
		}
		meter, err := m.meter(ctx)
		if err != nil {
			return err
		}
		select {
		case err := <-ended:
			if err != nil {
				return err
			}
			ended <- nil // the load ended without an error; keep that for the final receive
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(time.Until(t.begin.Add(width * time.Duration(i+1)))):
		}
		values := t.values(i)
		if err := meter.read(ctx, values); err != nil {
			return err
		}
		add(Point{X: float64(i+1) * width.Minutes(), Values: values, Seconds: width.Seconds()})
	}
	return <-ended
}
