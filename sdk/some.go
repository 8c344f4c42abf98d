package sdk

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
)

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
			b.fail(at, "%s has a Ref of workflow %s", verb, owner.name)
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
func LetRun() SomeOnly {
	return func(s *settings) { s.options.LetRun = true }
}
