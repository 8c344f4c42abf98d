package dag

import (
	"cmp"
	"slices"
)

// maxScope limits Options.PlanScope. It is above the queues that a token can be scoped to.
const maxScope = 1000

// Reach lists the queues that a graph's tasks can run in, with compensation tasks, child workflows
// and the scopes of plans. It returns the step's name as open if an expand step has no scope.
func (g *Graph) Reach() (queues []string, open string) {
	for i := range g.Steps {
		s := &g.Steps[i]
		if !s.Waits() {
			queues = append(queues, cmp.Or(s.Options.Queue, DefaultQueue))
		}
		if s.Undo != nil {
			queues = append(queues, cmp.Or(s.Undo.Options.Queue, DefaultQueue))
		}
		if queues = append(queues, s.Options.PlanScope...); s.Kind == StepExpand && s.Options.PlanScope == nil {
			open = s.Name
		}
		if len(s.Graph) == 0 {
			continue
		}
		if child, err := Decode(s.Graph); err == nil {
			more, step := child.Reach()
			queues, open = append(queues, more...), cmp.Or(open, step)
		}
	}
	slices.Sort(queues)
	return slices.Compact(queues), open
}

// ScopePlans gives a scope to every expand step of an encoded graph that has none, at any depth.
func ScopePlans(encoded []byte, queues []string) ([]byte, error) {
	g, err := Decode(encoded)
	if err != nil {
		return nil, err
	}
	for i := range g.Steps {
		s := &g.Steps[i]
		if s.Kind == StepExpand && s.Options.PlanScope == nil {
			s.Options.PlanScope = queues
		}
		if s.Graph != nil {
			if s.Graph, err = ScopePlans(s.Graph, queues); err != nil {
				return nil, err
			}
		}
	}
	return Encode(g), nil
}
