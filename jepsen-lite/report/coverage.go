package report

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"

	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
)

// coverageLine is a row of the coverage table, as the terminal and the report show it.
type coverageLine struct {
	Name  string
	Step  bool
	Cells []coverageCell
}

type coverageCell struct {
	Text    string
	Class   string // of CSS
	Example string // a job
}

var coverageColumns = []coverage.Column{
	coverage.Ran, coverage.Repeated, coverage.Moved, coverage.Stalled, coverage.Held,
}

func coverageLines(rows []*coverage.Row) (lines []coverageLine) {
	for _, row := range rows {
		line := coverageLine{Name: plain(row.Task)}
		if row.Step != "" {
			line = coverageLine{Name: plain(row.Step), Step: true}
		}
		for _, column := range coverageColumns {
			n := column.Of(row)
			cell := coverageCell{Text: strconv.Itoa(n.Count), Example: n.Example}
			switch isHeld := column.Name == coverage.Held.Name; {
			case !n.Applies:
				cell.Text = "-"
			case isHeld && n.Count > 0:
				cell.Class = "bad"
			case !isHeld && n.Missed():
				cell.Class = "gap"
			}
			line.Cells = append(line.Cells, cell)
		}
		lines = append(lines, line)
	}
	return lines
}

// printCoverage writes the counts, and for a failed run also the example jobs.
func printCoverage(out io.Writer, rows []*coverage.Row, failed bool) {
	if len(rows) == 0 {
		return
	}
	table := func(title string, from, to int, text func(coverageCell) string) {
		w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		defer w.Flush()
		fmt.Fprintf(w, "\n%s\n  TASK OR STEP", title)
		for _, column := range coverageColumns[from:to] {
			fmt.Fprint(w, "\t", strings.ToUpper(column.Name))
		}
		for _, line := range coverageLines(rows) {
			if line.Step {
				line.Name = "  " + line.Name
			}
			fmt.Fprint(w, "\n  ", line.Name)
			for _, cell := range line.Cells[from:to] {
				fmt.Fprint(w, "\t", text(cell))
			}
		}
		fmt.Fprintln(w)
	}
	table("Coverage (-: does not apply)", 0, len(coverageColumns), func(c coverageCell) string { return c.Text })
	if failed { // the violations name the held jobs
		title := "Example jobs that had each fault (not necessarily the wrong ones)"
		table(title, 1, len(coverageColumns)-1, func(c coverageCell) string { return cmp.Or(c.Example, "-") })
	}
}

// plain keeps an application's text from controlling the terminal, or breaking a line or a table.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return ' '
	}, text)
}
