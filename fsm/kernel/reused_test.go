package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// These timers can outlive their job. They must neither start nor purge a new job with its ID.
func TestReusedID_IsLeftAloneByOlderTimers(t *testing.T) {
	for _, duty := range []record.Duty{record.DutyBegin, record.DutyPurge} {
		id := fsmtest.JobID("x")
		b := newBuggy(t, func(m *kernel.Machine, op string, _ record.JobID) {
			if op == "LogTask" {
				m.Current().SetTimer(m.Current().Now+1, duty, record.TaskRef{Job: id})
			}
		})
		later := fsmtest.Submit("x", fsmtest.Chain(t, 1), `1`)
		later.GetSubmitJob().NotBeforeMs = b.Now + 60_000
		b.M.Opts.CheckInvariants = false
		b.Apply(damageNow, later)
		b.M.Opts.CheckInvariants = true
		b.Now += 2
		b.Apply()
		if got := b.Job(id).Steps[0].State; got != record.TaskScheduled {
			t.Errorf("after timer %d the step is %s", duty, got)
		}
		b.finish()
	}
}
