// Package checker verifies the invariants that must hold for every workload. It
// scans the committed log, compares the replicas with each other, and compares the clients' history
// with the log.
//
// The letter of an invariant's ID names its group: S (submissions and outcomes), A (attempts and
// leases), D (task order), T (time), X (replicas), L (liveness and resource leaks), W (workers).
package checker

import (
	"slices"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// NotChecked separates a verdict's rule from the cases that one run had to skip.
const NotChecked = "; not checked: "

// Check returns a verdict for each invariant. It also sets e.Submissions.
func Check(e *evidence.Evidence) []evidence.Verdict {
	last := lastOf(e)
	all := reruns(continuations(events(e.Ledger.Entries)), last)
	told, n := submissions(e.Ops, all)
	n.Repeated, n.RepeatedTasks = lostLeases(all)
	e.Submissions = n
	return slices.Concat(
		[]evidence.Verdict{sameHashes(e), sameLogs(e), recount(e), neverBack(e), expiries(e.Ledger.Entries), probes(e)},
		[]evidence.Verdict{exits(e), noAlarms(e), leaks(e), fair(all)},
		oneLeader(e), damaged(e), unique(all), told, leases(all), attempts(all), order(all, totals(last)),
		clocks(e, all, last), limits(all), timeouts(all, last),
		[]evidence.Verdict{ticks(e.Ledger.Entries, scheduledJobs(e))},
	)
}

// lastOf returns a function that looks up a job in the final state, or returns nil if it is absent.
func lastOf(e *evidence.Evidence) func(fsm.JobID) *fsm.JobView {
	known := map[fsm.JobID]*fsm.JobView{}
	return func(id fsm.JobID) *fsm.JobView {
		job, ok := known[id]
		if !ok {
			v := e.Ledger.Machine.View()
			defer v.Close()
			job, _ = v.Job(id) // the only error is "not found"
			if job != nil {
				ahead := v.WallMS() - v.NowMS() // convert wall times to the log's elapsed time
				job.CreatedMS -= ahead
				if job.FinishedMS != 0 {
					job.FinishedMS -= ahead
				}
			}
			known[id] = job
		}
		return job
	}
}

// scheduledJobs returns the jobs in the final state that were created by schedules.
func scheduledJobs(e *evidence.Evidence) []*fsm.JobView {
	return slices.DeleteFunc(e.Jobs(fsm.JobFilter{}), func(j *fsm.JobView) bool { return j.Schedule == "" })
}

// totals returns a function that reports the number of tasks in a step of a job.
func totals(last func(fsm.JobID) *fsm.JobView) func(fsm.JobID, uint32) (uint64, bool) {
	return func(id fsm.JobID, step uint32) (uint64, bool) {
		job := last(id)
		if job == nil || int(step) >= len(job.Steps) {
			return 0, false // the job was purged
		}
		return job.Steps[step].Total, true
	}
}
