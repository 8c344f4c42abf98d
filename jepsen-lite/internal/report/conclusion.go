package report

import (
	"cmp"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// The results of a run.
const (
	Passed       = "passed"
	Failed       = "failed"
	Inconclusive = "inconclusive"
)

// Conclusion is the verdict on a whole run, as the terminal and the report show it.
type Conclusion struct {
	Result   string // Passed, Failed or Inconclusive
	Sentence string
	Figures  []Figure
	NotTried string // for a pass: what this kind of run never tests
}

// checkID is the ID of the rule that the user's check succeeds.
const checkID = "Y4"

// maxQuoted limits the message that the verdict's line quotes.
const maxQuoted = 200

// Figure is one number of a conclusion.
type Figure struct {
	Label, Value, Detail string
	Bad                  bool // the value violates a guarantee
}

// Conclude returns the verdict on a run.
func Conclude(r Run) Conclusion {
	var c Conclusion
	checked := 0
	for _, v := range r.Verdicts {
		if !v.Idle() {
			checked++
		}
	}
	switch broken := violated(r.Verdicts); {
	case len(broken) > 0:
		first := firstMessage(broken[0], r.Story)
		c.Result = Failed
		c.Sentence = strings.TrimSuffix(broken[0].Violation()+": "+plain(clip(first, maxQuoted)), ": ")
		if len(broken) > 1 {
			c.Sentence += fmt.Sprintf(" (and %s)", plural(len(broken)-1, "more violated rule"))
		}
	case len(r.Invalid) > 0:
		c.Result, c.Sentence = Inconclusive, strings.Join(r.Invalid, "; ")
	default:
		c.Result, c.Sentence = Passed, fmt.Sprintf("none of the %d rules that this run checked was violated", checked)
		if r.Jobs != nil && slices.Contains(r.Nemeses, appfault.None) {
			c.Sentence += ", but NO FAULT WAS INJECTED"
		}
		if program, _, _ := strings.Cut(r.Again, " run --workload "); len(r.Faults) == 0 && r.Jobs == nil {
			c.Sentence += fmt.Sprintf(", but NO FAULT WAS INJECTED; to test failover, use `%s run --workload %s --nemesis kill-leader,kill-worker`",
				program, r.Workload)
		}
		c.NotTried = "Not tried: your own code (use `fanfold chaos app`)."
		if r.Jobs != nil {
			c.NotTried = "Not tried: errors of your services and canceled jobs (use sdktest.Explore), " +
				"and state in local files."
		}
	}
	outage := "without progress, starting at " + seconds(r.Outage.Begin)
	if len(r.Outage.Faults) > 0 {
		outage += " (" + strings.Join(r.Outage.Faults, ", ") + ")"
	}
	n := r.Submissions
	repeated := Figure{Label: "jobs repeated", Value: strconv.Itoa(n.Repeated), Detail: "no task was dispatched again after a lost lease"}
	if n.Repeated > 0 {
		repeated.Detail = plural(n.RepeatedTasks, "task") + " dispatched again after a lost lease; tasks run at least once"
	}
	c.Figures = []Figure{
		{Label: "faults", Value: strconv.Itoa(len(r.Faults)), Detail: faultKinds(r.Faults)},
		{Label: "longest outage", Value: seconds(r.Outage.Length()), Detail: outage},
		{Label: "jobs acknowledged", Value: strconv.Itoa(n.Acked), Detail: "submitted with an idempotency key, and confirmed to a client"},
		{Label: "jobs lost", Value: strconv.Itoa(n.Lost), Detail: "acknowledged, but missing or never finished", Bad: n.Lost > 0},
		{Label: "jobs duplicated", Value: strconv.Itoa(n.Duplicated), Detail: "created twice for one submission", Bad: n.Duplicated > 0},
		repeated,
	}
	if r.Jobs != nil {
		if len(r.Faults) == 0 {
			c.Figures[0].Detail = "of processes; those aimed at steps are in the coverage"
		}
		c.Figures = append(c.Figures[:2], r.Jobs...)
	}
	return c
}

// firstMessage returns the line of a violation that names a job, or else its first line. The first
// lines of a test runner say nothing.
func firstMessage(v evidence.Verdict, x *diagnosis.Explanation) string {
	first, _, _ := strings.Cut(strings.Join(v.Violations, "\n"), "\n")
	if v.ID == checkID && x != nil && len(x.Named) > 0 {
		return cmp.Or(x.Named[0].Line, first)
	}
	return strings.TrimSpace(first)
}

// PrintVerdict writes the violations of a run and then its verdict, so that the verdict stays on the
// screen. dir has the run's files.
func PrintVerdict(w io.Writer, r Run, dir string) {
	c := Conclude(r)
	if r.Jobs != nil && c.Result == Failed {
		printFailure(w, r, c, dir)
		return
	}
	printCoverage(w, r.Coverage)
	printViolations(w, r.Verdicts)
	fmt.Fprintf(w, "\n%s: %s", strings.ToUpper(c.Result), c.Sentence)
	if len(r.Untested) > 0 {
		fmt.Fprintln(w, ". GAPS:")
		for _, gap := range r.Untested {
			fmt.Fprintf(w, "  - %s\n", plain(gap))
		}
	}
	fmt.Fprintln(w)
	for _, f := range c.Figures {
		fmt.Fprintf(w, "  %-17s %8s  %s\n", f.Label, f.Value, plain(f.Detail))
	}
	fmt.Fprintf(w, "\nevidence:  %s\n", dir)
	fmt.Fprintf(w, "report:    %s\n", filepath.Join(dir, "report.html"))
	fmt.Fprintf(w, "again:     %s\n", r.Again)
	if r.Inspect != "" && c.Result != Passed {
		fmt.Fprintf(w, "dashboard: %s\n", r.Inspect)
	}
	if c.NotTried != "" {
		fmt.Fprintf(w, "\n%s\n", c.NotTried)
	}
}

// faultKinds counts faults by nemesis, in the order of their first injection.
func faultKinds(faults []evidence.Fault) string {
	var names, parts []string
	count, harmless := map[string]int{}, 0
	for _, f := range faults {
		if count[f.Nemesis]++; count[f.Nemesis] == 1 {
			names = append(names, f.Nemesis)
		}
		if f.Effect == "" {
			harmless++
		}
	}
	for _, name := range names {
		parts = append(parts, fmt.Sprintf("%d %s", count[name], name))
	}
	text := cmp.Or(strings.Join(parts, ", "), "no nemesis ran")
	if harmless > 0 {
		text += fmt.Sprintf("; %d had no observable effect", harmless)
	}
	return text
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}
