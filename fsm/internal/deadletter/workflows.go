package deadletter

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// DeadWorkflow summarizes the dead jobs of one workflow.
type DeadWorkflow struct {
	Newest   DeadView
	Jobs     uint64
	FirstMS  int64
	OneError bool // they are known to have the same message
	// TopLevel and Children divide the newest maxJobsRead of them. The parent of a child job has
	// handled the failure, or is dead too.
	TopLevel, Children uint64
	WorstHour          uint64  // the most of those top-level jobs that died within one hour
	DiedMS             []int64 // when those top-level jobs died, in wall time, newest first

	hour []int64 // when the jobs died that are within an hour of the one read last
}

const (
	hourMS      = 3_600_000
	maxJobsRead = 2000
	// maxWholeMessage is the longest message that cannot be the result of a cut between runes.
	maxWholeMessage = deadMessageMax - 4
)

// DeadWorkflows groups the dead jobs of a namespace by workflow, largest group first. It leaves out
// compensation jobs. If partial is true, only the newest 100,000 entries were scanned.
func (v View) DeadWorkflows(namespace string) (all []*DeadWorkflow, partial bool, err error) {
	byName := map[string]*DeadWorkflow{}
	err = v.eachDead(namespace, DeadToken{}, func(e *deadJob, scanned int) bool {
		partial = scanned == deadScan
		if v.isCompensation(e) {
			return !partial
		}
		w := byName[e.workflow]
		if w == nil {
			w = &DeadWorkflow{Newest: v.dead(e), OneError: len(e.message) <= maxWholeMessage}
			byName[e.workflow] = w
			all = append(all, w)
		}
		w.Jobs++
		w.FirstMS = v.State.Shown(e.finishedMS)
		w.OneError = w.OneError && e.message == w.Newest.Message
		if w.Jobs <= maxJobsRead {
			v.classify(w, e)
		}
		return !partial
	})
	slices.SortStableFunc(all, func(a, b *DeadWorkflow) int { return cmp.Compare(b.Jobs, a.Jobs) })
	return all, partial, err
}

// classify counts a dead job as a child job or a top-level one.
func (v View) classify(w *DeadWorkflow, e *deadJob) {
	if b := v.Disk.Get(record.KeyJob(e.id)); b != nil && len(job.DecodeJob(e.id, b).Opts.GetParent()) > 0 {
		w.Children++
		return
	}
	w.TopLevel++
	w.DiedMS = append(w.DiedMS, v.State.Shown(e.finishedMS))
	w.hour = append(w.hour, e.finishedMS)
	for w.hour[0]-e.finishedMS > hourMS {
		w.hour = w.hour[1:]
	}
	w.WorstHour = max(w.WorstHour, uint64(len(w.hour)))
}
