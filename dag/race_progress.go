package dag

// StepProgress is the state of one step of a running job, as far as decisions about races need it.
type StepProgress struct {
	Ended     bool // in any way
	Done      bool // succeeded, skipped or compensated, so that its dependents may continue
	Succeeded bool
	Skipped   bool
	// Chosen is set for a guard of a select whose success committed the race to its case.
	Chosen bool
	// LeftRunning is set for a step that an inner race with LetRun protects from outer races.
	LeftRunning bool
	// Spared is set for a step that failed but was marked as skipped, because its race did not need
	// it.
	Spared bool
}

// Progress reports the progress of each step of a job.
type Progress func(StepID) StepProgress

func (p Progress) done(i StepID) bool    { return p(i).Done }
func (p Progress) skipped(i StepID) bool { return p(i).Skipped }

// RaceValues returns the positions of the race's values that have arrived, and how many more still
// can.
func (g *Graph) RaceValues(race StepID, p Progress) (arrived []int, open int) {
	values := g.Step(race).Input.Any
	for n := range values {
		switch e := &values[n]; {
		case e.Lacks(p.skipped):
		case e.Ready(p.done):
			arrived = append(arrived, n)
		default:
			open++
		}
	}
	return arrived, open - g.excessCases(race, p, p.skipped)
}

// Needless reports whether a step is needed only by a race that has already finished without it.
func (g *Graph) Needless(i StepID, p Progress) bool {
	if p(i).LeftRunning {
		return false
	}
	for r := g.RaceOf(i); r != NoStep; r = g.RaceOf(r) {
		if s := p(r); s.Skipped || (s.Succeeded && !g.Step(r).Options.LetRun) {
			return true
		}
	}
	return false
}

// CanSpare reports whether a job can continue although a step has failed. It can if a race that the
// step leads to has finished, or can still get enough values from other branches.
func (g *Graph) CanSpare(failed StepID, p Progress) bool {
	doomed := map[StepID]bool{failed: true}
	lost := func(d StepID) bool { return doomed[d] || p.skipped(d) }
	for at, r := failed, g.RaceOf(failed); r != NoStep; at, r = r, g.RaceOf(r) {
		if p.done(r) {
			return true
		}
		for d := at + 1; d < r; d++ {
			if g.Step(d).Input.Lacks(lost) {
				doomed[d] = true
			}
		}
		left := -g.excessCases(r, p, lost)
		values := g.Step(r).Input.Any
		for n := range values {
			if !values[n].Lacks(lost) {
				left++
			}
		}
		if left >= g.Step(r).Enough() {
			return true
		}
		doomed[r] = true
	}
	return false
}

// HasSpared reports whether a step is a race with a failed branch. If such a race gets no value, it
// fails. A race whose branches were all skipped by their conditions is skipped instead.
func (g *Graph) HasSpared(race StepID, p Progress) bool {
	if g.Step(race).Kind != StepSome {
		return false
	}
	for d := range race {
		if g.RaceOf(d) == race && p(d).Spared {
			return true
		}
	}
	return false
}

// GuardClosed reports whether a step is a waiting guard of a select that has chosen other cases.
func (g *Graph) GuardClosed(i StepID, p Progress) bool {
	for _, race := range g.GuardedRaces(i) {
		if !p(i).Ended && g.choicesLeft(race, p) == 0 {
			return true
		}
	}
	return false
}

// InRace reports whether every path from a step to the job's end leads through the given race.
func (g *Graph) InRace(i, race StepID) bool {
	for i < race {
		i = g.RaceOf(i)
	}
	return i == race
}

// choicesLeft is how many more cases a select may choose.
func (g *Graph) choicesLeft(race StepID, p Progress) int {
	left := g.Step(race).Enough()
	for _, w := range g.Guards(race) {
		if w != NoStep && p(w).Chosen {
			left--
		}
	}
	return max(left, 0)
}

// excessCases is how many of a race's values cannot arrive although they are not lost, because the
// select may choose no more cases. lost reports the steps that have no result.
func (g *Graph) excessCases(race StepID, p Progress, lost func(StepID) bool) int {
	guards := g.Guards(race)
	if guards == nil {
		return 0
	}
	unchosen := 0
	for n, w := range guards {
		value := &g.Step(race).Input.Any[n]
		if w != NoStep && !p(w).Ended && !lost(w) && !value.Lacks(lost) && !value.Ready(p.done) {
			unchosen++
		}
	}
	return max(unchosen-g.choicesLeft(race, p), 0)
}
