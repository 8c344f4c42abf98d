package dag

import (
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag/portable"
)

// validate reports every problem of g except for the order of its steps. Precondition: all
// expressions have been copied by copyExpr, so they are finite.
func validate(g *Graph, p *problems, depth int) {
	if !ValidName(g.Name) {
		p.addf(nil, "the workflow's name is %.80q: %s", g.Name, nameRule)
	}
	switch {
	case len(g.Steps) == 0:
		p.addf(nil, "the workflow has no steps: add at least one task")
	case len(g.Steps) > MaxSteps:
		p.addf(nil, "the workflow has %d steps, the limit is %d: use a map for work of one kind, or split the workflow", len(g.Steps), MaxSteps)
		return
	}
	index := indexSteps(g)
	for i := range g.Steps {
		s := &g.Steps[i]
		c := checker{problems: p, place: s, index: index, depth: depth}
		if index[s.Name] != StepID(i) {
			c.addf("there are two steps of this name: rename one")
		}
		c.step(s)
	}
	validateFinally(g, index, p)
	if g.Again != nil {
		c := checker{problems: p, place: againPlace, index: index}
		c.again(g.Again)
	}
	c := checker{problems: p, place: outputPlace, index: index}
	if g.Output.Op == "" {
		c.addf("is not set: say what the job returns, for example the last step's result")
		return
	}
	c.expr(&g.Output)
	c.refs()
}

// checker validates one step, the output, or Again.
type checker struct {
	*problems
	place *Step
	index map[string]StepID
	named map[string]bool // steps referred to
	depth int             // nesting of this graph as a child workflow
}

func (c *checker) addf(format string, args ...any) { c.problems.addf(c.place, format, args...) }

func (c *checker) step(s *Step) {
	if !ValidName(s.Name) {
		c.addf("the step's name is wrong: %s", nameRule)
	}
	if !ValidName(s.Task) && s.Kind != StepSome && s.Kind != StepExpand {
		c.addf("the task's name is %.80q: %s", s.Task, nameRule)
	}
	if s.Merge != "" && !ValidName(s.Merge) {
		c.addf("the merge task's name is %.80q: %s", s.Merge, nameRule)
	}
	for _, types := range []string{s.Types, s.MergeTypes} {
		if len(types) > MaxName || !utf8.ValidString(types) {
			c.addf("a fingerprint of types has %d bytes or is not UTF-8: at most %d bytes of text", len(types), MaxName)
		}
	}
	switch s.Kind {
	case StepTask, StepSignal, StepJob, StepExpand, StepSome:
	case StepCompensate:
		if c.depth > 0 {
			c.addf("the kind %s is reserved for compensation jobs", s.Kind)
		}
	case StepMap, StepFold, StepJobs:
		c.list(&s.Input, "a "+string(s.Kind))
	default:
		c.addf("the kind is %.80q: use %s, %s, %s, %s, %s, %s, %s or %s",
			s.Kind, StepTask, StepMap, StepFold, StepSignal, StepJob, StepJobs, StepExpand, StepSome)
	}
	if s.Kind != StepFold && (s.Merge != "" || s.MergeTypes != "") {
		c.addf("has a merge task: only a fold has one")
	}
	if s.Input.Op == "" {
		c.addf("has no input: give it the job's input, a step's result or a constant")
	} else {
		c.expr(&s.Input)
	}
	after := map[string]bool{}
	for _, name := range s.After {
		if after[name] {
			c.addf("comes after %.80q twice: name it once", name)
		}
		after[name] = true
		c.ref(name, "comes after")
	}
	c.conditions(s)
	c.until(s)
	c.some(s)
	c.undo(s)
	c.function(s)
	c.job(s)
	c.refs()
	c.options(s)
}

func (c *checker) undo(s *Step) {
	if s.Undo != nil {
		u := Step{Name: s.Name, Kind: StepTask, Task: s.Undo.Task, Types: s.Undo.Types, Options: s.Undo.Options}
		if !ValidName(u.Task) || len(u.Types) > MaxName || !utf8.ValidString(u.Types) {
			c.addf("is undone by the task %.80q: %s", u.Task, nameRule)
		}
		c.options(&u)
	}
	if s.Undo != nil && (s.Kind == StepFold || s.Waits()) {
		c.addf("a %s has nothing to undo: undo the steps around it", s.Kind)
	}
}

// job checks the workflow of a step that runs child jobs.
func (c *checker) job(s *Step) {
	static := s.Kind == StepJob || s.Kind == StepJobs
	if static != (s.Graph != nil) || (s.Options.Detached && !static && s.Kind != StepExpand) {
		c.addf("graph and detached are for a step that is a job, of the kind %s or %s, which needs a graph", StepJob, StepJobs)
		return
	}
	if s.Graph == nil {
		return
	}
	if c.depth >= MaxJobDepth {
		c.addf("is a job in a job, %d deep, and at most that is allowed: submit the inner ones from tasks", c.depth)
		return
	}
	child, err := decode(s.Graph, c.depth+1, c.version4)
	if err != nil {
		c.addf("is a job whose graph is wrong: %v", err)
		return
	}
	s.compensableChild = child.Compensable()
}

func (c *checker) conditions(s *Step) {
	if len(s.When) > MaxConditions {
		c.addf("has %d conditions, the limit is %d: have a task decide", len(s.When), MaxConditions)
	}
	for i := range s.When {
		w := &s.When[i]
		if w.Of.Op == "" {
			c.addf("has a condition without a value: give it a step's result, or a part of one")
			continue
		}
		c.expr(&w.Of)
		if len(w.Is) == 0 || len(w.Is) > MaxCases {
			c.addf("compares %s with %d values: give it 1 to %d", &w.Of, len(w.Is), MaxCases)
		}
		for _, is := range w.Is {
			if !json.Valid(is) || is[0] == '{' || is[0] == '[' {
				c.addf("compares %s with %.40q: use a string, a number, true, false or null", &w.Of, []byte(is))
			}
		}
	}
}

func (c *checker) ref(name, verb string) {
	if c.named == nil {
		c.named = map[string]bool{}
	}
	if _, ok := c.index[name]; !ok && !c.named[name] {
		c.addf("%s the step %.80q, which does not exist: add it, or correct the name", verb, name)
	}
	c.named[name] = true
}

func (c *checker) refs() {
	if len(c.named) > MaxRefs {
		c.addf("refers to %d steps, the limit is %d: use a map and a fold, or join in several steps", len(c.named), MaxRefs)
	}
}

// expr checks an expression whose operator is set. An operator must have exactly its own operands,
// so that each expression has only one encoding.
func (c *checker) expr(e *Expr) {
	has := [...]bool{e.Step != "", e.Value != nil, e.Fields != nil, e.Of != nil, e.N != 0, e.At != "", e.Any != nil, e.As != nil}
	var want [8]bool
	switch e.Op {
	case OpInput:
	case OpStep:
		want[0] = true
		c.ref(e.Step, "reads")
	case OpConst:
		want[1] = true
		if !json.Valid(e.Value) {
			c.addf("a constant is not JSON: %.40q", []byte(e.Value))
		}
	case OpObject:
		has[2], want[2] = true, true // it may be empty
		c.fields(e)
	case OpChunk:
		want[3], want[4] = true, true
	case OpFlatten:
		want[3] = true
	case OpPick:
		want[3], want[5] = true, true
		if !ValidPointer(e.At) {
			c.addf("%.80q is no JSON pointer: write a slash before each name, for instance /customer/id", e.At)
		}
		if e.As != nil {
			want[7] = true
			c.as(e.As, e.At)
		}
	case OpFirst:
		want[6] = true
		for i := range e.Any {
			c.expr(&e.Any[i])
		}
	case OpAs:
		if e.As != nil {
			want[3], want[7] = true, true
			c.as(e.As, "")
			break
		}
		fallthrough // with the message of releases that lack the operator, which a job may store
	default:
		c.addf("the expression's operator is %.80q, which this program does not know: use a newer release, or correct it", e.Op)
		return
	}
	if has != want {
		c.addf("the expression %s has wrong operands: %s", e, operandRule(e.Op))
	}
	if e.Of != nil {
		if e.Op != OpPick && e.Op != OpAs {
			c.list(e.Of, string(e.Op))
		}
		c.expr(e.Of)
	}
}

func (c *checker) fields(e *Expr) {
	seen := map[string]bool{}
	for i := range e.Fields {
		f := &e.Fields[i]
		if seen[f.Name] || !utf8.ValidString(f.Name) || len(f.Name) > MaxName {
			c.addf("the field %.80q is there twice, or its name is not UTF-8 or longer than %d bytes: rename it", f.Name, MaxName)
		}
		seen[f.Name] = true
		c.expr(&f.Of)
	}
}

func operandRule(op Op) string {
	switch op {
	case OpStep:
		return "it takes a step's name"
	case OpConst:
		return "it takes a JSON value"
	case OpObject:
		return "it takes fields"
	case OpChunk:
		return "it takes a list and a size of at least 1"
	case OpFlatten:
		return "it takes a list of lists"
	case OpPick:
		return "it takes a value and a JSON pointer"
	case OpFirst:
		return "it takes at least one value"
	case OpAs:
		return "it takes a value and a type"
	}
	return "it takes none"
}

// list reports an expression that is statically known not to be a list.
func (c *checker) list(e *Expr, who string) {
	switch {
	case e.Op == OpObject:
		c.addf("%s needs a list, and %s is an object: use a constant list, or a task that makes one", who, e)
	case e.Op == OpConst && json.Valid(e.Value) && e.Value[0] != '[' && e.Value[0] != 'n':
		c.addf("%s needs a list, and %s is none: write a JSON array", who, e)
	}
}

// problems collects the validation errors of a graph, so that they are reported together.
type problems struct {
	errs []error
	more int

	version4 bool // also report what release 0.2 rejects; see Version4Error
}

// outputPlace stands for Graph.Output in problem reports, which take a *Step.
var outputPlace = &Step{Name: "output"}

// addf records a problem. place is a step, outputPlace, againPlace, or nil for the whole graph.
func (p *problems) addf(place *Step, format string, args ...any) {
	if len(p.errs) >= maxProblems {
		p.more++
		return
	}
	text := portable.Sprintf(format, args...)
	switch place {
	case nil:
	case outputPlace:
		text = "output: " + text
	default:
		text = portable.Sprintf("step %.80q: %s", place.Name, text)
	}
	p.errs = append(p.errs, errors.New("dag: "+text))
}

func (p *problems) join() error {
	if p.more > 0 {
		return errors.Join(append(p.errs, fmt.Errorf("dag: and %d more problems", p.more))...)
	}
	return errors.Join(p.errs...)
}
