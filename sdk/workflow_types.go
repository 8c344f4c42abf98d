package sdk

import (
	"bytes"
	"crypto/sha256"
	"log/slog"
	"reflect"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/selector"
)

// The cluster reads some values itself: those of conditions, subjects and fairness keys. A graph
// names their Go types (dag.As), so that the cluster sees what a task would decode.

// StrictConditions makes a job fail if a condition tests a field that a task's result lacks
// although its Go type always writes it, as after the field was renamed in a deploy. By default the
// field counts as zero, and the job's log and attempt history get a warning.
//
// The option covers nested workflows but not child jobs. It requires cluster version 6.
func StrictConditions() WorkflowOption { return strictConditions{} }

type strictConditions struct{}

func (strictConditions) workflowOption(s *settings) { s.strict = true }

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
			t.Written, t.Strict = origins.fromTasks(of, nil), t.Strict || b.defaults.strict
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
	case s == nil || s.Options.Settled && (len(path) == 0 || path[0] != "value"):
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

// partitionType returns the type along a PartitionBy pointer into the task's input, or nil.
func (c *taskCore) partitionType(pointer string) *dag.As {
	if pointer == "" {
		return nil
	}
	t, err := selector.Lookup(c.in, pointer)
	if err != nil { // other submitters may send more than the type declares
		warnOnce(slog.Default(), c.name+pointer, "fanfold: PartitionBy finds no fairness key in the task's input type",
			"task", c.name, "declared", c.at, "pointer", pointer, "error", err)
	}
	return t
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

// splitGraph returns the two forms in which a graph is sent. A cluster below version 6 uses plain
// and ignores typed, so the client need not know the version. typed is nil if there is only one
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
		return nil, nil, err
	}
	warnOnce(slog.Default(), g.Name, "fanfold: a workflow is too large to carry its Go types, so its conditions compare raw JSON",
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

var boolType = selector.Scalar(reflect.TypeFor[bool]())
