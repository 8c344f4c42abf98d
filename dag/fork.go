package dag

import (
	"errors"
	"fmt"
)

// A job that goes on from a step of another has what that has done in its input: {"input": what the other was given, "steps": {"a": the result of a}}.
// The naive way, to copy records of steps, would name what they did in the world after a job that never did it, and undo it with that.

// ForkInput and ForkSteps are the members of such an input.
const (
	ForkInput = "input"
	ForkSteps = "steps"
)

// Fork is the workflow of such a job: g without the steps of which the results are taken over, and without those that are left out. again: g is
// one itself.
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

// forked has the members of the input in place of the job's input and of the results that are taken over.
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

// Returns reports whether what the job returns refers to a step.
func (g *Graph) Returns(id StepID) (yes bool) {
	g.ends(func(e *Expr) { yes = yes || e.Op == OpStep && e.id == id })
	return yes
}

// ReadsForkInput reports whether a step of a forked graph reads the original input, and not only
// results that were taken over.
func (s *Step) ReadsForkInput() (yes bool) {
	s.walk(func(e *Expr) { yes = yes || e.Op == OpPick && e.Of.Op == OpInput && e.At == Pointer(ForkInput) })
	return yes
}
