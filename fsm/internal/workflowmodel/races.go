package workflowmodel

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// findRegions records, for each step, the races through which all its paths to the job's end lead.
func (j *job) findRegions() {
	ends := []dag.Expr{j.graph.Output}
	if again := j.graph.Again; again != nil {
		ends = append(append(ends, again.Input), subjects(again.When)...)
	}
	var escapes func(s, race *step) bool
	escapes = func(s, race *step) bool {
		next := j.dependents(s)
		return len(next) == 0 || slices.Contains(j.refs(ends...), s) ||
			slices.ContainsFunc(next, func(d *step) bool { return d != race && escapes(d, race) })
	}
	for _, race := range j.steps {
		for _, s := range j.steps {
			if race.Kind == dag.StepSome && s != race && !s.inherited && !escapes(s, race) {
				s.races = append(s.races, race)
			}
		}
	}
}

func (j *job) dependents(s *step) (all []*step) {
	for _, d := range j.steps {
		if slices.Contains(d.needs, s) {
			all = append(all, d)
		}
	}
	return all
}

func (s *step) need() int { return max(1, int(s.Options.Need)) }

// possible reports whether an expression can still get a value.
func (j *job) possible(e dag.Expr) bool {
	switch e.Op {
	case dag.OpStep:
		s := j.step(e.Step)
		if s.Kind == dag.StepSome && !s.done() {
			return s.canWin(j.possible)
		}
		return s.state == succeeded || (!s.done() && j.allPossible(s.reads()))
	case dag.OpFirst:
		return slices.ContainsFunc(e.Any, j.possible)
	}
	return j.allPossible(operands(e))
}

func (j *job) allPossible(exprs []dag.Expr) bool {
	return !slices.ContainsFunc(exprs, func(e dag.Expr) bool { return !j.possible(e) })
}

func (s *step) canWin(possible func(dag.Expr) bool) bool {
	n, open, room := 0, 0, s.need()
	for i, e := range s.Input.Any {
		guard := s.guard(i)
		if guard != nil && guard.state == succeeded {
			room--
		}
		if !possible(e) {
			continue
		}
		if guard != nil && guard.state != succeeded {
			open++
		} else {
			n++
		}
	}
	return n+min(open, max(0, room)) >= s.need()
}

// ancestors lists the steps that expressions name, and all that come before them.
func (j *job) ancestors(exprs ...dag.Expr) []*step {
	all := j.refs(exprs...)
	for i := 0; i < len(all); i++ {
		all = append(all, all[i].needs...)
	}
	return all
}

// guard returns the signal wait that starts the i-th branch of a race, or nil unless that is the
// branch's only such wait. Once enough guards have their signal, the race takes no more signals.
func (s *step) guard(i int) (guard *step) {
	j := s.job
	if s.Options.LetRun || !slices.ContainsFunc(j.steps, func(d *step) bool { return d.Kind == dag.StepSignal }) {
		return nil
	}
	shared := j.ancestors(slices.Concat(s.Input.Any[:i], s.Input.Any[i+1:], subjects(s.When))...)
	private := func(d *step) bool { return slices.Contains(d.races, s) && !slices.Contains(shared, d) }
	for _, d := range j.ancestors(s.Input.Any[i]) {
		if private(d) && d.Kind == dag.StepSignal && d != guard {
			if guard != nil || slices.ContainsFunc(d.needs, private) {
				return nil
			}
			guard = d
		}
	}
	return guard
}

// closed reports whether a step is a guard of a race that has chosen other branches.
func (s *step) closed() bool {
	return s.Kind == dag.StepSignal && slices.ContainsFunc(s.races, func(race *step) bool {
		chosen, guards := 0, false
		for i := range race.Input.Any {
			if guard := race.guard(i); guard == s {
				guards = true
			} else if guard != nil && guard.state == succeeded {
				chosen++
			}
		}
		return guards && chosen >= race.need()
	})
}

func (j *job) notLacking(e dag.Expr) bool { return !j.lacks(e) }

// mayLack reports whether conditions have left an expression without a value, or still can.
func (j *job) mayLack(e dag.Expr) bool {
	switch e.Op {
	case dag.OpStep:
		s := j.step(e.Step)
		return j.lacks(e) || (s.state == blocked && (len(s.When) > 0 || slices.ContainsFunc(s.reads(), j.mayLack)))
	case dag.OpFirst:
		return !slices.ContainsFunc(e.Any, func(x dag.Expr) bool { return !j.mayLack(x) })
	}
	return slices.ContainsFunc(operands(e), j.mayLack)
}

// dropInRace drops a failed step, and reports true, if an enclosing race has finished or can still
// succeed. If the race is doomed only by steps that are yet to be skipped, the job may fail now or
// when they are skipped.
func (w *world) dropInRace(s *step) bool {
	j, before := s.job, s.state
	s.state, s.failed = dropped, true
	spared := func(possible func(dag.Expr) bool) bool {
		return slices.ContainsFunc(s.races, func(race *step) bool { return race.done() || race.canWin(possible) })
	}
	if spared(j.possible) || (spared(j.notLacking) && w.choose(j, 2) == 1) {
		return true
	}
	s.state, s.failed = before, false
	return false
}

func (w *world) advanceRace(s *step) {
	j := s.job
	var there []int
	for i, e := range s.Input.Any {
		if allDone(j.refs(e)) && !j.lacks(e) {
			there = append(there, i)
		}
	}
	if (len(there) < s.need() && s.canWin(j.notLacking)) || !allDone(j.refs(subjects(s.When)...)) {
		return
	}
	failure := slices.ContainsFunc(j.steps, func(d *step) bool { return d.failed && d.races[0] == s })
	// A race whose branches are all skipped is skipped too, so it waits while that is possible. After
	// a retry, it may know already that a condition holds.
	if s.need() > 1 && !failure && !j.lacks(s.Input) && j.mayLack(s.Input) && (!j.retried || w.choose(j, 2) == 0) {
		return
	}
	chosen := !slices.ContainsFunc(s.openSubjects(), j.lacks) && s.decide()
	if (j.lacks(s.Input) && failure) || (!j.lacks(s.Input) && chosen && len(there) < s.need()) {
		w.fail(s)
		if s.done() {
			w.cancelLosers(s, nil)
		}
		return
	}
	if len(there) < s.need() || !chosen {
		w.finish(s, skipped, nil)
		w.cancelLosers(s, nil)
		return
	}
	for len(there) > s.need() { // more branches than needed finished at the same moment
		i := len(there) - 1 - w.choose(j, len(there))
		there = slices.Delete(there, i, i+1)
	}
	w.pauseIfRequested(s)
	var values, of []any
	var winners []dag.Expr
	for _, i := range there {
		winners = append(winners, s.Input.Any[i])
		values, of = append(values, j.eval(s.Input.Any[i])), append(of, float64(i))
	}
	s.winners = winners
	w.finish(s, succeeded, map[string]any{"values": values, "of": of})
	w.cancelLosers(s, winners)
}

// cancelLosers drops the steps that only a finished race needed, and marks them for compensation.
func (w *world) cancelLosers(s *step, winners []dag.Expr) {
	j := s.job
	if s.Options.LetRun && s.state == succeeded {
		return
	}
	won := map[*step]bool{}
	for todo := j.refs(append(subjects(s.When), winners...)...); len(todo) > 0; todo = todo[1:] {
		d := todo[0]
		won[d] = won[d] || d.state == succeeded
		switch {
		case d.state == succeeded && d.Options.LetRun && !d.inherited: // its losers continue
			for _, a := range j.ancestors(d.reads()...) {
				won[a] = true
			}
		case d.Kind == dag.StepSome:
			todo = append(todo, j.refs(append(subjects(d.When), d.winners...)...)...)
		case d.state == succeeded || d.state == skipped:
			todo = append(todo, d.needs...)
		}
	}
	open := j.ancestors(slices.DeleteFunc(slices.Clone(s.Input.Any), func(e dag.Expr) bool { return !j.possible(e) })...)
	for _, d := range j.steps {
		if d.signal != nil && s.state == succeeded && slices.Contains(d.races, s) &&
			slices.Contains(open, d) && !slices.Contains(j.ancestors(winners...), d) {
			d.interrupted = true
		}
		if slices.Contains(d.races, s) && !won[d] {
			if d.lostTo == nil {
				d.lostTo = s
			}
			if !d.done() {
				w.finish(d, dropped, nil)
			}
		}
	}
}
