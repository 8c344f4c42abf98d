package report

import (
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
	Text  string
	Class string // of CSS
}

var coverageColumns = []coverage.Column{
	coverage.Ran, coverage.Repeated, coverage.Moved, coverage.Stalled, coverage.Killed, coverage.Held,
	coverage.Drained, coverage.KilledAfter,
}

func coverageLines(rows []*coverage.Row) (lines []coverageLine) {
	for _, row := range rows {
		line := coverageLine{Name: plain(row.Task)}
		if row.Step != "" {
			line = coverageLine{Name: plain(row.Step), Step: true}
		}
		for _, column := range coverageColumns {
			n := column.Of(row)
			cell := coverageCell{Text: strconv.Itoa(n.Count)}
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

func printCoverage(out io.Writer, rows []*coverage.Row) {
	if len(rows) == 0 {
		return
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprint(w, "\nCoverage (-: does not apply)\n  TASK OR STEP")
	for _, column := range coverageColumns {
		fmt.Fprint(w, "\t", strings.ToUpper(column.Name))
	}
	for _, line := range coverageLines(rows) {
		if line.Step {
			line.Name = "  " + line.Name
		}
		fmt.Fprint(w, "\n  ", line.Name)
		for _, cell := range line.Cells {
			fmt.Fprint(w, "\t", cell.Text)
		}
	}
	fmt.Fprintln(w)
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
