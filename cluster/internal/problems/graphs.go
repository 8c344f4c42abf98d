package problems

import (
	"fmt"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// longDeploy is how long a workflow may have two graphs, as it does in every rolling deploy.
const longDeploy = 30 * time.Minute

// conflictingGraphs names each workflow whose current graph depends on which pool restarted last.
func (f *Facts) conflictingGraphs() (all []found) {
	for _, c := range f.Conflicts {
		var since []int64
		var workers uint64
		for _, g := range c.Graphs {
			since = append(since, g.SinceMS)
			workers += g.Workers
		}
		slices.Sort(since)
		if !f.lasts(since[1], longDeploy) {
			continue
		}
		all = append(all, found{&apiv1.Problem{
			Title:   fmt.Sprintf("Workflow %s has %d graphs", c.Name, len(c.Graphs)),
			SinceMs: since[1],
			Evidence: fmt.Sprintf("The current graph is that of %d of its %d workers, such as %s; %s has another.",
				c.Graphs[0].Workers, workers, c.Graphs[0].Oldest, c.Graphs[1].Oldest),
			Advice: "A restart can change the graph of jobs that start by name. " +
				"Deploy the same code to all of these workers, or pin those jobs to a version.",
			Command: f.commandOn(c.Name, "workflow", "show"),
		}, c.Name})
	}
	return all
}
