package model

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// rerun applies the rule for running again. It returns the steps that come after a result that is
// replaced, which start clean, and those that stay as they are. All others resume.
func (j *job) rerun(from ...*step) (stale, kept map[*step]bool) {
	out := map[*step]bool{} // losers of races that are kept, and failures that others went on without
	for _, s := range j.steps {
		out[s] = s.lostTo != nil
	}
	for again := true; again; {
		stale, kept, again = map[*step]bool{}, map[*step]bool{}, false
		for _, s := range j.steps {
			stale[s] = slices.Contains(from, s) || !s.inherited && slices.ContainsFunc(s.needs, func(d *step) bool {
				return stale[d] || d.state == succeeded && d.compensated && !out[d]
			})
			kept[s] = !stale[s] && (out[s] || s.inherited || s.state == succeeded && !s.compensated)
		}
		for _, s := range j.steps {
			if out[s] && !kept[s.lostTo] {
				out[s], again = false, true
			}
		}
	}
	for _, s := range slices.Backward(j.steps) {
		wentOn := func(d *step) bool {
			return d.Kind != dag.StepSome && d.streamsFrom() != s && !stale[d] && !d.compensated && (d.state == succeeded || d.began && d.Kind != dag.StepTask)
		}
		var passed func(s *step) bool
		passed = func(s *step) bool {
			return slices.ContainsFunc(j.dependents(s), func(d *step) bool { return wentOn(d) || d.state == skipped && passed(d) })
		}
		if s.state == dropped && !stale[s] && passed(s) {
			kept[s] = true
		}
	}
	others := slices.ContainsFunc(j.steps, func(s *step) bool { return !s.Finally && !kept[s] && (stale[s] || s.state != skipped) })
	for _, s := range j.steps {
		if s.Finally && (s.unwound || others && s.state == succeeded) {
			stale[s], kept[s] = true, false
		}
	}
	return stale, kept
}

func (w *world) retry(j *job) {
	stale, kept := j.rerun()
	j.state, j.unwind, j.begun, j.startBy, w.changed = "RUNNING", false, false, 0, true
	j.unwound, j.reverted, j.endPostponed, j.wasStuck = false, false, false, false
	j.retried = true
	w.startClock(j)
	j.reopenDecisions(stale, j.decisions)
	clean := map[*step]bool{}
	for _, s := range j.steps {
		if kept[s] {
			continue
		}
		for _, d := range j.steps {
			d.interrupted = d.interrupted && d.lostTo != s
		}
		m := s.streamsFrom()
		switch {
		case stale[s]:
			if s.signal != nil {
				s.signal.taken = false
			}
			s.run, clean[s] = run{}, true
		case s.compensated && !s.hasChildren() || clean[m]:
			s.run, clean[s] = run{dueAt: s.dueAt}, true
		}
		if s.Until != nil {
			s.dueAt = 0 // the date is read again
		}
		for _, t := range s.tasks {
			if t.state == dead && (t.fatal || s.Options.RunAll || s.Kind == dag.StepFold) ||
				t.state == discarded && s.Kind != dag.StepMap || t.reopen && t.state == ok {
				t.state, t.fatal = ready, false
			}
			if t.state == ready && t.child == nil {
				t.attempts, t.crashes, t.firstAt = 0, 0, 0
			}
		}
		s.state, s.failed, s.compensated, s.unwound, s.examined, s.lostTo, s.last = blocked, false, false, false, false, nil, nil
	}
}

// fork starts a job that takes over the results that a retry from the step would keep.
func (w *world) fork(old *job, c *Command) {
	j := w.newJob(c.Name, old.graph, old.input)
	j.version, j.queue, j.timeout = old.version, old.queue, old.timeout
	w.startClock(j)
	if c.Value != nil {
		j.input = c.Value
	}
	from := old.step(c.Step)
	stale, kept := old.rerun(from)
	if from == nil && old.forked && w.choose(2) == 1 { // the first fork has fixed them
		j.decisions = maps.Clone(old.decisions)
	}
	j.forked = true
	if from != nil {
		j.decisions = maps.Clone(old.decisions)
		reopened := []*step{from}
		for _, on := range from.When {
			asking := slices.DeleteFunc(slices.Clone(old.steps), func(s *step) bool { return !s.asks(on) || s.inherited })
			if !slices.ContainsFunc(asking, func(s *step) bool { return s.state == succeeded && kept[s] }) {
				delete(j.decisions, string(text(on.Of)))
				reopened = append(reopened, asking...)
			}
		}
		if len(reopened) > 1 && (w.choose(2) == 0) == (c.Value != nil || c.Results != nil) { // it may not change
			stale, kept = old.rerun(reopened...)
		}
		old.reopenDecisions(stale, j.decisions)
		for _, s := range old.steps {
			for _, on := range s.When { // a decision that no result rests on may be kept or made again
				key := string(text(on.Of))
				value, decided := old.decisions[key]
				if !decided || slices.ContainsFunc(old.steps, func(d *step) bool { return d.asks(on) && d.began }) || w.choose(2) == 0 {
					continue
				}
				if _, stays := j.decisions[key]; stays {
					delete(j.decisions, key)
				} else {
					j.decisions[key] = value
				}
			}
		}
	}
	for i, s := range j.steps {
		o := old.steps[i]
		result, given := c.Results[s.Name]
		switch {
		case given:
			s.state, s.result, s.inherited = succeeded, result, true
		case c.Step == "" && !o.inherited || stale[o]:
		case kept[o]:
			if o.owed() != nil && (!old.ended() || old.unwind && (old.compensating() || old.stuck())) && o.lostTo == nil {
				differ("the fork of %s takes over %s, which may be compensated", old.name, s.Name)
			}
			s.state, s.result, s.inherited = o.state, o.result, true
			if o.compensated || o.state != succeeded {
				s.state = dropped
			}
		}
	}
	for i, s := range j.steps { // the new job's workflow has only the steps that run
		for _, d := range old.steps[i].needs {
			s.needs = append(s.needs, j.step(d.Name))
		}
		for _, d := range s.needs {
			if _, given := c.Results[d.Name]; given && s.Kind != dag.StepSome {
				s.needs = append(s.needs, d.needs...) // what comes before a given result still comes first
			}
		}
	}
	for _, s := range j.steps {
		if s.races = nil; s.inherited {
			s.needs = nil
		}
	}
	j.findRegions()
}

func (s *step) asks(on dag.Condition) bool {
	return slices.ContainsFunc(s.When, func(c dag.Condition) bool { return equal(c.Of, on.Of) })
}

// reopenDecisions forgets the decisions on which only stale steps depend.
func (j *job) reopenDecisions(stale map[*step]bool, decisions map[string]any) {
	for _, s := range j.steps {
		for _, on := range s.When {
			if !slices.ContainsFunc(j.steps, func(d *step) bool { return d.asks(on) && !stale[d] && !(d.inherited && d.state == succeeded) }) {
				delete(decisions, string(text(on.Of)))
			}
		}
	}
}
