// Package report writes the result of a run as one self-contained HTML page, with
// inline SVG charts and no scripts or external resources.
package report

import (
	"cmp"
	_ "embed"
	"html/template"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/timeseries"
)

// Run is the input of a report, besides the evidence.
type Run struct {
	Workload       string
	Nemeses        []string
	Nodes, Workers int
	LogStore       string
	Seed           uint64
	Seconds        float64
	// Again is the command that repeats the run.
	Again    string
	Verdicts []evidence.Verdict
	// Invalid lists the reasons why the run is inconclusive.
	Invalid     []string
	Submissions evidence.Submissions
	Faults      []evidence.Fault
	Gaps        []timeseries.Gap
	Outage      timeseries.Gap
	Leaders     []timeseries.Leader
	Vitals      []evidence.NodeVitals
	// Title and Jobs replace Workload and Submissions for a run of the user's own application.
	Title string
	Jobs  []Figure
	// The rest is only for such a run.
	Coverage   []*coverage.Row
	Untested   []string               // the gaps in the coverage
	Unfinished []string               // jobs, each with its reason
	Inspect    string                 // the command that reopens the cluster
	Story      *diagnosis.Explanation // nil unless the application has failed
	Histories  []diagnosis.History    // of all jobs that met a fault
	Effective  []appfault.Kind        // the selected faults that took effect
	Shrink     string                 // the command that shrinks the failure; "" if there is nothing to shrink
}

//go:embed page.html
var pageText string

var page = template.Must(template.New("page").Funcs(template.FuncMap{
	"seconds":   seconds,
	"plural":    plural,
	"job":       describeJob,
	"replayFix": func() string { return diagnosis.ReplayFix },
	"join":      func(list []string) string { return strings.Join(list, ", ") },
	"dash": func(s string) string {
		if s == "" {
			return "–"
		}
		return s
	},
}).Parse(pageText))

// Write writes the report to a file.
func Write(path string, r Run, e *evidence.Evidence) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	err = page.Execute(f, view(r, e))
	if closed := f.Close(); err == nil {
		err = closed
	}
	return err
}

// picture is an SVG with its heading.
type picture struct {
	Title, About string
	SVG          template.HTML
}

type pageView struct {
	Run
	Conclusion
	Title    string
	Entries  int
	Omitted  int // histories
	Overview *picture
	Covered  []coverageLine
	First    *explanation
	Groups   []group
	Idle     []evidence.Verdict
	Counts   []counts
	Pictures []picture
}

// counts are the outcomes of one kind of operation.
type counts struct {
	Kind              string
	OK, Fail, Unknown int
}

func count(ops []history.Op) (all []counts) {
	for _, kind := range timeseries.Kinds(ops) {
		n := counts{Kind: kind}
		for _, op := range ops {
			switch {
			case op.Kind != kind:
			case op.Outcome == history.OK:
				n.OK++
			case op.Outcome == history.Fail:
				n.Fail++
			default:
				n.Unknown++
			}
		}
		all = append(all, n)
	}
	return all
}

// These limit the jobs that the page explains.
const (
	maxUnfinished = 1000
	maxHistories  = 10_000
)

func view(r Run, e *evidence.Evidence) *pageView {
	v := &pageView{Run: r, Conclusion: Conclude(r), Counts: count(e.Ops), Entries: len(e.Ledger.Entries), First: explain(r.Verdicts, e)}
	v.Title = "Workload " + r.Workload + " without faults"
	if len(r.Nemeses) > 0 {
		v.Title = "Workload " + r.Workload + " under " + strings.Join(r.Nemeses, ", ")
	}
	v.Title = cmp.Or(r.Title, v.Title)
	v.Groups, v.Idle = byTopic(r.Verdicts)
	v.Covered = coverageLines(r.Coverage)
	v.Unfinished = r.Unfinished[:min(len(r.Unfinished), maxUnfinished)]
	v.Histories = r.Histories[:min(len(r.Histories), maxHistories)]
	v.Omitted = len(r.Histories) - len(v.Histories)
	if e.Load > 0 {
		v.Overview, v.Pictures = draw(r, e)
	}
	return v
}

// draw returns all charts. They cover only the load: afterwards the throughput would look like an
// outage, and the latencies would dwarf the others.
func draw(r Run, e *evidence.Evidence) (overview *picture, others []picture) {
	c := canvas{until: e.Load, faults: r.Faults, leaders: r.Leaders}
	width := bucketWidth(e.Load)
	loaded := slices.DeleteFunc(slices.Clone(e.Ops), func(op history.Op) bool { return op.Begin >= e.Load })
	completions := timeseries.Completions(e.Ledger.Entries, e.Start)
	legend := " per second, in intervals of " + seconds(width) + ". Red bands are faults. " +
		"A leader's bar spans the entries that were committed in its term."
	if r.Jobs != nil { // the operations are those of the test's own probe
		chart := c.overview(nil, completions, r.Outage, width)
		return &picture{About: "Your application's completed tasks" + legend, SVG: chart}, nil
	}
	overview = &picture{
		About: "Successful client operations (solid) and completed tasks (pale, stacked)" + legend,
		SVG:   c.overview(loaded, completions, r.Outage, width),
	}
	others = []picture{{
		"Operations by client",
		"Green operations succeeded, yellow ones were rejected, and red ones have an unknown outcome. Dashed lines mark a new leader.",
		c.operations(loaded),
	}}
	succeeded := slices.DeleteFunc(loaded, func(op history.Op) bool { return op.Outcome != history.OK })
	for _, kind := range timeseries.Kinds(succeeded) {
		others = append(others, picture{
			"Latency of " + kind,
			"Successful operations, by the time at which they finished, on a logarithmic scale.",
			c.latency(succeeded, kind, width),
		})
	}
	return overview, others
}

// bucketWidth returns a width of at least 100 ms that divides a run into at most 120 time buckets.
func bucketWidth(until time.Duration) time.Duration {
	steps := []time.Duration{100, 200, 500, 1000, 2000, 5000, 10_000, 30_000, 60_000, 600_000}
	i := slices.IndexFunc(steps, func(ms time.Duration) bool { return until/(ms*time.Millisecond) <= 120 })
	if i < 0 {
		i = len(steps) - 1
	}
	return steps[i] * time.Millisecond
}

// seconds formats a duration for display.
func seconds(d time.Duration) string {
	switch {
	case d < 0: // the first leader is elected before the run starts
		return "-" + seconds(-d)
	case d < time.Millisecond:
		return d.Round(time.Microsecond).String()
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	}
	return strconv.FormatFloat(d.Seconds(), 'f', 2, 64) + "s"
}
