package queues

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// DrainQueue makes a queue reject new jobs with QUEUE_DRAINING, for Client.DrainQueue. The tasks
// that are queued, and those that running jobs add later, still run. It is idempotent.
//
// Refusals: NOT_FOUND.
func (t Tx) DrainQueue(c *fsmpb.DrainQueue) kernel.Answer {
	return t.setDraining(c.Namespace, c.Queue, true)
}

// UndrainQueue makes a queue accept new jobs again, for Client.UndrainQueue. It is idempotent.
//
// Refusals: NOT_FOUND.
func (t Tx) UndrainQueue(c *fsmpb.UndrainQueue) kernel.Answer {
	return t.setDraining(c.Namespace, c.Queue, false)
}

func (t Tx) setDraining(namespace, name string, draining bool) kernel.Answer {
	q, r := t.knownQueue(namespace, name)
	if r != nil {
		return kernel.Answer{Refusal: r}
	}
	if was := q.Control != nil && q.Control.Draining; was != draining {
		t.Control(q).Draining = draining
		t.SaveControl(q)
	}
	return kernel.Answer{}
}
