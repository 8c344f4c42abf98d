package workflowmodel

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// compensateChildren is the kind of a step that waits for the compensation of child jobs.
const compensateChildren dag.StepKind = "compensate children"

// compensable reports whether a job of the graph can have anything to compensate.
func (w *world) compensable(g *dag.Graph) bool {
	return slices.ContainsFunc(g.Steps, func(s dag.Step) bool {
		return s.Undo != nil || s.Finally ||
			(!s.Options.Detached && (s.Kind == dag.StepExpand || (s.Graph != nil && w.compensable(w.graph(s.Graph)))))
	})
}

// owed lists the tasks of a step that need compensation: those that may have had an effect, and
// those whose child job may contain such a task.
func (s *step) owed() (tasks []*task) {
	if s.compensated || s.undoes != nil || s.Options.Detached {
		return nil
	}
	for _, t := range s.tasks {
		c := t.child
		if (s.Undo != nil && (t.state == ok || t.unknown)) ||
			(c != nil && c.compensable &&
				(s.Kind == dag.StepJobs || c.state == "SUCCESS" || !c.ended() || c.compensating() || c.stuck())) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// deferred reports whether a finally step has to run in the compensation job.
func (s *step) deferred() bool {
	j := s.job
	if s.Options.AtMostOnce && slices.ContainsFunc(s.tasks, func(t *task) bool { return t.unknown }) {
		return false
	}
	return s.Finally && !s.done() && s.count(dead)+s.count(discarded) == 0 && j.state != "SUCCESS" &&
		slices.ContainsFunc(j.steps, func(d *step) bool { return !d.Finally && !d.inherited }) &&
		(j.state == "FAILURE" || slices.ContainsFunc(j.steps, func(d *step) bool {
			return d.began || (d.state == succeeded && !d.inherited) || (d.tasks != nil && d.Kind != dag.StepTask) || d.waitingSince > 0
		})) &&
		!slices.ContainsFunc(s.needs, func(d *step) bool { return d.state != succeeded && d.state != skipped }) &&
		!slices.ContainsFunc(s.reads(), j.lacks) && s.decide()
}

// toCompensate lists the steps whose compensation is due, last first.
func (j *job) toCompensate() (steps []*step) {
	if j.unwound {
		return nil
	}
	for _, s := range slices.Backward(j.steps) {
		if (j.unwind || (s.lostTo != nil && !s.examined)) && s.owed() != nil {
			steps = append(steps, s)
		}
	}
	for _, s := range j.steps {
		if j.unwind && s.deferred() {
			steps = append(steps, s)
		}
	}
	return steps
}

func (j *job) stuck() bool {
	return j.compensation != nil && j.compensation.ended() && j.compensation.state != "SUCCESS"
}

func (j *job) compensating() bool {
	return (j.compensation != nil && !j.compensation.ended()) || (!j.stuck() && j.toCompensate() != nil)
}

// workerHolds reports whether a worker still runs a revoked attempt of a job or of its child jobs.
func (w *world) workerHolds(j *job) bool {
	return slices.ContainsFunc(w.leases, func(l *lease) bool { return !l.live() && !l.returned && l.step.job.partOf(j) })
}

func (j *job) partOf(other *job) bool {
	return j == other || (j.parent != nil && !j.parent.Options.Detached && j.parent.job.partOf(other))
}

// compensate notes what a compensation job has finished, and starts the next one.
func (w *world) compensate(j *job) {
	if c := j.compensation; c != nil {
		if c.state != "SUCCESS" {
			j.wasStuck = j.wasStuck || (j.ended() && j.stuck())
			return
		}
		for _, s := range c.steps {
			s.undoes.unwound = true
			if s.undoes.Finally {
				s.undoes.state = succeeded
				continue
			}
			for _, t := range s.tasks {
				t.undoes.reopen = t.child != nil && t.child.state == "SUCCESS" && t.child.reverted
				if t.child == nil || t.undoes.reopen {
					s.undoes.compensated, j.reverted = true, j.reverted || c.whole
				}
			}
		}
		j.unwound = c.whole
		j.compensation, w.changed = nil, true
	}
	if j.unwound {
		return
	}
	steps := j.toCompensate()
	losers := slices.ContainsFunc(j.steps, func(s *step) bool { return s.lostTo != nil && !s.examined })
	if !j.unwind && (!losers || !w.soon(j, &j.compensation, true)) {
		return
	}
	for _, s := range j.steps {
		s.examined = s.lostTo != nil
	}
	if steps == nil {
		j.unwound = j.unwind
		return
	}
	g := &dag.Graph{}
	var after []string
	for _, s := range steps {
		d := dag.Step{Name: s.Name, Kind: compensateChildren, After: after}
		if s.Undo != nil {
			d.Kind = s.Kind
			d.Task = s.Undo.Task
			d.Options = s.Undo.Options
		}
		if s.Finally {
			d.Kind = s.Kind
			d.Task = s.Task
			d.Options = s.Options
			g.Steps = append(g.Steps, d)
			continue
		}
		d.Options.RunAll = true
		g.Steps, after = append(g.Steps, d), []string{s.Name}
	}
	c := w.newJob(j.name+"!", g, nil)
	c.compensates = j
	c.whole = j.unwind
	c.version = j.version
	c.queue = j.queue
	j.compensation = c
	for i, s := range c.steps {
		s.undoes = steps[i]
		if f := steps[i]; f.Finally {
			s.tasks = []*task{{name: f.Task, input: f.inputOf(nil)}}
		}
		for n, t := range steps[i].owed() {
			input := map[string]any{"in": t.input, "key": t.key}
			if t.state == ok {
				input["out"] = t.result
			}
			s.tasks = append(s.tasks, &task{name: s.Task, shard: uint64(n), input: input, child: t.child, undoes: t})
		}
	}
}
