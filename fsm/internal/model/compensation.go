package model

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// compensateChildren is the kind of a step that waits for the compensation of child jobs.
const compensateChildren dag.StepKind = "compensate children"

// owed lists the tasks and child jobs of a step that have effects to compensate.
func (s *step) owed() (tasks []*task) {
	if s.compensated && !s.hasChildren() || s.undoes != nil || s.Options.Detached {
		return nil
	}
	for _, t := range s.tasks {
		if c := t.child; s.Undo != nil && (t.state == ok || t.unknown) ||
			c != nil && !c.purged && slices.ContainsFunc(c.steps, func(d *step) bool { return d.owed() != nil || d.deferred() }) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// deferred reports whether a finally step has to run in the compensation job.
func (s *step) deferred() bool {
	j := s.job
	return s.Finally && !s.done() && s.count(dead) == 0 && j.state != "SUCCESS" && (j.unwind || j.orphaned) &&
		slices.ContainsFunc(j.steps, func(d *step) bool { return d.began || d.tasks != nil && d.Kind != dag.StepTask || d.waitingSince > 0 }) &&
		!slices.ContainsFunc(s.needs, func(d *step) bool { return d.state != succeeded && d.state != skipped }) &&
		!slices.ContainsFunc(s.reads(), j.lacks) && s.decide()
}

// toCompensate lists the steps whose compensation is due, last first.
func (j *job) toCompensate() (steps []*step) {
	for _, s := range slices.Backward(j.steps) {
		if (j.unwind || s.lostTo != nil) && s.owed() != nil {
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
	return j.compensation != nil && !j.compensation.ended() || !j.stuck() && j.toCompensate() != nil
}

// workerHolds reports whether a worker still runs an attempt of a job that was revoked.
func (w *world) workerHolds(j *job) bool {
	return slices.ContainsFunc(w.leases, func(l *lease) bool { return l.step.job == j && !l.live() && !l.returned })
}

// compensate notes what a compensation job has finished, and starts the next one.
func (w *world) compensate(j *job) {
	if c := j.compensation; c != nil {
		if c.state != "SUCCESS" {
			return
		}
		for _, s := range c.steps {
			if s.undoes.Finally {
				s.undoes.state = succeeded
				continue
			}
			for _, t := range s.tasks {
				t.undoes.reopen = t.child != nil && t.undoes.state != dead
				s.undoes.compensated = s.undoes.compensated || t.child == nil || t.undoes.reopen
			}
		}
		j.compensation, w.changed = nil, true
	}
	steps := j.toCompensate()
	if steps == nil {
		return
	}
	g := &dag.Graph{}
	var after []string
	for _, s := range steps {
		d := dag.Step{Name: s.Name, Kind: compensateChildren, After: after}
		if s.Undo != nil {
			d.Kind, d.Task, d.Options = s.Kind, s.Undo.Task, s.Undo.Options
		}
		if s.Finally {
			d.Kind, d.Task, d.Options = s.Kind, s.Task, s.Options
			g.Steps = append(g.Steps, d)
			continue
		}
		d.Options.RunAll = true
		g.Steps, after = append(g.Steps, d), []string{s.Name}
	}
	c := w.newJob(j.name+"!", g, nil)
	c.compensates, c.version, j.compensation = j, j.version, c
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
