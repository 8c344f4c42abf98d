package sdk

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/sdk/internal/fieldpath"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// Pair is the result of [Zip].
type Pair[A, B any] struct {
	First  A `json:"first"`
	Second B `json:"second"`
}

// Zip is a fan-in of two values. It runs no task and copies no data.
func Zip[A, B any](a Ref[A], b Ref[B]) Ref[Pair[A, B]] {
	return Ref[Pair[A, B]]{at: zip(caller(1), a.at, b.at)}
}

//go:noinline
func zip(at string, a, b anchor) anchor {
	return object(at, []part{{name: "first", of: a}, {name: "second", of: b}})
}

// Field assigns one value of a [Join] to a field of the struct T.
type Field[T any] struct {
	_    [0]func(T)
	part part
}

// part is a Field without its type.
type part struct {
	name string
	of   anchor
	err  error
}

// Join is a fan-in: it combines the results of parallel steps into a struct. Fields of T that no
// [Into] names keep their zero values. It runs no task and copies no data.
func Join[T any](fields ...Field[T]) Ref[T] {
	parts := make([]part, len(fields))
	for i, f := range fields {
		parts[i] = f.part
	}
	return Ref[T]{at: object(caller(1), parts)}
}

// Into assigns a value to a field of T. field returns the address of that field in its argument,
// which lets the compiler check the name and type:
//
//	sdk.Into(words, func(r *Report) *Counts { return &r.Words })
func Into[T, F any](r Ref[F], field func(*T) *F) Field[T] {
	return Field[T]{part: newPart(r.at, selectorOf(field))}
}

func newPart(of anchor, field fieldpath.Func) part {
	at := caller(2)
	f, err := resolveField(field, false, at)
	if err == nil && len(f.Names) > 1 {
		err = fmt.Errorf("the function must return the address of a field of %v that is encoded as JSON, and is not nested", field.Owner)
	}
	if err != nil {
		return part{of: of, err: fmt.Errorf("%s: Into: %w", at, err)}
	}
	if f.Path[0].Quoted {
		of.expr = as(of.expr, &dag.As{Kind: dag.KindQuoted})
	}
	return part{name: f.Names[0], of: of}
}

//go:noinline
func selectorOf[T, F any](field func(*T) *F) fieldpath.Func {
	return fieldpath.Func{Owner: pointee((*T)(nil)), Call: func(owner any) any { return field(owner.(*T)) }}
}

// resolveField is fieldpath.Func.Resolve, with a warning if the result is in doubt.
func resolveField(field fieldpath.Func, encoded bool, at string) (fieldpath.Field, error) {
	f, err := field.Resolve(encoded)
	if err == nil && f.Doubt != nil {
		warn.Once(slog.Default(), at, "fanfold: the cluster may not find a selected field: return it from a task instead", "at", at, "error", f.Doubt)
	}
	return f, err
}

// object builds a JSON object from parts.
func object(at string, parts []part) anchor {
	b, err := commonBuilder(at, parts)
	if b == nil {
		return anchor{err: err}
	}
	bad := len(parts) == 0
	seen := map[string]bool{}
	e := dag.Expr{Op: dag.OpObject}
	for _, p := range parts {
		owner, err := p.of.live(at)
		switch {
		case p.err != nil:
			b.errs = append(b.errs, p.err)
			bad = true
		case err != nil:
			b.report(err)
			bad = true
		case owner != b:
			b.fail(at, "field %s has a Ref of workflow %s: %s", p.name, owner.name, passAsInput)
			bad = true
		case seen[p.name]:
			b.fail(at, "field %s is given twice", p.name)
			bad = true
		}
		seen[p.name] = true
		e.Fields = append(e.Fields, dag.Field{Name: p.name, Of: p.of.expr})
	}
	if bad {
		return b.failed()
	}
	return anchor{b: b, expr: e}
}

// commonBuilder returns the innermost live builder among the parts. Errors are reported to it: if
// there are several, a nested workflow has captured a Ref of the enclosing one.
func commonBuilder(at string, parts []part) (b *builder, err error) {
	err = fmt.Errorf("%s: Join has no fields", at)
	for _, p := range parts {
		if p.of.b == nil || p.of.b.done {
			_, err = p.of.live(at)
		} else if b == nil || p.of.b.serial > b.serial {
			b = p.of.b
		}
	}
	if b != nil {
		return b, nil
	}
	return nil, err
}

// Const returns a constant: a value that is known when the workflow is built, such as a list of
// inputs. at may be any Ref of the workflow, and does not become a dependency.
func Const[T any](at Anchor, v T) Ref[T] {
	return Ref[T]{at: constant(at, caller(1), (*T)(nil), v)}
}

func constant(near Anchor, at string, typ, v any) anchor {
	b, err := near.anchor().live(at)
	if err != nil {
		return anchor{b: near.anchor().b, err: err}
	}
	data, err := jsontype.Marshal(pointee(typ), v)
	if err != nil {
		b.fail(at, "Const: %v", err)
		return b.failed()
	}
	return anchor{b: b, expr: dag.Expr{Op: dag.OpConst, Value: data}}
}

// Pick selects a field of a struct value. It runs no task and copies no data. field returns the
// field's address, as in [Into]:
//
//	sdk.Pick(order, func(o *Order) *string { return &o.Customer })
//
// The field may be nested, also behind pointers. Its value is what a task would decode: names match
// as in encoding/json, and a field that is missing, or behind a nil pointer, is zero.
//
// field runs only while the workflow is built, on sample values, so it cannot compute anything. A
// function that is seen to choose between fields is a build error. So is an assignment to the
// field, which no job would see.
//
// If the struct has JSON methods, a sample shows where they store the field. It is a build error if
// they transform the field, or write it under a name that they do not read. If the sample does not
// show the field, its usual name applies with a warning, or in a nested struct a build error. A
// time that the struct reads only in its own layout can be passed to tasks, but not to [Switch],
// [About] or [Into].
func Pick[T, F any](v Ref[T], field func(*T) *F) Ref[F] {
	return Ref[F]{at: pickField(v.at, caller(1), selectorOf(field))}
}

func pickField(v anchor, at string, field fieldpath.Func) anchor {
	b, err := v.live(at)
	if err != nil {
		return anchor{b: v.b, err: err}
	}
	f, err := resolveField(field, mayBeEncoded(&v.expr), at)
	if err != nil {
		b.fail(at, "Pick: %v", err)
		return b.failed()
	}
	if f.Assigned {
		b.fail(at, "Pick: the function changes the field that it selects, but no job sees that change: %s",
			fieldpath.LogicAdvice)
		return b.failed()
	}
	picked := dag.Pick(v.expr, dag.Pointer(f.Names...))
	picked.As = &dag.As{Path: f.Path}
	return anchor{b: b, expr: picked, respelled: f.Respelled}
}

// Chunk splits a list into lists of n items; the last may be shorter. It runs no task and copies no
// data.
func Chunk[T any](in Ref[[]T], n int) Ref[[][]T] {
	return Ref[[][]T]{at: chunk(in.at, caller(1), (*[]T)(nil), n)}
}

func chunk(in anchor, at string, list any, n int) anchor {
	if b, err := in.live(at); err == nil && (n < 1 || n > 1<<20) {
		b.fail(at, "Chunk: %d items is not between 1 and 1,048,576", n)
		return b.failed()
	}
	return listExpr(in, at, checkList(pointee(list)), dag.Expr{Op: dag.OpChunk, N: uint32(n)})
}

// Flatten concatenates a list of lists. It runs no task and copies no data.
func Flatten[T any](in Ref[[][]T]) Ref[[]T] {
	return Ref[[]T]{at: flatten(in.at, caller(1), (*[][]T)(nil))}
}

func flatten(in anchor, at string, lists any) anchor {
	t := pointee(lists)
	return listExpr(in, at, errors.Join(checkList(t), checkList(t.Elem())), dag.Expr{Op: dag.OpFlatten})
}

func listExpr(in anchor, at string, check error, e dag.Expr) anchor {
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	if check != nil {
		b.failAll(at, []error{check})
		return b.failed()
	}
	e.Of = &in.expr
	return anchor{b: b, expr: e}
}

// The cluster reads some values itself: those of conditions, subjects and fairness keys. A graph
// names their Go types (dag.As), so that the cluster sees what a task would decode.

// as wraps an expression in a dag.OpAs.
func as(e dag.Expr, t *dag.As) dag.Expr { return dag.Expr{Op: dag.OpAs, Of: &e, As: t} }

// markConditions tells the cluster which conditions test the result of a task. Only the finished
// graph shows that, because the input of a nested workflow may be such a result.
func (b *builder) markConditions() {
	var origins *origins
	mark := func(all []dag.Condition) {
		for i := range all {
			of := &all[i].Of
			if of.Op != dag.OpAs {
				continue
			}
			if origins == nil {
				origins = newOrigins(b.steps)
			}
			t := *of.As // nested workflows share theirs
			t.Written = origins.fromTasks(of, nil)
			of.As = &t
		}
	}
	for i := range b.steps {
		mark(b.steps[i].When)
	}
	if b.again != nil {
		mark(b.again.When)
	}
}

// origins traces the values of a graph back to the steps that produce them.
type origins struct {
	steps    map[string]*dag.Step
	children map[string]*dag.Graph // by step, as far as they were needed
}

func newOrigins(steps []dag.Step) *origins {
	o := &origins{steps: make(map[string]*dag.Step), children: make(map[string]*dag.Graph)}
	for i := range steps {
		o.steps[steps[i].Name] = &steps[i]
	}
	return o
}

// fromTasks reports whether the part of e at path always comes from the result of a task.
func (o *origins) fromTasks(e *dag.Expr, path []string) bool {
	all := true
	e.Sources(path, func(source *dag.Expr, path []string) {
		all = all && source.Op == dag.OpStep && o.stepFromTasks(o.steps[source.Step], path)
	})
	return all
}

func (o *origins) stepFromTasks(s *dag.Step, path []string) bool {
	switch {
	case s == nil || (s.Options.Settled && (len(path) == 0 || path[0] != "value")):
		return false
	case s.Kind == dag.StepSome:
		return len(path) >= 2 && o.fromTasks(&s.Input, path[2:]) // below /values/0
	case s.Kind != dag.StepJob:
		return s.Kind == dag.StepTask || s.Kind == dag.StepFold
	case s.Options.Settled:
		path = path[1:]
	}
	if o.children[s.Name] == nil {
		o.children[s.Name], _ = dag.Decode(s.Graph) // it was validated when it was built
	}
	child := o.children[s.Name]
	return child != nil && newOrigins(child.Steps).fromTasks(&child.Output, path)
}

// resolvePartition finds the field of PartitionBy in a task's input type. Without it, all tasks would
// share one fairness key.
func (s *settings) resolvePartition(in reflect.Type) {
	s.options.PartitionAs = nil
	if s.options.PartitionBy == "" {
		return
	}
	var err error
	if s.options.PartitionAs, err = fieldpath.Lookup(in, s.options.PartitionBy); err != nil {
		s.fail("PartitionBy(%q): %w", s.options.PartitionBy, err)
	}
}

// anyCase returns a type under which a pointer matches names in any case, for a step whose Go type
// is not at hand.
func anyCase(pointer string) *dag.As {
	t := new(dag.As)
	for _, token := range strings.Split(pointer, "/")[1:] {
		_, err := strconv.Atoi(token)
		t.Path = append(t.Path, dag.Member{Exact: err == nil})
	}
	return t
}

// splitGraph returns the two forms in which a plan holds its graph. A plan is a stored result, and
// journals have its checksum, so its encoding must not change. typed is nil if there is only one
// form.
func splitGraph(graph []byte) (plain, typed []byte) {
	if !bytes.Contains(graph, []byte(`as":`)) {
		return graph, nil
	}
	key := sha256.Sum256(graph)
	plain, ok := overrides.get(key)
	if !ok {
		plain = dag.WithoutTypes(graph)
		overrides.put(key, plain)
	}
	if plain == nil {
		return graph, nil
	}
	return plain, graph
}

// encodeGraph encodes a graph and validates it by decoding the result, as the server does. It
// leaves out the types if only they make the graph too large or too deep.
func encodeGraph(g *dag.Graph) (*dag.Graph, []byte, error) {
	data := dag.Encode(g)
	checked, err := dag.Decode(data)
	if err == nil {
		return checked, data, nil
	}
	plain := dag.WithoutTypes(data)
	checked, plainErr := dag.Decode(plain)
	if plainErr != nil {
		return nil, nil, wording.Error(err)
	}
	warn.Once(slog.Default(), g.Name, "fanfold: a workflow is too large to carry its Go types, so its conditions compare raw JSON",
		"workflow", g.Name, "error", err)
	return checked, plain, nil
}

// mayBeEncoded reports whether a value may have been encoded from its Go type, and is not an object
// that the cluster builds for a Join.
func mayBeEncoded(e *dag.Expr) bool {
	encoded := false
	e.Sources(nil, func(source *dag.Expr, _ []string) { encoded = encoded || source.Op != dag.OpObject })
	return encoded
}

var boolType = fieldpath.Scalar(reflect.TypeFor[bool]())
