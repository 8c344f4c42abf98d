package dag

// Losers returns the steps of the losing branches of a race that is over, in descending order.
// These are the steps that only the race needed, except those that succeeded on the way to a winning
// value and those that are LeftRunning. All branches of a skipped race lose, and none of one that
// succeeded with LetRun.
func (g *Graph) Losers(race StepID, history []StepHistory) []StepID {
	losers, _ := g.judge(race, history)
	return losers
}

// LeftRunning returns the steps in the branches of a finished race that it neither cancels nor
// compensates, because a race with LetRun on the way to a winning value depends on them.
func (g *Graph) LeftRunning(race StepID, history []StepHistory) []StepID {
	_, left := g.judge(race, history)
	return left
}

func (g *Graph) judge(race StepID, history []StepHistory) (losers, leftRunning []StepID) {
	if s := &g.Steps[race]; s.Kind != StepSome || s.Options.LetRun && history[race].Succeeded {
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
			left[d] = left[d] || left[i] || needed[i] && h.Succeeded && s.Options.LetRun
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
