package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// DeleteSchedule deletes a schedule, for Client.DeleteSchedule. Its running jobs continue.
//
// Refusals: NOT_FOUND.
func (t Tx) DeleteSchedule(c *fsmpb.DeleteSchedule) kernel.Answer {
	s := t.schedule(c.Namespace, c.Name)
	if s == nil {
		return unknownSchedule(c.Namespace, c.Name)
	}
	a := t.progress(s.id)
	t.disarm(a)
	if a.release != 0 {
		t.ClearTimer(a.release, record.DutyRelease, a.id.ref())
	}
	a.deleted = true
	t.Del(keyProgress(s.id))
	t.Del(keySchedule(s.namespace, s.name))
	t.memory().decoded.Delete([2]string{s.namespace, s.name})
	t.Counters().SchedulesDeleted++
	return kernel.Answer{}
}

func unknownSchedule(namespace, name string) kernel.Answer {
	return kernel.No(kernel.CodeNotFound, "there is no schedule %q in namespace %q: `fanfold schedule list` lists them", kernel.Truncate(name, 255), kernel.Truncate(namespace, 255))
}
