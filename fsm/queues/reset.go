package queues

import "github.com/fanfold/fanfold/fsm/kernel"

// Reset restores the default settings of a queue.
func (t Tx) Reset(q *kernel.Queue) {
	if q.Paused {
		t.setPaused(q, false)
	}
	q.AgeingMS, q.Weights = 0, nil
	t.TouchQueue(q)
	if q.Control == nil {
		return
	}
	q.Control.Draining, q.Control.Budget = false, kernel.FsmBudget{}
	for _, s := range kernel.EndedStates {
		t.setRetention(q, s, kernel.Keep{})
	}
	t.SaveControl(q)
}
