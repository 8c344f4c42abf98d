package dag

import (
	"errors"
	"fmt"
)

// A fork is a new job that continues from a step of another job. It receives the other job's work
// as its input: {"input": the original input, "steps": {"a": the result of step a}}. Copying the
// step records instead would attribute their side effects to a job that never caused them, and that
// job would compensate them.

// ForkInput and ForkSteps are the members of a fork's input.
const (
	ForkInput = "input"
	ForkSteps = "steps"
)

// Fork returns the graph of a fork of g. It omits the steps whose results are reused (taken) and
// those that are left out (out). again must be set if g is itself the graph of a fork.
func (g *Graph) Fork(taken, out func(StepID) bool, again bool) (*Graph, error) {
	if g.Again != nil {
		return nil, errors.New("the job starts itself anew when its steps are done, and needs all of them: go on from its beginning")
	}
	replace := func(e Expr) Expr { return e.forked(taken, again) }
	b := NewBuilder(g.Name)
	for i := range g.Steps {
		if taken(StepID(i)) || out(StepID(i)) {
			continue
		}
		s := g.Steps[i]
		s.Input = replace(s.Input)
		after := s.After
		s.After = nil
		for _, name := range after {
			if d := g.index[name]; !taken(d) && !out(d) {
				s.After = append(s.After, name)
			}
		}
		when := s.When
		s.When = nil
		for _, c := range when {
			c.Of = replace(c.Of)
			s.When = append(s.When, c)
		}
		if s.Until != nil {
			until := replace(*s.Until)
			s.Until = &until
		}
		b.add(s.Name, s.Kind, s)
	}
	b.Output(replace(g.Output))
	f, err := b.Build()
	if err != nil {
		return nil, fmt.Errorf("the rest of workflow %s: %w", g.Name, err)
	}
	return f, nil
}

// forked rewrites references to the job's input and to reused results into picks from the fork's
// input.
func (e Expr) forked(taken func(StepID) bool, again bool) Expr {
	switch {
	case e.Op == OpInput && !again:
		return Pick(Input(), Pointer(ForkInput))
	case e.Op == OpStep && taken(e.id):
		return Pick(Input(), Pointer(ForkSteps, e.Step))
	}
	fields := e.Fields
	e.Fields = nil
	for _, f := range fields {
		e.Fields = append(e.Fields, Field{Name: f.Name, Of: f.Of.forked(taken, again)})
	}
	values := e.Any
	e.Any = nil
	for _, x := range values {
		e.Any = append(e.Any, x.forked(taken, again))
	}
	if e.Of != nil {
		of := e.Of.forked(taken, again)
		e.Of = &of
	}
	return e
}

// Returns reports whether the job's output, or Again, refers to the step.
func (g *Graph) Returns(id StepID) (yes bool) {
	g.walkFinal(func(e *Expr) { yes = yes || (e.Op == OpStep && e.id == id) })
	return yes
}

// ReadsForkInput reports whether a step of a forked graph reads the original input, and not only
// reused results.
func (s *Step) ReadsForkInput() (yes bool) {
	s.walk(func(e *Expr) { yes = yes || (e.Op == OpPick && e.Of.Op == OpInput && e.At == Pointer(ForkInput)) })
	return yes
}
