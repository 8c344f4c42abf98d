package checker

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/ledger"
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
func Repeats(entries []ledger.Entry) (all []Repeat) {
	last := map[fsm.TaskRef]eventKind{}
	byName := map[string]Repeat{}
	for _, e := range events(entries) {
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
			before, again := last[e.ref]
			last[e.ref] = granted
			if !again {
				continue
			}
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
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	return all
}
