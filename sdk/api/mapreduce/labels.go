package mapreduce

import (
	"slices"
	"strings"
)

// A notice about values ends with a label, such as [absent:cents], by which a strict job can accept
// it. The label is part of the text so that it passes through workers of release 0.6.

// Kind is the first part of a label. Programs name kinds, so they must not change.
type Kind string

// The kinds, which docs/reference/map-reduce.md describes.
const (
	Absent    Kind = "absent"
	Mixed     Kind = "mixed"
	Lost      Kind = "lost"
	Changed   Kind = "changed"
	Key       Kind = "key"
	Parameter Kind = "parameter"
	Input     Kind = "input"
)

var kinds = []Kind{Absent, Mixed, Lost, Changed, Key, Parameter, Input}

// Label appends a label to the text of a notice.
func (k Kind) Label(field, text string) string { return text + " [" + string(k) + ":" + field + "]" }

// IsLabel reports whether text has the form kind:field.
func IsLabel(text string) bool {
	kind, field, _ := strings.Cut(text, ":")
	return field != "" && slices.Contains(kinds, Kind(kind))
}

// HasLabel reports whether a notice ends with one of the labels.
func HasLabel(notice string, labels []string) bool {
	return slices.ContainsFunc(labels, func(label string) bool { return strings.HasSuffix(notice, " ["+label+"]") })
}

// GateSuffix ends the names of the tasks that fail a strict job, or else return a Verdict.
const GateSuffix = ".strict"

// Verdict lists the notices that a strict job has accepted. Those of tables are as from Attribute.
type Verdict struct {
	Accepted []string `json:"accepted,omitempty"`
}

// Attribute returns a notice with the name of the map-reduce that has it.
func Attribute(mapReduce, notice string) string { return mapReduce + ": " + notice }

// Doubts returns the notices that may mean wrong values. Unlike Counters.Notices, it leaves out
// ignored system files and blank lines.
func Doubts(c Counters) []Counter {
	counted := slices.DeleteFunc([]Counter{
		{Name: Input.Label("zeros", cellsReadAsZero), Value: c.CellsReadAsZero},
		{Name: Input.Label("unmatched", recordsUnmatched), Value: c.RecordsUnmatched},
		{Name: Input.Label("outdated", inputsDiffering), Value: c.InputsDiffering},
	}, func(n Counter) bool { return n.Value == 0 })
	return append(c.ValueNotices(), counted...)
}
