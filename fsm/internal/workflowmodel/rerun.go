package workflowmodel

import (
	"maps"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// rerun decides what a retry or a fork runs again. Steps in stale depend on a replaced result and
// start over, steps in kept stay as they are, and all others resume. For a fork, the argument given
// holds the replaced results, and the argument from lists the steps at which it starts.
func (j *job) rerun(given map[string]any, from ...*step) (stale, kept map[*step]bool) {
	out := map[*step]bool{} // race losers that stay lost because their race is kept
	for _, s := range j.steps {
		out[s] = s.lostTo != nil
	}
	for again := true; again; {
		stale = map[*step]bool{}
		kept = map[*step]bool{}
		again = false
		for _, s := range j.steps {
			stale[s] = slices.Contains(from, s) || (!s.inherited && slices.ContainsFunc(s.needs, func(d *step) bool {
				return stale[d] || (d.state == succeeded && d.compensated && !out[d])
			}))
			kept[s] = !stale[s] && (out[s] || s.inherited || (s.state == succeeded && !s.compensated))
		}
		for _, s := range j.steps {
			if out[s] && !kept[s.lostTo] {
				out[s], again = false, true
			}
		}
	}
	var retryKeeps map[*step]bool
	if given != nil {
		_, retryKeeps = j.rerun(nil)
	}
	for _, s := range slices.Backward(j.steps) {
		wentOn := func(d *step) bool {
			if _, replaced := given[d.Name]; replaced && retryKeeps[s] {
				return true
			}
			return d.Kind != dag.StepSome && d.streamsFrom() != s && !stale[d] &&
				(!d.compensated || d.hasChildren()) &&
				(d.state == succeeded || ((d.began || d.tasks != nil) && d.Kind != dag.StepTask))
		}
		var passed func(s *step) bool
		passed = func(s *step) bool {
			return slices.ContainsFunc(j.dependents(s), func(d *step) bool {
				return wentOn(d) || (d.state > succeeded && !stale[d] &&
					(d.Kind != dag.StepSome || slices.Contains(s.races, d)) && passed(d))
			})
		}
		if s.state == dropped && !stale[s] && passed(s) {
			kept[s] = true
		}
	}
	others := slices.ContainsFunc(j.steps, func(s *step) bool { return !s.Finally && !kept[s] && (stale[s] || s.state != skipped) })
	for _, s := range j.steps {
		if s.Finally && !s.inherited && (s.unwound || (others && s.state == succeeded)) {
			kept[s] = false
		}
	}
	return stale, kept
}

func (w *world) retry(j *job) {
	stale, kept := j.rerun(nil)
	j.state = "RUNNING"
	j.unwind = false
	j.begun = false
	j.startBy = 0
	w.changed = true
	j.unwound, j.reverted, j.endPostponed, j.wasStuck = false, false, false, false
	j.retried, j.alone = true, false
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
		s.afterMap, s.yielded = s.afterMap && s.tasks != nil, false
		m := s.streamsFrom()
		switch {
		case stale[s] || (s.Finally && (s.unwound || s.state == succeeded)):
			if s.signal != nil {
				s.signal.taken = false
			}
			s.run, clean[s] = run{}, true
		case (s.compensated && !s.hasChildren()) || clean[m]:
			s.run, clean[s] = run{dueAt: s.dueAt}, true
		}
		if m != nil && s.tasks != nil && s.state > succeeded { // a race has dropped this fold
			s.earlier, s.tasks = append(s.earlier, s.tasks...), nil
		}
		if m != nil && s.tasks == nil {
			s.afterMap = slices.ContainsFunc(m.tasks, func(t *task) bool { return t.state >= ok })
		}
		if s.Until != nil {
			s.dueAt = 0 // the date is read again
		}
		for _, t := range s.tasks {
			if (t.state == dead && (t.fatal || s.Options.RunAll || s.Kind == dag.StepFold)) ||
				(t.state == discarded && s.Kind != dag.StepMap) || (t.reopen && t.state == ok) {
				t.state, t.fatal = ready, false
			}
			if t.state == ready && t.child == nil {
				t.attempts, t.crashes, t.firstAt = 0, 0, 0
			}
			t.ran = t.ran && !s.Options.RunAll  // such items stay dead until their turn comes
			t.unknown = t.unknown && !s.Finally // a retry lets it run again, even if it is at-most-once
		}
		s.state = blocked
		s.failed = false
		s.compensated = false
		s.unwound = false
		s.examined = false
		s.lostTo = nil
		s.last = nil
	}
}

// fork starts a job that inherits the results that a rerun from c.Step would keep.
func (w *world) fork(old *job, c *Command) {
	j := w.newJob(c.Name, old.graph, old.input)
	j.version = old.version
	j.queue = old.queue
	j.timeout = old.timeout
	w.startClock(j)
	if c.Value != nil {
		j.input = c.Value
	}
	if old.graph.Again != nil { // such a job is always forked from its start
		c = &Command{}
	}
	from := old.step(c.Step)
	stale, kept := old.rerun(c.Results, from)
	j.fixed = maps.Clone(old.fixed)
	if from != nil {
		j.decisions = maps.Clone(old.decisions)
		reopened := []*step{from}
		for _, on := range from.When {
			asking := slices.DeleteFunc(slices.Clone(old.steps), func(s *step) bool { return !s.hasCondition(on) || s.inherited })
			if !slices.ContainsFunc(asking, func(s *step) bool { return s.state == succeeded && kept[s] }) {
				delete(j.decisions, string(text(on.Of)))
				reopened = append(reopened, asking...)
			}
		}
		// The manual allows the other steps with the same condition to be rerun or kept.
		if len(reopened) > 1 && (w.choose(j, 2) == 0) == (c.Value != nil || c.Results != nil) {
			stale, kept = old.rerun(c.Results, reopened...)
		}
		old.reopenDecisions(stale, j.decisions)
		for _, s := range old.steps {
			// A decision that no result depends on may be kept or made again.
			for _, on := range s.When {
				key := string(text(on.Of))
				value, decided := old.decisions[key]
				if !decided || slices.ContainsFunc(old.steps,
					func(d *step) bool { return d.hasCondition(on) && d.began }) || w.choose(j, 2) == 0 {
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
			s.state = succeeded
			s.result = result
			s.inherited = true
		case c.Step == "" && !o.inherited:
		case !kept[o] && slices.ContainsFunc(o.races, func(race *step) bool { return kept[race] && race.state == succeeded }):
			s.state, s.inherited = dropped, true // a loser that was left running
		case stale[o]:
		case kept[o]:
			if o.owed() != nil && (!old.ended() || (old.unwind && (old.compensating() || old.stuck()))) && o.lostTo == nil {
				differ("the fork of %s takes over %s, which may be compensated", old.name, s.Name)
			}
			s.state = o.state
			s.result = o.result
			s.inherited = true
			if o.compensated || o.state != succeeded {
				s.state = dropped
			}
		}
		for _, on := range s.When {
			if value, decided := old.decisions[string(text(on.Of))]; decided && s.state == succeeded {
				j.fixed[string(text(on.Of))] = value
			}
		}
	}
	for i, s := range slices.Backward(j.steps) { // a skipped step that no remaining step needs is left out
		o, next := old.steps[i], j.dependents(s)
		remains := func(d *step) bool { return !d.inherited }
		if c.Results != nil && o.state == skipped && !stale[o] && !s.inherited &&
			len(next) > 0 && !slices.ContainsFunc(next, remains) &&
			!slices.Contains(j.refs(j.graph.Output), s) &&
			!slices.ContainsFunc(s.needs, func(d *step) bool {
				return stale[old.step(d.Name)] || (remains(d) && old.step(d.Name).state != skipped)
			}) {
			s.state, s.inherited = dropped, true
		}
	}
	for i, s := range j.steps { // the new job's workflow has only the steps that run
		for _, d := range old.steps[i].needs {
			s.needs = append(s.needs, j.step(d.Name))
		}
		for _, d := range s.needs {
			if _, given := c.Results[d.Name]; given && s.Kind != dag.StepSome {
				s.needs = append(s.needs, d.needs...) // preserves the order across a replaced step
			}
		}
	}
	for _, s := range j.steps {
		s.races = nil
		if s.inherited {
			s.needs = nil
		}
	}
	j.findRegions()
}

func (s *step) hasCondition(on dag.Condition) bool {
	return slices.ContainsFunc(s.When, func(c dag.Condition) bool { return reflect.DeepEqual(c.Of, on.Of) })
}

// reopenDecisions forgets the decisions on which only stale steps depend.
func (j *job) reopenDecisions(stale map[*step]bool, decisions map[string]any) {
	for _, s := range j.steps {
		for _, on := range s.When {
			if !slices.ContainsFunc(j.steps,
				func(d *step) bool { return d.hasCondition(on) && !stale[d] && !(d.inherited && d.state == succeeded) }) {
				delete(decisions, string(text(on.Of)))
			}
		}
	}
}
