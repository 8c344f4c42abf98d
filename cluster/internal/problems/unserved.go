package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// noteScheduled adds the tasks that a schedule's next run needs to f.scheduled.
func (f *Facts) noteScheduled(v *fsm.View, s *fsm.ScheduleView) {
	encoded := s.Set.GetGraph()
	if s.Set.GetByName() {
		if w, err := v.Workflow(f.Namespace, s.Workflow); err == nil && w.GetGraph() != nil {
			encoded = w.GetGraph()
		}
	}
	g, err := dag.Decode(encoded)
	if err != nil { // its runs are rejected, which is a problem of its own
		return
	}
	for i := range g.Steps {
		if step := &g.Steps[i]; !step.Waits() {
			r := fsm.Route{Namespace: f.Namespace, Queue: step.Options.WithDefaults().Queue, Task: step.Task}
			f.scheduled[r] = s.Set.GetName()
		}
	}
}

// laterWithoutWorkers finds the tasks that will lack a worker when they are due, as after a rename.
func (f *Facts) laterWithoutWorkers() (all []found) {
	later := map[fsm.Route]uint64{}
	for r := range f.scheduled {
		later[r] = 0
	}
	for _, r := range f.Census {
		if r.Later > 0 {
			later[r.Route] = r.Later
		}
	}
	for _, r := range slices.SortedFunc(maps.Keys(later), fsm.Route.Compare) {
		waits := func(w fsm.WaitingRoute) bool { return w.Task == r.Task }
		if !f.unknownToWorkers(r) || slices.ContainsFunc(f.routes[r.Queue], waits) {
			continue
		}
		p := &apiv1.Problem{
			Severe: f.neverStarts(metrichistory.Key{Task: r.Task}),
			Title:  "No worker runs task " + r.Task, Queue: r.Queue, Task: r.Task,
			Advice: "Start a worker for it in that queue. If it was renamed, register it under both names.",
		}
		var users []string
		if name := f.scheduled[r]; name != "" {
			users = append(users, "schedule "+name)
			p.Command = f.commandOn(name, "schedule", "show")
		}
		if later[r] > 0 {
			users = append(users, humanize.Plural(later[r], "delayed or retrying task"))
			p.Command = f.command("job", "list", "--task", r.Task, "--state", "RUNNING")
		}
		p.Evidence = fmt.Sprintf("In queue %s, %s will need one.", r.Queue, strings.Join(users, " and "))
		all = append(all, found{p, r.Task})
	}
	return all
}

// unknownToWorkers reports whether a route's queue has workers, none of which runs its task. A
// queue without workers may be scaled to zero, and says nothing about the tasks that they know.
func (f *Facts) unknownToWorkers(r fsm.Route) (unknown bool) {
	for _, w := range f.Workers {
		serves := false
		for _, q := range w.Queues {
			serves = serves || q.Queue == r.Queue
		}
		for _, k := range w.Kinds {
			if serves && k.GetName() == r.Task {
				return false
			}
		}
		unknown = unknown || serves
	}
	return unknown
}
