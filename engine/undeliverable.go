package engine

import (
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Fail reports an attempt as failed that cannot be given to the worker. Unlike a release it counts
// as an attempt, so the task cannot be granted again without end. Nobody waits for the answer.
func (s *Stream) Fail(g fsm.Grant, e *fsmpb.Error, permanent bool) {
	s.e.enqueue(s.namespace(), &fsmpb.Command{Kind: &fsmpb.Command_FailTask{FailTask: &fsmpb.FailTask{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Error: e, Permanent: permanent,
	}}})
}
