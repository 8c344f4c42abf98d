package problems

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// maxSchedulesRead limits the schedules of a namespace that are searched for problems.
const maxSchedulesRead = 10_000

// Read adds the facts that the state has by namespace. f.Namespace and f.NowMS must be set.
func (f *Facts) Read(v *fsm.View) (err error) {
	if f.Waiting, err = v.WaitingRoutes(f.Namespace); err != nil {
		return err
	}
	if f.Failing, err = v.FailingWorkers(f.Namespace, minWorkerFailures); err != nil {
		return err
	}
	if len(f.Failing)+len(f.Census) > 0 {
		f.Succeeded = v.Machine.LastSuccesses(f.Namespace)
	}
	if f.Conflicts, err = v.GraphConflicts(f.Namespace); err != nil {
		return err
	}
	if f.Dead, f.MoreDead, err = v.DeadWorkflows(f.Namespace); err != nil {
		return err
	}
	if f.FailedCompensations, f.MissingCompensations, err = v.FailedCompensations(f.Namespace); err != nil {
		return err
	}
	if f.uncertain, f.moreUncertain, err = v.UncertainJobs(f.Namespace); err != nil {
		return err
	}
	return cmp.Or(f.readAttempts(v), f.readSchedules(v), f.readFailedRuns(v), f.readEndpoints(v))
}

func (f *Facts) readAttempts(v *fsm.View) (err error) {
	if f.Attempts, err = v.LongAttempts(f.Namespace, f.NowMS-LongAttempt.Milliseconds()); err != nil {
		return err
	}
	f.KeyWaiters = map[fsm.JobID]uint64{}
	for _, a := range f.Attempts {
		if f.KeyWaiters[a.Job], err = v.KeyWaiters(a.Job); err != nil {
			return err
		}
	}
	return nil
}

func (f *Facts) readSchedules(v *fsm.View) error {
	f.holdups = map[fsm.JobID]fsm.Holdup{}
	f.scheduled = map[fsm.Route]string{}
	for after := ""; len(f.Schedules) < maxSchedulesRead; {
		page, next, err := v.Schedules(f.Namespace, after, 100)
		for _, s := range page {
			if s.NextTickMS != 0 {
				f.noteScheduled(v, s)
			}
			if f.isBlocked(s) {
				f.holdups[s.Holding.Job], _ = v.Holdup(s.Holding.Job) // an unknown one is severe
			}
			s.Set = &fsmpb.SetSchedule{Name: s.Set.GetName(), Paused: s.Set.GetPaused()} // inputs can be large
		}
		f.Schedules = append(f.Schedules, page...)
		if err != nil || next == "" {
			return err
		}
		after = next
	}
	return nil
}
