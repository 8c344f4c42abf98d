package report

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
)

// The failure of an application has to fit on a screen, with the command to run next. The report has
// the coverage, the gaps and all violations.

// maxViolationLines is shared by the violated rules, each of which gets at least one.
const maxViolationLines = 6

func printFailure(w io.Writer, r Run, c Conclusion, dir string) {
	PrintEvidence(w, r)
	fmt.Fprintf(w, "\nFAILED: %s\n", c.Sentence)
	if r.Story != nil && r.Story.Held { // this needs no shrink
		fmt.Fprintf(w, "usual fix: %s\n", diagnosis.ReplayFix)
	}
	fmt.Fprintf(w, "report:    %s\n", filepath.Join(dir, "report.html"))
	fmt.Fprintf(w, "dashboard: %s\n", r.Inspect)
	fmt.Fprintf(w, "again:     %s\n", r.Again)
	if r.Shrink != "" {
		fmt.Fprintf(w, "shrink:    %s\n", r.Shrink)
	}
}

// PrintEvidence writes the beginning of an application's violations, and the stories of their jobs.
func PrintEvidence(w io.Writer, r Run) {
	broken := violated(r.Verdicts)
	fmt.Fprintln(w)
	for _, v := range broken {
		fmt.Fprintln(w, violationHeading(v))
		lines := strings.Split(strings.Join(v.Violations, "\n"), "\n")
		limit := max(1, (maxViolationLines+1)/len(broken)-1)
		shown := excerpt(lines, firstMessage(v, r.Story), limit)
		omitted := len(lines) - len(shown) + v.Total - len(v.Violations)
		for i, line := range shown {
			line = plain(clip(line, 2*maxQuoted))
			if i == len(shown)-1 && omitted > 0 {
				line += fmt.Sprintf(" (and %s in the report)", plural(omitted, "more line"))
			}
			fmt.Fprintf(w, "    %s\n", line)
		}
	}
	printStory(w, r.Story)
}

// excerpt returns at most limit lines, beginning at the important one if they would not include it.
func excerpt(lines []string, important string, limit int) []string {
	for i, line := range lines {
		if strings.TrimSpace(line) == important {
			if i >= limit {
				lines = lines[min(i, len(lines)-limit):]
			}
			break
		}
	}
	return lines[:min(len(lines), limit)]
}
