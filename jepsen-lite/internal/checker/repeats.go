package checker

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
)

// Repeat counts how often tasks with one name were dispatched again, by how the previous attempt
// ended.
type Repeat struct {
	Task      string
	LostLease int    // no report arrived, so the handler may have had its full effect
	Failed    int    // it failed, timed out or snoozed
	Released  int    // the worker released it, possibly before it started
	Job       string // an example, with a lost lease if there is one
}

// Repeats lists the tasks that were dispatched more than once, by name.
func Repeats(entries []committedlog.Entry) (all []Repeat) {
	byName := map[string]Repeat{}
	eachRepeat(events(entries), func(e event, before eventKind) {
		r := byName[e.grant.Kind]
		if r.LostLease == 0 {
			r.Task, r.Job = e.grant.Kind, e.job.String()
		}
		switch before {
		case granted:
			r.LostLease++
		case failed:
			r.Failed++
		default:
			r.Released++
		}
		byName[r.Task] = r
	})
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	return all
}

// lostLeases counts the tasks that were dispatched again after a lost lease, and their jobs.
func lostLeases(all []event) (jobs, tasks int) {
	ids, refs := map[fsm.JobID]bool{}, map[fsm.TaskRef]bool{}
	eachRepeat(all, func(e event, before eventKind) {
		if before == granted {
			ids[e.job], refs[e.ref] = true, true
		}
	})
	return len(ids), len(refs)
}

// eachRepeat calls visit for each grant of an unfinished task that was granted before. before is
// how the previous attempt ended: failed, released, or granted if no report arrived.
func eachRepeat(all []event, visit func(e event, before eventKind)) {
	last := map[fsm.TaskRef]eventKind{}
	for _, e := range all {
		switch e.kind {
		case completed:
			delete(last, e.ref)
		case failed, released:
			if _, ok := last[e.ref]; ok {
				last[e.ref] = e.kind
			}
		case revoked:
			if e.cause == causeTimeout {
				last[e.ref] = failed
			} else {
				delete(last, e.ref)
			}
		case granted:
			if before, again := last[e.ref]; again {
				visit(e, before)
			}
			last[e.ref] = granted
		}
	}
}
