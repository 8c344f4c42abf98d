package sdk

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/lossy"
)

// announcement returns the task's options in the form in which its workers announce them.
func (t *taskDef) announcement() string {
	var job submitSettings
	for _, o := range t.defaults {
		o.submitOption(&job)
	}
	o := t.options
	o.JobTimeoutMS = job.job.GetOptions().GetTimeoutMs()
	return string(dag.EncodeDefaults(o))
}

// optional sets an option whose zero value means "none". A graph omits zeros, so an explicit zero
// is noted: the cluster must not replace it with the task's default.
func optional[T comparable](s *settings, name string, field *T, value T) {
	var zero T
	*field = value
	if value == zero {
		s.unset = append(s.unset, name)
	}
}

// noDefaults keeps the cluster from filling in these options of a job's steps.
func noDefaults(names []string) JobOption {
	return func(s *submitSettings) {
		o := s.options()
		o.NoDefaults = append(o.NoDefaults, names...)
		slices.Sort(o.NoDefaults)
		o.NoDefaults = slices.Compact(o.NoDefaults)
	}
}

// jobDefaults returns the submit options that a task's or a workflow's own options imply.
func (s *settings) jobDefaults() []SubmitOption {
	if len(s.unset) == 0 {
		return defaultsOf(s.job)
	}
	return defaultsOf(append(slices.Clone(s.job), noDefaults(s.unset)))
}

// checkTypes warns about input and result types that JSON would damage, and returns the reason.
func checkTypes(what, name, at string, in, out reflect.Type) error {
	err := errors.Join(lossy.Check(in), lossy.Check(out))
	if err == nil {
		return nil
	}
	slog.Warn("fanfold: a type does not survive JSON encoding", what, name, "declared", at, "error", err)
	return fmt.Errorf("%s %s: %w", what, name, err)
}

func (t *taskDef) eachQueue(f func(task, queue string)) {
	f(t.core.name, t.options.Queue)
	if u := t.undo.step(); u != nil {
		f(u.Task, u.Options.Queue)
	}
}

func (w *workflowDef) eachQueue(f func(task, queue string)) { eachQueueOf(w.graph, f) }

func eachQueueOf(g *dag.Graph, f func(task, queue string)) {
	for i := range g.Steps {
		s := &g.Steps[i]
		if !s.Waits() {
			f(s.Task, s.Options.Queue)
			f(cmp.Or(s.Merge, s.Task), s.Options.Queue)
		}
		if s.Undo != nil {
			f(s.Undo.Task, s.Undo.Options.Queue)
		}
		if s.Graph != nil {
			if child, err := dag.Decode(s.Graph); err == nil {
				eachQueueOf(child, f)
			}
		}
	}
}

// defaultSlots is the concurrency of a queue that the configuration does not list.
const defaultSlots = 8

// checkQueues serves, or warns about, the queues of registered tasks that Queues does not list.
func (w *Worker) checkQueues() {
	missing := map[string][]string{}
	for _, u := range w.units {
		u.definition().eachQueue(func(task, queue string) {
			queue = cmp.Or(queue, dag.DefaultQueue)
			if w.tasks[task] != nil && w.cfg.Queues[queue] == 0 {
				missing[queue] = append(missing[queue], task)
			}
		})
	}
	w.cfg.Queues = maps.Clone(w.cfg.Queues)
	for _, queue := range slices.Sorted(maps.Keys(missing)) {
		switch {
		case !w.cfg.AllQueues:
			tasks := slices.Compact(slices.Sorted(slices.Values(missing[queue])))
			w.cfg.Logger.Warn("worker does not serve the queue of some registered tasks: add it to WorkerConfig.Queues, or set AllQueues",
				"worker", w.cfg.Name, "queue", queue, "tasks", tasks[:min(len(tasks), 20)])
		case w.cfg.Slots > 0:
			w.cfg.Queues[queue] = 1
		default:
			w.cfg.Queues[queue] = defaultSlots
		}
	}
	for name, core := range w.tasks {
		if len(core.defaults) > dag.MaxDefaults {
			w.cfg.Logger.Warn("a task's options are too large to announce, so they apply only to submitters that declare them", "task", name)
		}
	}
}

// announced returns what a Hello says about the task's options.
func (c *taskCore) announced() string {
	if len(c.defaults) > dag.MaxDefaults {
		return ""
	}
	return c.defaults
}
