package mapreduce

import (
	"fmt"
	"maps"
	"slices"
)

// Gaps names a file for each field that needs a value, and has none in some records. Sparse records
// are common in correct programs, so only strict jobs take gaps for notices.
type Gaps map[string]string

// Add keeps the first file of each field, and one field more than a job has notices.
func (g *Gaps) Add(more Gaps) {
	for _, field := range slices.Sorted(maps.Keys(more)) {
		if _, known := (*g)[field]; known || len(*g) > maxNotices {
			continue
		}
		if *g == nil {
			*g = Gaps{}
		}
		(*g)[field] = more[field]
	}
}

// AppendTo adds a notice for each field whose absence the given notices do not report.
func (g Gaps) AppendTo(notices []string) []string {
	for _, field := range slices.Sorted(maps.Keys(g)) {
		label := []string{string(Absent) + ":" + field}
		if !slices.ContainsFunc(notices, func(notice string) bool { return HasLabel(notice, label) }) {
			const text = "records in %s have no value for %s: correct the file, or use a pointer if it is optional"
			notices = append(notices, Absent.Label(field, fmt.Sprintf(text, g[field], field)))
		}
	}
	if len(g) > maxNotices {
		notices = append(notices, tooManyNotices)
	}
	return notices
}
