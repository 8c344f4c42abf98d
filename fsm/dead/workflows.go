package dead

import (
	"cmp"
	"slices"
)

// DeadWorkflow summarizes the dead jobs of one workflow.
type DeadWorkflow struct {
	Newest    DeadView
	Jobs      uint64
	FirstMS   int64
	WorstHour uint64 // the most of them that died within one hour
	OneError  bool   // they all have the same message

	hour []int64 // when the jobs died that are within an hour of the one read last
}

const hourMS = 3_600_000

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
			w = &DeadWorkflow{Newest: v.dead(e), OneError: true}
			byName[e.workflow] = w
			all = append(all, w)
		}
		w.Jobs++
		w.FirstMS = v.State.Shown(e.finishedMS)
		w.OneError = w.OneError && e.message == w.Newest.Message
		w.hour = append(w.hour, e.finishedMS)
		for w.hour[0]-e.finishedMS > hourMS {
			w.hour = w.hour[1:]
		}
		w.WorstHour = max(w.WorstHour, uint64(len(w.hour)))
		return !partial
	})
	slices.SortStableFunc(all, func(a, b *DeadWorkflow) int { return cmp.Compare(b.Jobs, a.Jobs) })
	return all, partial, err
}
