package mapreduce

import (
	"slices"
	"strconv"
	"strings"
)

// AcceptedPrefix starts the line that a strict job logs for each notice in its Verdict.
const AcceptedPrefix = "accepted: "

// Logged is what a step has logged of its result. A node reads that if a codec hides the result.
type Logged struct {
	Counters Counters // only what Doubts needs, and RecordsSkipped
	Verdict  Verdict
	Finished bool // the last line of a table is there
}

// Add ignores the lines of other code, such as an interceptor, and those that an attempt repeats.
func (l *Logged) Add(line string) {
	if text, found := strings.CutPrefix(line, AcceptedPrefix); found {
		l.Verdict.Accepted = append(l.Verdict.Accepted, text)
		return
	}
	c := &l.Counters
	switch text, n := cutNumber(line, " count="); {
	case strings.HasPrefix(line, "finished rows="):
		l.Finished = true
		_, c.RecordsSkipped = cutNumber(line, " skipped=")
	case text == cellsReadAsZero:
		c.CellsReadAsZero = n
	case text == recordsUnmatched:
		c.RecordsUnmatched = n
	case text == inputsDiffering:
		c.InputsDiffering = n
	case text == tooManyNotices, strings.HasPrefix(text, "output: "), isLabeled(text):
		c.addNotice(text, n-c.Noticed[text])
	}
}

// cutNumber removes an attribute from the end of a line.
func cutNumber(line, key string) (string, int64) {
	if rest, digits, found := strings.CutLast(line, key); found {
		if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
			return rest, n
		}
	}
	return line, 0
}

func isLabeled(text string) bool {
	hasKind := func(k Kind) bool { return strings.Contains(text, " ["+string(k)+":") }
	return strings.HasSuffix(text, "]") && slices.ContainsFunc(kinds, hasKind)
}
