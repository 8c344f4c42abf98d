package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/plot"
)

// A curve is a workload that is measured at many sizes. It plots throughput, latency, memory and
// log volume against the size.
//
// Its points are independent, so a curve that times out or has a failed point is still valid.
// Missing points are recorded with the reason, and are never estimated.

// CurvesConfig selects and configures the curves. If Config.Nodes is 0, each curve uses its
// default.
type CurvesConfig struct {
	Config
	// Names lists the curves to measure, in order; see [Curves].
	Names []string
	// For is how long a point is measured.
	For time.Duration
	// Bound is the timeout for each curve; 0 means the curve's default.
	Bound time.Duration
	// From and To are the smallest and the largest size; 0 means the curve's default.
	From, To float64
	// Out is the directory that receives NAME.json and NAME.svg for each curve; "" writes no files.
	Out string
	// Missing measures only the curves that have no NAME.json in Out. The others are redrawn from
	// that file.
	Missing bool
	// LogStore is the nodes' log store, bolt or wal; "" means their default.
	LogStore string
	// Commit is the revision to report; "" takes it from the build information.
	Commit string
}

// Curve holds the results of a curve and the conditions under which it was measured.
type Curve struct {
	Name       string     `json:"name"`
	Title      string     `json:"title"`
	X          string     `json:"x"` // label of the x axis
	Conditions Conditions `json:"conditions"`
	Points     []Point    `json:"points"`
	Verdicts   []Verdict  `json:"verdicts,omitempty"`
}

// Point is the measurement at one size. If it has no Values, Missing or Error gives the reason.
type Point struct {
	X       float64 `json:"x"`
	Series  string  `json:"series,omitempty"` // names the run, in a curve that has several
	Values  Values  `json:"values,omitempty"`
	Seconds float64 `json:"seconds,omitempty"` // total time that the point took
	Step    bool    `json:"step,omitempty"`    // an intermediate point: plotted, but omitted from tables
	Missing string  `json:"missing,omitempty"` // why the point was not measured
	Error   string  `json:"error,omitempty"`   // why the measurement failed
}

// Values maps metric names to measurements. Each name ends with its unit.
type Values map[string]float64

// These keys of Values appear in most curves.
const (
	keyRate = "tasks_per_s"
	keyP50  = "p50_ms"
	keyP99  = "p99_ms"
	keyRSS  = "resident_mib"
	keyAnon = "resident_without_files_mib"
	keyLog  = "log_bytes_per_task"
	keyCPU  = "server_cpu_us_per_task"
)

// Verdict states a performance goal, the measured value, and whether the goal was met.
type Verdict struct {
	Aim   string  `json:"aim"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
	Held  bool    `json:"held"`
}

// curve defines how a curve is measured and plotted.
type curve struct {
	name, title string
	caption     string // describes the measurement at each point
	axis        plot.Axis
	panels      []panel
	nodes       int           // default number of nodes; 0 means 1
	maxSize     float64       // default largest size
	timeout     time.Duration // default timeout
	optIn       bool          // too slow for "all"; runs only if it is named
	// sizes returns the sizes to measure, given the largest.
	sizes func(to float64) []float64
	// sharedCluster measures all points on one cluster, whose state grows. Otherwise each point
	// gets a fresh cluster.
	sharedCluster bool
	// pointFunc returns the function that measures a point. It is called once per run, so that
	// function can keep state between points.
	pointFunc func() func(ctx context.Context, m *machine, x float64) (Values, error)
	// measureAll, if set, measures the whole curve in one call, and replaces sizes and pointFunc.
	measureAll func(ctx context.Context, m *machine, to float64, add func(Point)) error
	verdicts   func(points []Point) []Verdict
}

// panel is one chart of a plot. It has a line for each key, and optionally one for a goal.
type panel struct {
	label   string
	keys    []string
	names   []string
	aim     float64
	aimName string
}

var (
	ratePanel    = panel{label: "throughput (tasks/s)", keys: []string{keyRate}, names: []string{"tasks/s"}}
	latencyPanel = panel{label: "submit to result (ms)", keys: []string{keyP50, keyP99}, names: []string{"median", "99th percentile"}}
	memoryPanel  = panel{
		label: "resident size of the largest node (MiB)",
		keys:  []string{keyRSS, keyAnon},
		names: []string{"all", "without mapped files"},
	}
	logPanel    = panel{label: "log per task (bytes)", keys: []string{keyLog}, names: []string{"bytes"}}
	usualPanels = []panel{ratePanel, latencyPanel, memoryPanel, logPanel}
	drainPanels = []panel{
		{label: "throughput (tasks/s)", keys: []string{keyDrain, keyRate}, names: []string{"drain", "one task per client"}},
		latencyPanel, memoryPanel, logPanel,
	}
)

var curves = []*curve{
	concurrencyCurve, payloadCurve, backlogCurve, queuesCurve, workersCurve, mapCurve, stateCurve, pacedCurve, reconnectCurve, lengthCurve,
}

// Curves returns the names of all curves, and of the slow ones that "all" omits.
func Curves() (names, long []string) {
	for _, c := range curves {
		names = append(names, c.name)
		if c.optIn {
			long = append(long, c.name)
		}
	}
	return names, long
}

// RunCurves measures the configured curves. After an error, it also returns the curves measured so
// far.
func RunCurves(ctx context.Context, config CurvesConfig, version string) (done []*Curve, err error) {
	var failed []error
	for _, name := range config.Names {
		at := slices.IndexFunc(curves, func(c *curve) bool { return c.name == name })
		if at < 0 {
			return done, fmt.Errorf("unknown curve %q", name)
		}
		c := curves[at]
		result := readCurve(config, name)
		if result == nil {
			if result, err = c.measure(ctx, config, version); err != nil {
				return done, fmt.Errorf("%s: %w", name, err)
			}
		}
		done = append(done, result)
		if err := c.write(config, result); err != nil {
			return done, err
		}
		for _, p := range result.Points {
			if p.Error != "" {
				failed = append(failed, fmt.Errorf("%s at %s: %s", name, c.format(p.X), p.Error))
			}
		}
		if err := ctx.Err(); err != nil {
			return done, err
		}
	}
	return done, errors.Join(failed...)
}

func (c *curve) format(x float64) string {
	if c.axis.Format != nil {
		return c.axis.Format(x)
	}
	return plot.SI(x)
}

// measure runs one curve.
func (c *curve) measure(ctx context.Context, config CurvesConfig, version string) (*Curve, error) {
	if config.Nodes == 0 {
		config.Nodes = max(c.nodes, 1)
	}
	config.To = cmp.Or(config.To, c.maxSize)
	config.Bound = cmp.Or(config.Bound, c.timeout)
	result := &Curve{Name: c.name, Title: c.title, X: c.axis.Label}
	var err error
	if result.Conditions, err = conditions(config, version); err != nil {
		return nil, err
	}
	r := &curveRun{curve: c, config: config, result: result}
	bounded, cancel := context.WithTimeoutCause(ctx, config.Bound, errTimeout)
	defer cancel()
	if c.measureAll != nil {
		r.allAtOnce(bounded)
	} else {
		r.points(bounded)
	}
	result.Conditions.end()
	if c.verdicts != nil {
		result.Verdicts = c.verdicts(result.Points)
	}
	return result, nil
}

// errTimeout is the cancellation cause when a curve exceeds its timeout.
var errTimeout = errors.New("stopped at the time limit")

// curveRun is the state of a curve that is being measured.
type curveRun struct {
	*curve
	config  CurvesConfig
	result  *Curve
	machine *machine
	dir     string
}

// add records a point, and prints it unless it is an intermediate one.
func (r *curveRun) add(p Point) {
	r.result.Points = append(r.result.Points, p)
	if p.Step {
		return
	}
	var what strings.Builder
	what.WriteString(p.Missing + p.Error)
	for _, key := range slices.Sorted(maps.Keys(p.Values)) {
		fmt.Fprintf(&what, "  %s %s", key, plot.SI(p.Values[key]))
	}
	r.config.Note("%s at %s: %s", strings.TrimSpace(r.name+" "+p.Series), r.format(p.X), strings.TrimSpace(what.String()))
}

// points measures each size in turn. If a point fails on a shared cluster, the larger sizes are
// skipped, because the cluster's state is then unknown.
func (r *curveRun) points(ctx context.Context) {
	defer r.stop()
	point := r.pointFunc()
	stopped := ""
	for _, x := range r.sizes(r.config.To) {
		if x < r.config.From {
			continue
		}
		if ctx.Err() != nil {
			stopped = r.stopReason(ctx)
		}
		if stopped != "" {
			r.add(Point{X: x, Missing: stopped})
			continue
		}
		started := time.Now()
		values, err := r.point(ctx, point, x)
		p := Point{X: x, Values: values, Seconds: time.Since(started).Seconds()}
		switch {
		case err == nil:
		case ctx.Err() != nil:
			p.Missing = r.stopReason(ctx)
		default:
			p.Error = err.Error()
			if r.sharedCluster {
				stopped = "not tried: " + r.format(x) + " failed"
			}
		}
		r.add(p)
	}
}

// stopReason describes why ctx is done: a timeout or an interrupt.
func (r *curveRun) stopReason(ctx context.Context) string {
	if context.Cause(ctx) == errTimeout {
		return fmt.Sprintf("stopped at the time limit of %v", r.config.Bound)
	}
	return "interrupted"
}

func (r *curveRun) point(ctx context.Context, point func(context.Context, *machine, float64) (Values, error), x float64) (Values, error) {
	if !r.sharedCluster {
		r.stop()
	}
	if err := r.start(ctx); err != nil {
		return nil, err
	}
	values, err := point(ctx, r.machine, x)
	if crashed := r.machine.cluster.Crashed(); crashed != nil {
		err = errors.Join(err, crashed)
	}
	if err != nil {
		return nil, err
	}
	for key, v := range values {
		if math.IsNaN(v) || math.IsInf(v, 0) {
			delete(values, key) // JSON cannot represent it, and it carries no information
		}
	}
	return values, nil
}

func (r *curveRun) allAtOnce(ctx context.Context) {
	defer r.stop()
	started := time.Now()
	err := r.start(ctx)
	if err == nil {
		err = r.curve.measureAll(ctx, r.machine, r.config.To, r.add)
	}
	switch {
	case err == nil:
	case ctx.Err() != nil:
		r.add(Point{X: r.config.To, Missing: r.stopReason(ctx), Seconds: time.Since(started).Seconds()})
	default:
		r.add(Point{X: r.config.To, Error: err.Error(), Seconds: time.Since(started).Seconds()})
	}
}

// start starts a cluster unless one is running.
func (r *curveRun) start(ctx context.Context) (err error) {
	if r.machine != nil {
		return nil
	}
	if r.dir, err = os.MkdirTemp(r.config.Dir, r.name+"-"); err != nil {
		return err
	}
	config := r.config.Config
	config.Span = r.config.For
	if r.config.LogStore != "" {
		config.NodeArgs = append(config.NodeArgs, "--log-store", r.config.LogStore)
	}
	r.machine, err = newMachine(ctx, config, r.dir)
	return err
}

func (r *curveRun) stop() {
	if r.machine != nil {
		if err := r.machine.stop(); err != nil {
			r.config.Note("%s: stopping: %v", r.name, err)
		}
		r.machine = nil
	}
	if r.dir != "" {
		_ = os.RemoveAll(r.dir)
		r.dir = ""
	}
}

// geometric returns ascending sizes from first to last, each about factor times the previous one.
// The last size is exact, so that a curve ends at the requested size.
func geometric(first, last, factor float64) []float64 {
	all := []float64{last}
	for x := last / factor; x > first*math.Sqrt(factor); x /= factor {
		all = append(all, math.Round(x))
	}
	if first < last {
		all = append(all, first)
	}
	slices.Reverse(all)
	return all
}

// sizesFrom returns a curve.sizes function for a geometric series that starts at first.
func sizesFrom(first, factor float64) func(to float64) []float64 {
	return func(to float64) []float64 { return geometric(first, to, factor) }
}

// sizesFromZero is like sizesFrom, but adds the size 0 in front.
func sizesFromZero(first, factor float64) func(to float64) []float64 {
	return func(to float64) []float64 {
		if to <= 0 {
			return []float64{0}
		}
		return append([]float64{0}, geometric(min(first, to), to, factor)...)
	}
}

// path returns the path of a curve's output file.
func (config CurvesConfig) path(name, ending string) string {
	return filepath.Join(config.Out, name+ending)
}
