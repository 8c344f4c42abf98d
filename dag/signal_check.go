package dag

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag/portable"
)

// Suits returns an error if a signal's value has the wrong JSON type for a condition that tests it.
// Otherwise the condition would fail the job or silently not match, for example for "true" instead
// of true, or for true instead of an object that contains the answer.
func (g *Graph) Suits(signal string, value []byte) error {
	var all []Condition
	for i := range g.Steps {
		all = append(all, g.Steps[i].When...)
	}
	if g.Again != nil {
		all = append(all, g.Again.When...)
	}
	value = bytes.TrimSpace(value)
	if bytes.HasPrefix(value, encodedMark) {
		return nil
	}
	r := signalResolver{graph: g, signal: signal, value: value}
	for i := range all {
		check := r.checkUntyped
		if all[i].Of.Op == OpAs && !isNull(value) {
			check = r.checkTyped
		}
		if err := check(&all[i]); err != nil {
			return fmt.Errorf("the job branches on the signal %s: %w", signal, err)
		}
	}
	return nil
}

// signalResolver resolves the steps that wait for one signal to its value. The job's other steps
// count as skipped, and its input is null.
type signalResolver struct {
	graph  *Graph
	signal string
	value  []byte
}

func (r signalResolver) Skipped(id StepID) bool {
	s := r.graph.Step(id)
	return s.Kind != StepSignal || s.Task != r.signal
}

func (r signalResolver) IsList(*Expr) bool { return false }

func (r signalResolver) Elements(*Expr) (Elements, error) { return nil, errors.ErrUnsupported }

func (r signalResolver) Document(e *Expr) (Document, error) {
	switch e.Op {
	case OpConst:
		return Bytes(e.Value), nil
	case OpStep:
		return Bytes(slices.Concat([]byte(`{"value":`), r.value, []byte("}"))), nil
	}
	return Bytes(null), nil
}

// checkTyped evaluates a condition that tests the signal's value, to find a value of the wrong
// type.
func (r signalResolver) checkTyped(c *Condition) error {
	var names []string
	c.Of.Sources(nil, func(source *Expr, path []string) {
		if r.isResult(source) && len(path) > 0 && path[0] == "value" {
			names = path
		}
	})
	if names == nil {
		return nil
	}
	var wrong *typeError
	switch _, err := c.Holds(r); {
	case !errors.As(err, &wrong):
		return nil
	case wrong.onPath:
		return wrongPart(nil, wrong.why)
	}
	return wrongPart(names[1:], wrong.why)
}

// checkUntyped compares the JSON type of what a condition tests with those of its cases.
func (r signalResolver) checkUntyped(c *Condition) error {
	of := c.Of.untyped()
	at, ok := strings.CutPrefix(of.At, "/value")
	if !ok || (at != "" && at[0] != '/') || of.Op != OpPick || !r.isResult(of.Of) {
		return nil
	}
	names := pointerTokens(at)
	if at != "" && kindOf(r.value) != "an object" {
		return wrongPart(nil, portable.Errorf("must be an object with the field %.80q, but is %s", names[0], describeValue(r.value)))
	}
	part := Part(r.value, at)
	// An omitted member stands for the zero value of its type.
	if (at != "" && isNull(part)) || slices.ContainsFunc(c.Is, func(is Raw) bool { return kindOf(is) == kindOf(part) }) {
		return nil
	}
	return wrongPart(names, fmt.Errorf("must be %s, but is %s", kindOf(c.Is[0]), describeValue(part)))
}

func wrongPart(names []string, why error) error {
	if len(names) == 0 {
		return fmt.Errorf("its value %w", why)
	}
	return fmt.Errorf("its field %s %w", strings.Join(names, "."), why)
}

// isResult reports whether e is the result of a step that waits for the signal, or an OpFirst that
// includes one.
func (r signalResolver) isResult(e *Expr) bool {
	if e.Op == OpFirst {
		return slices.ContainsFunc(e.Any, func(x Expr) bool { return r.isResult(&x) })
	}
	return e.Op == OpStep && !r.Skipped(e.id)
}

func kindOf(value []byte) string {
	if len(value) == 0 {
		return "nothing"
	}
	switch value[0] {
	case '{':
		return "an object"
	case '[':
		return "a list"
	case '"':
		return "a string"
	case 't', 'f':
		return "true or false"
	case 'n':
		return null
	}
	return "a number"
}
