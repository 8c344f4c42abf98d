package sdk

import (
	"encoding/json"
	"reflect"

	"github.com/fanfold/fanfold/dag"
)

// Pick selects a field of a struct value, which may be nested. It runs no task and copies no data.
// field returns the field's address, as in [Into]:
//
//	sdk.Pick(order, func(o *Order) *string { return &o.Customer })
func Pick[T, F any](v Ref[T], field func(*T) *F) Ref[F] {
	at := caller(1)
	b, err := v.at.live(at)
	if err != nil {
		return ref[F](anchor{b: v.at.b, err: err})
	}
	pointer, err := fieldPointer(field)
	if err != nil {
		b.fail(at, "Pick: %v", err)
		return ref[F](b.failed())
	}
	return ref[F](anchor{b: b, expr: dag.Pick(v.at.expr, pointer)})
}

// isTrue is the condition that a value is true.
func isTrue(v Ref[bool]) dag.Condition {
	return dag.Condition{Of: v.at.expr, Is: []dag.Raw{dag.Raw("true")}}
}

// If is a conditional branch. It runs yes on in if cond is true, and no otherwise, and returns the
// result of the branch that ran. The steps of the other branch are SKIPPED.
//
// The cluster evaluates cond, so a [Codec] never encodes it. Take it from a task that returns a
// bool, or select it with [Pick].
func If[In, Out any](cond Ref[bool], in Ref[In], yes, no Unit[In, Out]) Ref[Out] {
	at := caller(1)
	is, not := isTrue(cond), isTrue(cond)
	not.Not = true
	return ref[Out](choose(at, "If", cond.at, in.at, []branch{{when: is, add: yes.addTo}, {when: not, add: no.addTo}}))
}

// When runs u on in if cond is true. Otherwise u's steps are SKIPPED and the result is nil.
func When[In, Out any](cond Ref[bool], in Ref[In], u Unit[In, Out]) Ref[*Out] {
	at := caller(1)
	return ref[*Out](choose(at, "When", cond.at, in.at, []branch{{when: isTrue(cond), add: u.addTo}, {value: dag.Const([]byte("null"))}}))
}

// WhenOr runs u on in if cond is true. Otherwise u's steps are SKIPPED and the result is the
// fallback value or, which must come from the input or an earlier step.
func WhenOr[In, Out any](cond Ref[bool], in Ref[In], u Unit[In, Out], or Ref[Out]) Ref[Out] {
	at := caller(1)
	if owner, err := or.at.live(at); err != nil || owner != in.at.b {
		if b, err := in.at.live(at); err == nil {
			b.fail(at, "WhenOr: the fallback value does not belong to this workflow")
			return ref[Out](b.failed())
		}
	}
	return ref[Out](choose(at, "WhenOr", cond.at, in.at, []branch{{when: isTrue(cond), add: u.addTo}, {value: or.at.expr}}))
}

// Case is one branch of a [Switch].
type Case[K, In, Out any] struct {
	keys []K
	unit Unit[In, Out]
}

// On returns the case of a [Switch] that runs u for key.
func On[K, In, Out any](key K, u Unit[In, Out]) Case[K, In, Out] {
	return Case[K, In, Out]{[]K{key}, u}
}

// Switch is a multi-way branch. It runs the case whose key equals on, or otherwise if no case
// matches. Keys are strings, integers or bools. The rules of [If] apply.
func Switch[K comparable, In, Out any](on Ref[K], in Ref[In], otherwise Unit[In, Out], cases ...Case[K, In, Out]) Ref[Out] {
	at := caller(1)
	b, err := on.at.live(at)
	if err != nil {
		return ref[Out](anchor{b: on.at.b, err: err})
	}
	branches := make([]branch, 0, len(cases)+1)
	other := dag.Condition{Of: on.at.expr, Not: true}
	seen := make(map[K]bool)
	for _, c := range cases {
		is := dag.Condition{Of: on.at.expr}
		for _, key := range c.keys {
			doc, err := json.Marshal(key)
			if err != nil || !isSwitchKey(reflect.TypeOf(key)) {
				b.fail(at, "Switch: %v is not a string, integer or bool", key)
				return ref[Out](b.failed())
			}
			if seen[key] {
				b.fail(at, "Switch has two cases for %v", key)
			}
			seen[key] = true
			is.Is, other.Is = append(is.Is, doc), append(other.Is, doc)
		}
		branches = append(branches, branch{when: is, add: c.unit.addTo})
	}
	if len(cases) == 0 {
		b.fail(at, "Switch has no cases: add one with On")
		return ref[Out](b.failed())
	}
	return ref[Out](choose(at, "Switch", on.at, in.at, append(branches, branch{when: other, add: otherwise.addTo})))
}

// isSwitchKey reports whether the cluster can compare values of type t.
func isSwitchKey(t reflect.Type) bool {
	if t == nil || implements(t, jsonMarshaler) {
		return false
	}
	switch t.Kind() {
	case reflect.Bool, reflect.String:
		return true
	}
	return t.Kind() >= reflect.Int && t.Kind() <= reflect.Uintptr || implements(t, textMarshaler)
}

// branch is one alternative of a choice: steps that run if a condition holds or, if add is nil, an
// existing value.
type branch struct {
	when  dag.Condition
	add   func(in anchor, at string, opts []StepOption) anchor
	value dag.Expr
}

// choose adds every branch under its condition, and returns the result of the one that is taken.
func choose(at, verb string, on, in anchor, branches []branch) anchor {
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	owner, err := on.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	if owner != b {
		b.fail(at, "%s: the condition is a Ref of workflow %s", verb, owner.name)
		return b.failed()
	}
	first := dag.Expr{Op: dag.OpFirst}
	outer := b.when
	defer func() { b.when = outer }()
	for _, br := range branches {
		if br.add == nil {
			first.Any = append(first.Any, br.value)
			continue
		}
		b.when = append(outer[:len(outer):len(outer)], br.when)
		began := len(b.steps)
		out := br.add(in, at, nil)
		if out.err != nil {
			return out
		}
		mine := make(map[string]bool)
		for i := range b.steps[began:] {
			mine[b.steps[began+i].Name] = true
		}
		if !requiresAny(&out.expr, mine) {
			b.fail(at, "%s: a branch returns a value that none of its steps produces: return it from a task", verb)
			return b.failed()
		}
		first.Any = append(first.Any, out.expr)
	}
	return anchor{b: b, expr: first}
}

// requiresAny reports whether e has no value unless one of the given steps runs.
func requiresAny(e *dag.Expr, steps map[string]bool) bool {
	if e.Op == dag.OpStep {
		return steps[e.Step]
	}
	if e.Op == dag.OpFirst {
		for i := range e.Any {
			if !requiresAny(&e.Any[i], steps) {
				return false
			}
		}
		return true
	}
	for i := range e.Fields {
		if requiresAny(&e.Fields[i].Of, steps) {
			return true
		}
	}
	return e.Of != nil && requiresAny(e.Of, steps)
}
