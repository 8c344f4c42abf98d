package workflowmodel

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
)

// equal compares decoded JSON documents.
func equal(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, equal)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equal)
	}
	return a == b
}

func text(v any) []byte {
	b, _ := json.Marshal(v) // v was decoded from JSON
	return b
}

func decode[T any](doc []byte) (v T) {
	if err := json.Unmarshal(doc, &v); err != nil {
		panic(err)
	}
	return v
}

// eval computes an expression. Steps that did not succeed are null.
func (j *job) eval(e dag.Expr) any {
	switch e.Op {
	case dag.OpInput:
		return j.input
	case dag.OpConst:
		return decode[any](e.Value)
	case dag.OpStep:
		if s := j.step(e.Step); s.state == succeeded {
			return s.result
		}
	case dag.OpObject:
		object := map[string]any{}
		for _, f := range e.Fields {
			object[f.Name] = j.eval(f.Of)
		}
		return object
	case dag.OpPick:
		v := j.eval(*e.Of)
		for _, name := range strings.Split(e.At, "/")[1:] {
			object, _ := v.(map[string]any)
			v = object[name]
		}
		return v
	case dag.OpFirst:
		for _, x := range e.Any {
			if !j.lacks(x) {
				return j.eval(x)
			}
		}
	case dag.OpChunk, dag.OpFlatten:
		list, _ := j.eval(*e.Of).([]any)
		out := []any{}
		if e.Op == dag.OpChunk {
			for part := range slices.Chunk(list, int(e.N)) {
				out = append(out, part)
			}
			return out
		}
		for _, part := range list {
			items, _ := part.([]any)
			out = append(out, items...)
		}
		return out
	}
	return nil
}

// lacks reports whether an expression needs a step that will never have a result.
func (j *job) lacks(e dag.Expr) bool {
	switch e.Op {
	case dag.OpStep:
		s := j.step(e.Step)
		return s.state == skipped || s.state == dropped
	case dag.OpFirst:
		return !slices.ContainsFunc(e.Any, func(x dag.Expr) bool { return !j.lacks(x) })
	}
	return slices.ContainsFunc(operands(e), j.lacks)
}

func operands(e dag.Expr) []dag.Expr {
	all := slices.Clip(e.Any)
	for _, f := range e.Fields {
		all = append(all, f.Of)
	}
	if e.Of != nil {
		all = append(all, *e.Of)
	}
	return all
}

// refs lists the steps that expressions name.
func (j *job) refs(exprs ...dag.Expr) (steps []*step) {
	for _, e := range exprs {
		if e.Op == dag.OpStep {
			steps = append(steps, j.step(e.Step))
		}
		steps = append(steps, j.refs(operands(e)...)...)
	}
	return steps
}

func subjects(conditions []dag.Condition) (exprs []dag.Expr) {
	for _, c := range conditions {
		exprs = append(exprs, c.Of)
	}
	return exprs
}

func holds(c dag.Condition, v any) bool {
	return slices.ContainsFunc(c.Is, func(is dag.Raw) bool { return equal(v, decode[any](is)) }) != c.Not
}

func readsJobInput(e dag.Expr) bool {
	return e.Op == dag.OpInput || slices.ContainsFunc(operands(e), readsJobInput)
}
