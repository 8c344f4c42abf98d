package dag

import (
	"cmp"
	"slices"
)

// InheritQueue sets the queue of the step's tasks, of its compensation task, and of the steps of
// its child workflows and plans at any depth. It changes only those that name no queue or one of
// the queues in replaces. The step may share memory with a graph; that graph is not modified.
func (s *Step) InheritQueue(queue string, replaces ...string) error {
	inherit := func(q *string) {
		if *q == "" || slices.Contains(replaces, *q) {
			*q = queue
		}
	}
	if s.Kind == StepSignal || s.Kind == StepSome {
		return nil
	}
	inherit(&s.Options.Queue)
	if s.Undo != nil {
		undo := *s.Undo
		inherit(&undo.Options.Queue)
		s.Undo = &undo
	}
	if s.Kind == StepExpand {
		inherit(&s.Options.PlanQueue)
	}
	if s.Graph == nil {
		return nil
	}
	child, err := Decode(s.Graph)
	if err != nil {
		return err
	}
	for i := range child.Steps {
		if err := child.Steps[i].InheritQueue(queue, replaces...); err != nil {
			return err
		}
	}
	s.Graph = Encode(child)
	return nil
}

// maxScope limits the length of Options.PlanScope. It exceeds the number of queues that a token can
// be scoped to.
const maxScope = 1000

// Reach lists the queues that a graph's tasks can run in, including compensation tasks, child
// workflows and the scopes of plans. If an expand step has no scope, and so can use any queue, open
// is its name.
func (g *Graph) Reach() (queues []string, open string) {
	for i := range g.Steps {
		s := &g.Steps[i]
		if !s.Waits() {
			queues = append(queues, cmp.Or(s.Options.Queue, DefaultQueue))
		}
		if s.Undo != nil {
			queues = append(queues, cmp.Or(s.Undo.Options.Queue, DefaultQueue))
		}
		queues = append(queues, s.Options.PlanScope...)
		if s.Kind == StepExpand && s.Options.PlanScope == nil {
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

// ScopePlans sets PlanScope to queues in every expand step of an encoded graph that has no scope,
// at any depth.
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
