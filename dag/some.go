package dag

import (
	"fmt"
	"slices"
)

// NoStep is the StepID of none.
const NoStep = ^StepID(0)

// MaxSome bounds the values of which a step of the kind some takes the first.
const MaxSome = 1_000

// Enough is how many values a step of the kind some waits for.
func (s *Step) Enough() int { return max(1, int(s.Options.Need)) }

// Partial reports whether a map is done before all of its items are.
func (o *Options) Partial() bool { return o.Need > 0 || o.NeedMilli > 0 }

// Tolerant reports whether a map has a budget of items that may die.
func (o *Options) Tolerant() bool { return o.Tolerate > 0 || o.TolerateMilli > 0 }

// TolerateOf is that budget, for so many items.
func (o *Options) TolerateOf(total uint64) uint64 {
	return max(o.Tolerate, total*uint64(o.TolerateMilli)/1000)
}

// EnoughOf is how many results end a map that has so many items.
func (o *Options) EnoughOf(total uint64) uint64 {
	switch {
	case o.Need > 0:
		return min(uint64(o.Need), total)
	case o.NeedMilli > 0:
		return divideUp(total*uint64(o.NeedMilli), 1000)
	}
	return total
}

// Races reports whether a step of the graph goes on with some of what it needs.
func (g *Graph) Races() bool { return g.races != nil }

// RaceOf is the next step of the kind some that all that needs a step leads to: once that has enough, nobody needs the step. NoStep: there is
// none.
func (g *Graph) RaceOf(id StepID) StepID {
	if g.races == nil {
		return NoStep
	}
	return g.races[id]
}

// linkRaces fills races, from the last step to the first: what a step leads to comes after it.
func (g *Graph) linkRaces() {
	if !slices.ContainsFunc(g.Steps, func(s Step) bool { return s.Kind == StepSome }) {
		return
	}
	g.races = make([]StepID, len(g.Steps))
	kept := make([]bool, len(g.Steps))
	g.ends(func(e *Expr) {
		if e.Op == OpStep {
			kept[e.id] = true
		}
	})
	for i := len(g.Steps) - 1; i >= 0; i-- {
		g.races[i] = NoStep
		if kept[i] {
			continue
		}
		for n, d := range g.dependents[i] {
			at := d
			if g.Steps[d].Kind != StepSome {
				at = g.races[d]
			}
			if n > 0 {
				at = g.common(g.races[i], at)
			}
			if g.races[i] = at; at == NoStep {
				break
			}
		}
	}
}

// common is the first race that two lead to. A race leads to later ones alone.
func (g *Graph) common(a, b StepID) StepID {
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

// some checks a step that goes on with some of what it needs.
func (c *checker) some(s *Step) {
	o := &s.Options
	c.within("need_milli", int64(o.NeedMilli), 0, 1000)
	if s.Kind != StepSome {
		if o.LetRun || o.Partial() && s.Kind != StepMap {
			c.addf("need is for a map and for a step of the kind %s, need_milli for a map, let_run for the other: leave them out", StepSome)
		}
		if o.Partial() && (o.Tolerant() || o.Need != 0 && o.NeedMilli != 0) {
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

// What is the task of a step, or what it does in its place, for people.
func (s *Step) What() string {
	switch s.Kind {
	case StepExpand:
		return "what " + s.Input.String() + " has planned"
	case StepSome:
		return fmt.Sprintf("first %d of %d", s.Enough(), len(s.Input.Any))
	}
	return s.Task
}
