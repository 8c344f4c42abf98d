package diagnosis

import (
	"cmp"
	"math"
	"slices"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
)

// An event that few jobs have had says more about a wrong job than one that most jobs have survived.

// countJobs returns how many jobs have had each kind of event.
func countJobs(events []Event) map[Kind]int {
	type pair struct {
		kind Kind
		job  fsm.JobID
	}
	seen := map[pair]bool{}
	counts := map[Kind]int{}
	for _, e := range events {
		if !seen[pair{e.Kind, e.Job}] {
			seen[pair{e.Kind, e.Job}] = true
			counts[e.Kind]++
		}
	}
	return counts
}

// rarest returns how many jobs have had the rarest of some events.
func (b *Book) rarest(events []Event) int {
	least := math.MaxInt
	for _, e := range events {
		least = min(least, b.jobsWith[e.Kind])
	}
	return least
}

// suspect is a kind of fault, with the evidence against it.
type suspect struct {
	fault    appfault.Kind
	mentions int     // how many have met it
	events   []Event // by which they have
}

// suspects ranks the faults in met, which has the events of each mention. A fault that more mentions
// share comes first, and among equals the rarer one. With others, the faults of all other jobs follow.
func (b *Book) suspects(met [][]Event, others bool) (ranked []appfault.Kind) {
	var found []suspect
	for _, c := range causes {
		s := suspect{fault: c.fault}
		for _, events := range met {
			own := slices.DeleteFunc(slices.Clone(events), func(e Event) bool { return !c.appliesTo(e) })
			s.mentions += min(len(own), 1)
			s.events = append(s.events, own...)
		}
		if s.mentions > 0 || (others && slices.ContainsFunc(b.events, c.appliesTo)) {
			found = append(found, s)
		}
	}
	slices.SortStableFunc(found, func(x, y suspect) int {
		return cmp.Or(cmp.Compare(y.mentions, x.mentions), cmp.Compare(b.rarest(x.events), b.rarest(y.events)))
	})
	for _, s := range found {
		ranked = append(ranked, s.fault)
	}
	return ranked
}
