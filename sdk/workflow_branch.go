package sdk

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/fieldpath"
)

// isTrue is the condition that a value is true.
func isTrue(v anchor) dag.Condition {
	return dag.Condition{Of: as(v.expr, boolType), Is: []dag.Raw{dag.Raw("true")}}
}

// If is a conditional branch. It runs the "yes" branch on the input if cond is true, and the "no"
// branch otherwise. It returns the result of the branch that ran. The steps of the other branch are
// SKIPPED.
//
// If cond is a field of a task's result, an attempt whose result lacks that field fails, as after a
// rename. A field with omitempty or omitzero may be missing, and is then false.
//
// The cluster evaluates cond, so a [Codec] never encodes it. Take it from a task that returns a
// bool, or select it with [Pick]; see also [Failed]. A value that Go could not decode as a bool
// fails the job. Clusters below version 6 compare the raw JSON instead.
func If[In, Out any](cond Ref[bool], in Ref[In], yes, no Unit[In, Out]) Ref[Out] {
	return Ref[Out]{at: addIf(caller(1), cond.at, in.at, yes.definition(), no.definition())}
}

func addIf(at string, cond, in anchor, yes, no definition) anchor {
	is, not := isTrue(cond), isTrue(cond)
	not.Not = true
	return choose(at, "If", cond, in, []branch{{when: is, unit: yes}, {when: not, unit: no}})
}

// When runs u on the input if cond is true. Otherwise u's steps are SKIPPED and the result is nil.
func When[In, Out any](cond Ref[bool], in Ref[In], u Unit[In, Out]) Ref[*Out] {
	return Ref[*Out]{at: addWhen(caller(1), cond.at, in.at, u.definition())}
}

func addWhen(at string, cond, in anchor, u definition) anchor {
	return choose(at, "When", cond, in, []branch{{when: isTrue(cond), unit: u}, {value: dag.Const([]byte("null"))}})
}

// WhenOr runs u on the input if cond is true. Otherwise u's steps are SKIPPED and the result is the
// given fallback value, which must come from the input or an earlier step.
func WhenOr[In, Out any](cond Ref[bool], in Ref[In], u Unit[In, Out], or Ref[Out]) Ref[Out] {
	return Ref[Out]{at: addWhenOr(caller(1), cond.at, in.at, u.definition(), or.at)}
}

func addWhenOr(at string, cond, in anchor, u definition, or anchor) anchor {
	if owner, err := or.live(at); err != nil || owner != in.b {
		if b, err := in.live(at); err == nil {
			b.fail(at, "WhenOr: the fallback value does not belong to this workflow")
			return b.failed()
		}
	}
	return choose(at, "WhenOr", cond, in, []branch{{when: isTrue(cond), unit: u}, {value: or.expr}})
}

// Case is one branch of a [Switch].
type Case[K, In, Out any] struct {
	key  K
	unit Unit[In, Out]
}

// On returns the case of a [Switch] that runs u for key.
func On[K, In, Out any](key K, u Unit[In, Out]) Case[K, In, Out] {
	return Case[K, In, Out]{key, u}
}

// Switch is a multi-way branch. It runs the case whose key equals the given value, or the
// "otherwise" branch if no case matches. Keys are strings, integers or bools, or types with a
// MarshalText method, which are compared by that text. The rules of [If] apply.
func Switch[K comparable, In, Out any](on Ref[K], in Ref[In], otherwise Unit[In, Out], cases ...Case[K, In, Out]) Ref[Out] {
	var keys []any
	var units []definition
	for _, c := range cases {
		keys = append(keys, c.key)
		units = append(units, c.unit.definition())
	}
	return Ref[Out]{at: addSwitch(caller(1), on.at, in.at, (*K)(nil), keys, units, otherwise.definition())}
}

// addSwitch adds a branch that runs units[i] for each keys[i]. For keyType, see pointee.
func addSwitch(at string, on, in anchor, keyType any, keys []any, units []definition, otherwise definition) anchor {
	b, err := on.live(at)
	if err != nil {
		return anchor{b: on.b, err: err}
	}
	if len(keys) == 0 {
		b.fail(at, "Switch has no cases: add one with On")
		return b.failed()
	}
	if on.respelled {
		b.fail(at, "Switch: %v", errRespelled)
		return b.failed()
	}
	branches := make([]branch, 0, len(keys)+1)
	value := as(on.expr, fieldpath.Scalar(pointee(keyType)))
	other := dag.Condition{Of: value, Not: true}
	seen := make(map[any]bool)
	for i, key := range keys {
		docs, err := fieldpath.Encodings(key)
		if err != nil {
			b.fail(at, "Switch: %v", err)
			return b.failed()
		}
		if seen[key] {
			b.fail(at, "Switch has two cases for %v", key)
		}
		seen[key] = true
		other.Is = append(other.Is, docs...)
		branches = append(branches, branch{when: dag.Condition{Of: value, Is: docs}, unit: units[i]})
	}
	return choose(at, "Switch", on, in, append(branches, branch{when: other, unit: otherwise}))
}

// branch is one alternative of a choice: steps that run if a condition holds or, if unit is nil, an
// existing value.
type branch struct {
	when  dag.Condition
	unit  definition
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
		b.fail(at, "%s: the condition is a Ref of workflow %s, and the input one of workflow %s: %s", verb, owner.name, b.name, passAsInput)
		return b.failed()
	}
	first := dag.Expr{Op: dag.OpFirst}
	outer := b.when
	defer func() { b.when = outer }()
	for _, br := range branches {
		if br.unit == nil {
			first.Any = append(first.Any, br.value)
			continue
		}
		b.when = append(outer[:len(outer):len(outer)], br.when)
		began := len(b.steps)
		out := br.unit.addTo(in, at, nil)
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

// Some is the result of [SomeOf].
type Some[T any] struct {
	// Values are the winning values, in the order of the list given to SomeOf.
	Values []T `json:"values"`
	// Of holds their positions in that list, starting at 0.
	Of []int `json:"of"`
}

// FirstOf races several branches and returns the value that is available first.
//
// The losing branches are canceled and compensated ([WithUndo]), unless the race has [LetRun]. A
// branch that fails is ignored as long as another can still succeed.
//
// Branches that begin with a wait for a signal form a select: the oldest signal chooses its branch,
// and the others stop waiting. [SomeOf] consumes the n oldest signals that are for different
// branches, and with LetRun every branch consumes its own. A branch that begins with a task, or has
// a second wait, is outside the select. If it can still win when the chosen branch fails, the race
// continues, and the signal counts as consumed.
func FirstOf[T any](values []Ref[T], opts ...SomeOption) Ref[T] {
	return Ref[T]{at: addFirst(caller(1), anchorsOf(values), opts)}
}

func addFirst(at string, values []anchor, opts []SomeOption) anchor {
	some := addSome(at, "FirstOf", 1, values, opts)
	if some.err == nil {
		some.expr = dag.Pick(some.expr, "/values/0")
	}
	return some
}

// SomeOf is like [FirstOf], but waits for the first n values.
func SomeOf[T any](n int, values []Ref[T], opts ...SomeOption) Ref[Some[T]] {
	return Ref[Some[T]]{at: addSome(caller(1), "SomeOf", n, anchorsOf(values), opts)}
}

func anchorsOf[T any](refs []Ref[T]) []anchor {
	anchors := make([]anchor, len(refs))
	for i := range refs {
		anchors[i] = refs[i].at
	}
	return anchors
}

func addSome(at, verb string, n int, values []anchor, opts []SomeOption) anchor {
	if len(values) == 0 {
		return anchor{err: fmt.Errorf("%s: %s has no values to wait for", at, verb)}
	}
	in := values[0]
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	if n < 1 || n > len(values) || len(values) > dag.MaxSome {
		b.fail(at, "%s cannot wait for %d of %d values: it needs at least 1 and at most all, and takes up to %d", verb, n, len(values), dag.MaxSome)
		return b.failed()
	}
	var s settings
	for _, o := range opts {
		o.someOption(&s)
	}
	b.failAll(at, s.errs)
	first := dag.Expr{Op: dag.OpFirst}
	for _, v := range values {
		owner, err := v.live(at)
		if err != nil {
			return anchor{b: b, err: err}
		}
		if owner != b {
			b.fail(at, "%s has a Ref of workflow %s: %s", verb, owner.name, passAsInput)
			return b.failed()
		}
		if !refersToSteps(&v.expr) {
			b.fail(at, "%s has a value that no step produces, so it would always win", verb)
			return b.failed()
		}
		first.Any = append(first.Any, v.expr)
	}
	s.options.Need = uint32(n)
	return b.addStep(at, dag.Step{Name: b.stepName(at, s.name, "some"), Kind: dag.StepSome, Input: first, Options: s.options})
}

// LetRun lets the losing branches of [FirstOf] or [SomeOf] run to their end, without compensation.
// The job finishes after them, and their failure does not fail it.
//
// If the race is inside another race, its losers are canceled only if it is itself on a losing
// branch of the outer one.
func LetRun() SomeOnly {
	return func(s *settings) { s.options.LetRun = true }
}
