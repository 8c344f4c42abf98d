package job

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
)

// These limit the elements of an encoded graph's lists, including those of its child workflows. No
// valid graph of dag.MaxEncoded bytes has that many, because each element would be too short.
const (
	maxEncodedSteps = 35_000
	maxEncodedExprs = 110_000 // alternatives, fields and conditions
)

// CheckGraphLists rejects an encoded graph that would take too much memory to decode. An empty step
// has three bytes, and decodes to several hundred before dag.Decode can reject it. Other mistakes
// are left to dag.Decode.
func CheckGraphLists(graph []byte) error {
	if len(graph) <= 2*maxEncodedSteps || len(graph) > dag.MaxEncoded {
		return nil
	}
	var steps, exprs int
	var open []*int // for each open array or object, what its elements count as; nil: nothing
	var last []byte // the latest string: before a bracket, the name of its field
	constant := 0   // the depth inside a constant, whose fields are user data
	for i := 0; i < len(graph); i++ {
		switch c := graph[i]; {
		case c == '"':
			start := i + 1
			i = endOfString(graph, start)
			last = graph[start:i]
		case c == '[' || c == '{':
			var counter *int
			switch name := string(last); {
			case constant > 0, name == "value", name == "is":
				constant++
			case c == '[' && name == "steps":
				counter = &steps
			case c == '[' && (name == "any" || name == "fields" || name == "when"):
				counter = &exprs
			}
			open, last = append(open, counter), nil
		case len(open) == 0:
		case c == ']' || c == '}':
			open, last, constant = open[:len(open)-1], nil, max(constant-1, 0)
		case c == ',' && open[len(open)-1] != nil:
			*open[len(open)-1]++
			last = nil
		}
	}
	switch {
	case steps >= maxEncodedSteps:
		return fmt.Errorf("it has more than %d steps; the maximum is %d", maxEncodedSteps, dag.MaxSteps)
	case exprs >= maxEncodedExprs:
		return fmt.Errorf("it has more than %d expressions and conditions", maxEncodedExprs)
	}
	return nil
}

// endOfString returns the index of the quote that ends the JSON string whose text starts at i, or
// len(data).
func endOfString(data []byte, i int) int {
	for ; i < len(data) && data[i] != '"'; i++ {
		if data[i] == '\\' {
			i++
		}
	}
	return min(i, len(data))
}
