// Package signalform supplies the forms that send a signal with a value to start from, and checks
// what a user has made of it.
//
// Go workers declare the types of their signals. Without such a worker, a job's graph still shows
// the fields that its conditions test, and the tasks that receive the value.
package signalform

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/jsontree"
	"github.com/fanfold/fanfold/cluster/internal/signalcheck"
	"github.com/fanfold/fanfold/dag"
)

const (
	maxAnswers = 20 // as many as an approval link accepts
	maxDepth   = 32 // of the fields in an example
)

// Form holds the initial texts of the forms. They are empty if nothing is known.
type Form struct {
	Example string // indented JSON, with zero values
	Answers string // for an approval link: one LABEL=JSON on each line
	Partial bool   // the type is unknown, so fields may be missing
}

// Infer returns the form for a signal of a graph. declared is an example of the signal's type, and
// inputOf returns one of a task's input; both are JSON, or "" if unknown. inputOf is called only for
// tasks that receive the signal's value.
func Infer(g *dag.Graph, signal, declared string, inputOf func(task string) string) Form {
	in := &inference{waits: map[string]bool{}, received: map[string]any{"value": signalcheck.Decode([]byte(declared))}}
	for _, s := range g.Steps {
		in.waits[s.Name] = s.Kind == dag.StepSignal && s.Task == signal
	}
	var conditions []dag.Condition
	for _, s := range g.Steps {
		conditions = append(conditions, s.When...)
		in.addReader(&s.Input, func() any {
			if s.Kind != dag.StepTask {
				return nil
			}
			return signalcheck.Decode([]byte(inputOf(s.Task)))
		})
	}
	if g.Again != nil {
		conditions = append(conditions, g.Again.When...)
	}
	for _, c := range conditions {
		in.addCondition(c)
	}
	value := member(in.received, "value")
	if value == nil {
		return Form{}
	}
	return Form{Example: jsontree.Indent(signalcheck.Encode(value)), Answers: in.answers(), Partial: declared == ""}
}

type inference struct {
	waits    map[string]bool // by step name: the step waits for the signal
	received any             // an example of such a step's result, which has the member "value"

	tested  []string // the path in received that conditions test
	cases   []any    // what they compare it with
	quoted  bool     // that field has the tag option string
	several bool     // they test more than one path
}

func (in *inference) isWait(e *dag.Expr) bool { return e.Op == dag.OpStep && in.waits[e.Step] }

// addReader records the parts of the signal that an expression uses. example returns an example of
// the expression's value, or nil.
func (in *inference) addReader(e *dag.Expr, example func() any) {
	e.Sources(nil, func(source *dag.Expr, path []string) {
		if in.isWait(source) {
			in.received = merge(in.received, nest(path, spelled(example(), isQuoted(e))))
		}
		for _, field := range source.Fields {
			in.addReader(&field.Of, func() any { return member(example(), field.Name) })
		}
	})
}

func (in *inference) addCondition(c dag.Condition) {
	c.Of.Sources(nil, func(source *dag.Expr, path []string) {
		if !in.isWait(source) || len(path) == 0 || path[0] != "value" {
			return
		}
		in.several = in.several || (in.tested != nil && !slices.Equal(in.tested, path))
		in.tested = path
		in.quoted = isQuoted(&c.Of)
		for _, is := range c.Is {
			value := signalcheck.Decode(is)
			zero := zeroOf(value)
			in.received = merge(in.received, nest(path, spelled(zero, in.quoted)))
			if zero != nil && len(in.cases) < maxAnswers && !slices.Contains(in.cases, value) {
				in.cases = append(in.cases, value)
			}
		}
	})
}

// answers offers one answer for each branch if a single field decides. Otherwise only the user
// knows which combinations make sense.
func (in *inference) answers() string {
	if _, ok := member(in.received, "value").(bool); ok {
		return "Yes=true\nNo=false"
	}
	if in.several || len(in.cases) == 0 {
		return "Answer=" + signalcheck.Encode(member(in.received, "value"))
	}
	answer := func(label string, value any) string {
		received := merge(in.received, nest(in.tested, spelled(value, in.quoted)))
		return label + "=" + signalcheck.Encode(member(received, "value"))
	}
	if _, ok := in.cases[0].(bool); ok {
		field := strings.ReplaceAll(in.tested[len(in.tested)-1], "=", " ")
		if strings.EqualFold(field, "yes") {
			return answer("Yes", true) + "\n" + answer("No", false)
		}
		// A bare "Yes" would mean the opposite for a field such as "rejected".
		return answer(field, true) + "\n" + answer("not "+field, false)
	}
	var lines []string
	cases := in.cases
	if zero := zeroOf(cases[0]); len(cases) < maxAnswers && !slices.Contains(cases, zero) {
		cases = append(cases, zero) // it leads to the branch for all other values
	}
	for _, value := range cases {
		label := strings.ReplaceAll(strings.Trim(signalcheck.Encode(value), `"`), "=", " ")
		if strings.TrimSpace(label) == "" {
			label = "None"
		}
		lines = append(lines, answer(label, value))
	}
	return strings.Join(lines, "\n")
}

// isQuoted reports whether an expression picks a field that has the tag option string.
func isQuoted(e *dag.Expr) bool {
	for e.Op == dag.OpAs {
		e = e.Of
	}
	return e.As != nil && len(e.As.Path) > 0 && e.As.Path[len(e.As.Path)-1].Quoted
}

// spelled returns a value as its field holds it.
func spelled(value any, quoted bool) any {
	if quoted && value != nil {
		return signalcheck.Encode(value)
	}
	return value
}

// nest returns objects that have value at a path. They end before a number, which may be the name
// of a member as well as an index into a list.
func nest(path []string, value any) any {
	switch {
	case len(path) == 0:
		return value
	case len(path) > maxDepth, strings.Trim(path[0], "0123456789") == "":
		return nil
	}
	return map[string]any{path[0]: nest(path[1:], value)}
}

// merge adds next to old, which it may modify. nil stands for a value of unknown type.
func merge(old, next any) any {
	if next == nil {
		return old
	}
	into, _ := old.(map[string]any)
	from, _ := next.(map[string]any)
	if into == nil || from == nil {
		return next
	}
	for name, value := range from {
		into[name] = merge(into[name], value)
	}
	return into
}

func member(value any, name string) any {
	object, _ := value.(map[string]any)
	return object[name]
}

// zeroOf returns the zero value of a scalar's type, and nil for anything else.
func zeroOf(value any) any {
	switch value.(type) {
	case bool:
		return false
	case string:
		return ""
	case json.Number:
		return json.Number("0")
	}
	return nil
}
