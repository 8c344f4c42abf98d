package dag

import (
	"fmt"
	"slices"
)

// NoStep is a StepID that refers to no step.
const NoStep = ^StepID(0)

// MaxSome is the maximum number of values in a race.
const MaxSome = 1_000

// Enough returns how many values a race waits for.
func (s *Step) Enough() int { return max(1, int(s.Options.Need)) }

// Partial reports whether a map may finish before all its items have.
func (o *Options) Partial() bool { return o.Need > 0 || o.NeedMilli > 0 }

// Tolerant reports whether a map tolerates failed items.
func (o *Options) Tolerant() bool { return o.Tolerate > 0 || o.TolerateMilli > 0 }

// TolerateOf returns how many of a map's total items may fail.
func (o *Options) TolerateOf(total uint64) uint64 {
	return max(o.Tolerate, total*uint64(o.TolerateMilli)/1000)
}

// EnoughOf returns how many results finish a map with total items.
func (o *Options) EnoughOf(total uint64) uint64 {
	switch {
	case o.Need > 0:
		return min(uint64(o.Need), total)
	case o.NeedMilli > 0:
		return divideUp(total*uint64(o.NeedMilli), 1000)
	}
	return total
}

// Races reports whether the graph has a race, which is a step of the kind StepSome.
func (g *Graph) Races() bool { return g.races != nil }

// RaceOf returns the nearest race through which every path from the step leads, or NoStep. Once
// that race has enough values, nothing needs the step.
func (g *Graph) RaceOf(id StepID) StepID {
	if g.races == nil {
		return NoStep
	}
	return g.races[id]
}

// linkRaces computes g.races. It goes from the last step to the first, so that a step's dependents
// are already computed.
func (g *Graph) linkRaces() {
	if !slices.ContainsFunc(g.Steps, func(s Step) bool { return s.Kind == StepSome }) {
		return
	}
	g.races = make([]StepID, len(g.Steps))
	final := make([]bool, len(g.Steps))
	g.walkFinal(func(e *Expr) {
		if e.Op == OpStep {
			final[e.id] = true
		}
	})
	for i := len(g.Steps) - 1; i >= 0; i-- {
		g.races[i] = NoStep
		if final[i] {
			continue
		}
		for n, d := range g.dependents[i] {
			at := d
			if g.Steps[d].Kind != StepSome {
				at = g.races[d]
			}
			if n > 0 {
				at = g.commonRace(g.races[i], at)
			}
			g.races[i] = at
			if at == NoStep {
				break
			}
		}
	}
}

// commonRace returns the first race that both a and b are or lead to, or NoStep. It relies on
// g.races[i] being greater than i.
func (g *Graph) commonRace(a, b StepID) StepID {
	for a != b && a != NoStep && b != NoStep {
		if a < b {
			a = g.races[a]
		} else {
			b = g.races[b]
		}
	}
	if a != b {
		return NoStep
	}
	return a
}

// Ready reports whether all steps that an expression refers to are done.
func (e *Expr) Ready(done func(StepID) bool) bool {
	ready := true
	e.walk(func(x *Expr) { ready = ready && (x.Op != OpStep || done(x.id)) })
	return ready
}

// some checks a race, and the options that let a map finish early.
func (c *checker) some(s *Step) {
	o := &s.Options
	c.within("need_milli", int64(o.NeedMilli), 0, 1000)
	if s.Kind != StepSome {
		if o.LetRun || (o.Partial() && s.Kind != StepMap) {
			c.addf("need is for a map and for a step of the kind %s, need_milli for a map, let_run for the other: leave them out", StepSome)
		}
		if o.Partial() && (o.Tolerant() || (o.Need != 0 && o.NeedMilli != 0)) {
			c.addf("need, need_milli and tolerate each say how many items may be missing: give one of them")
		}
		return
	}
	n := len(s.Input.Any)
	switch {
	case o.NeedMilli != 0:
		c.addf("need_milli is for a map: say by need how many values it takes")
	case s.Task != "" || s.Types != "":
		c.addf("a step of the kind %s runs no task: leave task and types out", StepSome)
	case s.Input.Op != OpFirst || n == 0 || n > MaxSome:
		c.addf("takes the first of several values: give it an input {\"op\":\"first\",\"any\":[...]} with 1 to %d of them", MaxSome)
	case int(o.Need) > n:
		c.addf("needs %d values and has %d: need fewer, or add some", o.Need, n)
	case len(s.After) > 0 || s.Until != nil || o.DelayMS != 0:
		c.addf("after, until and delay_ms are not for a step of the kind %s: give them to a step after it", StepSome)
	}
}

// What describes a step for display: its task's name, or what it does instead of running a task.
func (s *Step) What() string {
	switch s.Kind {
	case StepExpand:
		return "what " + s.Input.String() + " has planned"
	case StepSome:
		return fmt.Sprintf("first %d of %d", s.Enough(), len(s.Input.Any))
	}
	return s.Task
}

// Losers returns the steps in the losing branches of a finished race, in descending order. These
// are the steps that only the race needed, except those that succeeded on the way to a winning
// value and those in LeftRunning. If the race was skipped, all its branches lose. If it succeeded
// with LetRun, none does.
func (g *Graph) Losers(race StepID, history []StepHistory) []StepID {
	losers, _ := g.raceOutcome(race, history)
	return losers
}

// LeftRunning returns the steps in the branches of a finished race that it neither cancels nor
// compensates, because a race with LetRun on the way to a winning value depends on them.
func (g *Graph) LeftRunning(race StepID, history []StepHistory) []StepID {
	_, left := g.raceOutcome(race, history)
	return left
}

// raceOutcome computes Losers and LeftRunning in one backward pass from the race.
func (g *Graph) raceOutcome(race StepID, history []StepHistory) (losers, leftRunning []StepID) {
	if s := &g.Steps[race]; s.Kind != StepSome || (s.Options.LetRun && history[race].Succeeded) {
		return nil, nil
	}
	inRace, needed, left := make([]bool, race+1), make([]bool, race+1), make([]bool, race+1)
	need := func(d StepID) { needed[d] = true }
	inRace[race], needed[race] = true, true
	for i := int(race); i >= 0; i-- {
		if next := g.races[i]; i < int(race) && (next > race || !inRace[next]) {
			continue
		}
		inRace[i] = true
		s, h := &g.Steps[i], &history[i]
		switch {
		case i == int(race):
		case left[i]:
			leftRunning = append(leftRunning, StepID(i))
		case !needed[i] || !h.Succeeded:
			losers = append(losers, StepID(i))
		}
		for _, d := range g.deps[i] {
			left[d] = left[d] || left[i] || (needed[i] && h.Succeeded && s.Options.LetRun)
			// A fallback comes after the step that failed, but does not build on that step's branch.
			if needed[i] && s.Kind != StepSome && (h.Succeeded || !h.Began) {
				need(d)
			}
		}
		if needed[i] && s.Kind == StepSome { // a race builds only on its winners
			for _, n := range h.Winners {
				s.Input.Any[n].EachStep(need)
			}
			for c := range s.When {
				s.When[c].Of.EachStep(need)
			}
		}
	}
	return losers, leftRunning
}
