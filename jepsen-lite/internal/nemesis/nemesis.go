// Package nemesis injects faults into a running cluster: crashes, pauses, network
// partitions, and disk and clock failures. Each kind of fault is a [Nemesis], registered by name.
package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
)

// Nemesis is one kind of fault. Strike injects it and returns a description of the target. The heal
// function removes the fault and describes its observed effect, or returns "" for none. A run is
// inconclusive if one of its nemeses never had an effect.
type Nemesis struct {
	Name string
	// About is a one-line description.
	About string
	// Least and Most are the minimum and maximum time before the fault is healed.
	Least, Most time.Duration
	// Lead is added to the pause before the fault, so that there are running tasks to hit.
	Lead time.Duration
	// Inside is set for faults within a node's process, which need the chaos build tag.
	Inside bool
	// Namespace is set if the run needs its own network namespace. The matrix skips such nemeses,
	// because its runs share one.
	Namespace bool
	// Secure is set if the cluster must use TLS.
	Secure bool
	// Reachable is set if every live worker can reach a leader within its lease whenever the cluster
	// has one, so that the fault must cost it no task.
	Reachable bool
	// Observed is set if the fault is aimed at the site's Observer, and waits for its judgment.
	Observed bool
	// Workload, if set, is the only workload with which the matrix combines the fault.
	Workload string
	// From is the commit that an upgrade nemesis upgrades from. It is empty for other nemeses.
	From string
	// Proves is the invariant that the nemesis checks itself, or nil. The heal function reports a
	// violation as a *Broken error.
	Proves *Rule
	Strike func(ctx context.Context, s *testcluster.Site, r *rand.Rand) (target string, heal func(context.Context) (effect string, err error), err error)
}

// Rule is an invariant.
type Rule struct{ ID, Text string }

// Broken is the error with which a heal function reports that the nemesis's invariant was violated.
// The fault itself is over.
type Broken struct{ What string }

func (b *Broken) Error() string { return b.What }

var all []Nemesis

func register(n Nemesis) { all = append(all, n) }

// All lists the nemeses by name.
func All() []Nemesis {
	list := slices.Clone(all)
	slices.SortFunc(list, func(a, b Nemesis) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// Find finds nemeses by their names.
func Find(names []string) ([]Nemesis, error) {
	var found []Nemesis
	for _, name := range names {
		i := slices.IndexFunc(all, func(n Nemesis) bool { return n.Name == name })
		if i < 0 {
			var known []string
			for _, n := range All() {
				known = append(known, n.Name)
			}
			if nearest := wording.Nearest(name, known); nearest != "" {
				return nil, fmt.Errorf("unknown nemesis %q: did you mean %s?", name, nearest)
			}
			return nil, fmt.Errorf("unknown nemesis %q: `fanfold chaos list` has the names", name)
		}
		found = append(found, all[i])
	}
	return found, nil
}
