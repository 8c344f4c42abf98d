package queues

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// PauseQueue stops the dispatch of a queue's tasks, for Client.PauseQueue. Running tasks continue,
// and queued tasks keep their positions. It is idempotent.
//
// Refusals: NOT_FOUND.
func (t Tx) PauseQueue(c *fsmpb.PauseQueue) kernel.Answer {
	return t.pauseOrResume(c.Namespace, c.Queue, true)
}

// ResumeQueue resumes the dispatch of a queue's tasks, for Client.ResumeQueue. Dispatch starts in
// the same entry. It is idempotent.
//
// Refusals: NOT_FOUND.
func (t Tx) ResumeQueue(c *fsmpb.ResumeQueue) kernel.Answer {
	return t.pauseOrResume(c.Namespace, c.Queue, false)
}

func (t Tx) pauseOrResume(namespace, name string, paused bool) kernel.Answer {
	q, r := t.knownQueue(namespace, name)
	if r != nil {
		return kernel.Answer{Refusal: r}
	}
	if q.Paused != paused {
		t.setPaused(q, paused)
	}
	return kernel.Answer{}
}
