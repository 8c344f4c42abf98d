package problems

import (
	"cmp"
	"maps"
	"slices"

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
	f.reviewRetries(v)
	f.reviewCompensations(v)
	err = cmp.Or(f.readAttempts(v), f.readSchedules(v), f.readFailedRuns(v), f.readEndpoints(v))
	f.readNotices(v)
	return err
}

// maxWorkflowsReviewed limits the workflows whose dead jobs are examined. Fewer are listed singly.
const maxWorkflowsReviewed = 2 * maxOfCode

func (f *Facts) reviewRetries(v *fsm.View) {
	f.needsReview = map[string]bool{}
	for i, w := range f.Dead {
		needs := true
		if i < maxWorkflowsReviewed && w.OneError && w.Children == 0 {
			found, err := v.RetryNeedsReview(w.Sample, w.Jobs > uint64(len(w.Sample)))
			needs = found || err != nil // a damaged job must not hide the other problems
		}
		f.needsReview[w.Newest.Workflow] = needs
	}
}

// maxCompensationsReviewed limits the failed compensation jobs that are examined, in all.
const maxCompensationsReviewed = 100

// reviewCompensations takes no sample, because each compensation job has a graph of its own.
func (f *Facts) reviewCompensations(v *fsm.View) {
	byWorkflow := map[string][]fsm.JobID{}
	for i, d := range f.FailedCompensations {
		if i < maxCompensationsReviewed {
			byWorkflow[d.Workflow] = append(byWorkflow[d.Workflow], d.ID)
		} else {
			f.needsReview[d.Workflow] = true
		}
	}
	reviewed := 0
	for _, name := range slices.Sorted(maps.Keys(byWorkflow)) {
		needs := f.needsReview[name] || reviewed == maxWorkflowsReviewed
		if !needs {
			reviewed++
			found, err := v.RetryNeedsReview(byWorkflow[name], false)
			needs = found || err != nil
		}
		f.needsReview[name] = needs
	}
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
