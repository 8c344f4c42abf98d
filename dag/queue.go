package dag

import "slices"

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
