package dag

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// Suits returns an error if a signal's value has the wrong JSON type for a condition that tests it.
// Otherwise the condition would silently not match, for example for "true" instead of true, or for
// true instead of an object that contains the answer.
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
	for i := range all {
		at, ok := strings.CutPrefix(all[i].Of.At, "/value")
		ok = ok && (at == "" || at[0] == '/')
		if !ok || all[i].Of.Op != OpPick || !g.isSignalResult(all[i].Of.Of, signal) {
			continue
		}
		if at != "" && kindOf(value) != "an object" {
			return fmt.Errorf("the signal %s brings %.40s, and the job goes on by %s in it: send an object that has it",
				signal, value, strings.TrimPrefix(at, "/"))
		}
		part, is := Part(value, at), all[i].Is
		// An omitted member stands for the zero value of its type.
		if at != "" && kindOf(part) == "null" {
			continue
		}
		if !slices.ContainsFunc(is, func(r Raw) bool { return kindOf(r) == kindOf(part) }) {
			return fmt.Errorf("the job goes on by %s of the signal %s, which is %.40s and has to be %s",
				strings.TrimPrefix(all[i].Of.At, "/"), signal, part, kindOf(is[0]))
		}
	}
	return nil
}

// isSignalResult reports whether e is the result of a step that waits for the signal, or an OpFirst
// that includes one.
func (g *Graph) isSignalResult(e *Expr, signal string) bool {
	if e.Op == OpFirst {
		return slices.ContainsFunc(e.Any, func(x Expr) bool { return g.isSignalResult(&x, signal) })
	}
	return e.Op == OpStep && g.Steps[e.id].Kind == StepSignal && g.Steps[e.id].Task == signal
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
		return "null"
	}
	return "a number"
}
