package sdktest

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/fanfold/fanfold/sdk"
)

// coverage is what the runs of an exploration were observed to do.
type coverage struct {
	rows       map[string]*coverageRow // by path, without item numbers
	ran        map[string]bool         // by task; has all that are known
	unfinished map[string]bool         // workflows
	submitted  map[string]bool         // workflows whose jobs handlers have submitted
	gaps       map[string]bool         // further remarks for the verdict

	effective int      // schedules whose faults all took effect
	harmless  int      // others, such as a cancellation after the job's end
	unreached []string // schedules with a point that their run did not reach
}

type coverageRow struct {
	ran      int
	repeated int             // runs under an idempotency key that had run before
	faults   map[string]bool // kinds
}

func newCoverage() *coverage {
	return &coverage{
		rows: map[string]*coverageRow{}, ran: map[string]bool{}, unfinished: map[string]bool{}, gaps: map[string]bool{},
		submitted: map[string]bool{},
	}
}

var itemNumber = regexp.MustCompile(`\[\d+\]`)

func (c *coverage) row(path string) *coverageRow {
	path = itemNumber.ReplaceAllString(path, "")
	if c.rows[path] == nil {
		c.rows[path] = &coverageRow{faults: map[string]bool{}}
	}
	return c.rows[path]
}

// add counts a finished run.
func (c *coverage) add(p *plan, units []sdk.Registrable, unfinished []string) {
	for name := range tasksOf(units) {
		if _, known := c.ran[name]; !known {
			c.ran[name] = false
		}
	}
	for _, workflow := range unfinished {
		c.unfinished[workflow] = true
	}
	switch {
	case len(p.unfired()) > 0:
		c.unreached = append(c.unreached, p.String())
	case !p.tookEffect():
		c.harmless++
	case len(p.schedule) > 0:
		c.effective++
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for w, n := range p.runs {
		c.ran[w.task] = true
		row := c.row(w.path)
		row.ran += n
		row.repeated += n - 1
	}
	for _, at := range p.reached {
		if at.submitted != "" {
			c.submitted[at.submitted] = true
		}
	}
	for _, f := range p.effective {
		c.row(f.path).faults[f.kind] = true
	}
	for _, gap := range p.gaps {
		c.gaps[gap] = true
	}
}

func (c *coverage) neverRan() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.ran)), func(task string) bool { return c.ran[task] })
}

func (c *coverage) table() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "STEP\tRAN\tREPEATED\tFAULTS")
	for _, path := range slices.Sorted(maps.Keys(c.rows)) {
		row := c.rows[path]
		kinds := slices.DeleteFunc(slices.Clone(faultKinds), func(kind string) bool { return !row.faults[kind] })
		fmt.Fprintf(w, "\n%s\t%d\t%d\t%s", path, row.ran, row.repeated, cmp.Or(strings.Join(kinds, " "), "none"))
	}
	for _, task := range c.neverRan() {
		fmt.Fprintf(w, "\n%s\t0\t0\tnone", task)
	}
	_ = w.Flush() // a Builder does not fail
	return text.String()
}

// verdict returns the line for an exploration that has found nothing.
func (c *coverage) verdict(s *script) string {
	parts := []string{fmt.Sprintf("the check passed under %d schedules of faults", c.effective)}
	if c.harmless > 0 {
		parts = append(parts, fmt.Sprintf("%d more had a fault without effect", c.harmless))
	}
	parts = append(parts, slices.Sorted(maps.Keys(c.gaps))...)
	name := func(gap string, names []string) {
		if len(names) > 0 {
			parts = append(parts, gap+": "+someOf(names))
		}
	}
	name("never ran", c.neverRan())
	name("never fired", c.unreached)
	name("jobs that were not awaited", slices.Sorted(maps.Keys(c.unfinished)))
	name("never failed or canceled, because a handler submits them (explore each by itself)",
		slices.Sorted(maps.Keys(c.submitted)))
	name("skipped", s.skip)
	return strings.Join(parts, "; ")
}

// someOf lists the first few names.
func someOf(names []string) string {
	const shown = 6
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}
