package workflowmodel

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// signal is addressed to a job or, without one, to a subject.
type signal struct {
	job, origin        *job
	name, subject, key string
	value              any
	taken              bool
}

func (w *world) send(j *job, c *Command) {
	sent := &signal{job: j, name: c.Name, subject: c.Subject, key: c.Key, value: c.Value}
	if j != nil {
		sent.origin = j.origin
	}
	if c.Key == "" || !slices.ContainsFunc(w.signals, func(x *signal) bool {
		return x.key == c.Key && x.origin == sent.origin && x.name == c.Name && x.subject == c.Subject
	}) {
		w.signals = append(w.signals, sent)
		if j != nil {
			j.progressed = true
		}
	}
}

// deliverSignal gives the oldest signal that a step of the job can take to the step that has waited
// longest for it.
func (w *world) deliverSignal(j *job) bool {
	for _, sent := range w.signals {
		if sent.taken || (sent.job != nil && sent.job != j) {
			continue
		}
		var waiters []*step
		for _, other := range w.jobs {
			for _, s := range other.steps {
				if !other.ended() && s.Kind == dag.StepSignal && s.state == active && s.Task == sent.name && !s.closed() &&
					(sent.job == other || (sent.job == nil && s.Options.Subject != "" &&
						other.eval(dag.Expr{Op: dag.OpPick, Of: &s.Input, At: s.Options.Subject}) == sent.subject)) {
					waiters = append(waiters, s)
				}
			}
		}
		if waiters == nil {
			continue
		}
		slices.SortFunc(waiters, func(a, b *step) int { return a.waitingSince - b.waitingSince })
		together := slices.DeleteFunc(slices.Clone(waiters), func(s *step) bool { return s.waitingSince != waiters[0].waitingSince })
		if !slices.ContainsFunc(together, func(s *step) bool { return s.job == j }) {
			return false // the longest waiter is in another job, which may have an older signal to take first
		}
		s := together[w.choose(j, len(together))]
		sent.taken, s.signal = true, sent
		w.finish(s, succeeded, map[string]any{"value": sent.value})
		return true
	}
	return false
}

func (w *world) signalTimedOut(s *step) {
	if s.Options.LateFails {
		w.fail(s)
	} else {
		w.finish(s, succeeded, map[string]any{"timed_out": true})
	}
}

// handOverSignals passes a finished job's unconsumed signals to a new job with the same unique key.
func (w *world) handOverSignals(j *job) {
	var next *job
	for _, sent := range w.signals {
		if sent.job == j && !sent.taken && j.entity != nil && j.progressed {
			if next == nil {
				next = w.submit(j.entity.Submit, j.entity.Value)
				next.entity, next.origin = j.entity, j.origin
			}
			sent.job = next
		}
	}
}

func waitsFor(g *dag.Graph, name string) bool {
	return slices.ContainsFunc(g.Steps, func(s dag.Step) bool { return s.Kind == dag.StepSignal && s.Task == name })
}

// listens reports whether a step of the job can still take a signal.
func (j *job) listens(name string) bool {
	return !j.ended() && slices.ContainsFunc(j.steps, func(s *step) bool {
		return s.Kind == dag.StepSignal && s.Task == name && (j.graph.Again != nil || (!s.done() && !s.closed()))
	})
}

// holder is the job that has the history's unique key.
func (w *world) holder() *job {
	for _, j := range w.jobs {
		if j.entity != nil && !j.purged && (!j.ended() || (j.state != "SUCCESS" && j.compensating() && !j.wasStuck) || w.hasRetried(j)) {
			return j
		}
	}
	return nil
}
