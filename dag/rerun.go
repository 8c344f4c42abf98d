package dag

// StepHistory is what happened to a step in the earlier runs of a job.
type StepHistory struct {
	// Began reports that the step was started, regardless of the outcome.
	Began bool
	// Succeeded reports that the step produced its result.
	Succeeded bool
	// Compensated reports that its effects were compensated. For a finally step it means that the
	// compensation job ran the step.
	Compensated bool
	// NotTaken reports that one of its conditions did not hold.
	NotTaken bool
	// Forced reports that the operator asked for the step to run again: a fork starts here.
	Forced bool
	// Winners are the positions in Input.Any of the values that a race took.
	Winners []int
}

// RerunAction says what a retry or a fork does with a step.
type RerunAction uint8

const (
	// RerunKeep keeps the step's result.
	RerunKeep RerunAction = iota
	// RerunOmit leaves the step out, as before: its branch was not taken, it lost a race, or later
	// steps have already continued without it.
	RerunOmit
	// RerunResume continues the step where it stopped, with the same idempotency key. A map keeps
	// the items that succeeded, and a child job is retried in place.
	RerunResume
	// RerunRepeat runs a compensated step from the start, with a new idempotency key. Its branch
	// decision stands, and it does not wait for an elapsed delay again.
	RerunRepeat
	// RerunReset discards everything that the step did or decided, because an ancestor produces a
	// new result. The step gets a new idempotency key.
	RerunReset
)

var rerunActionNames = [...]string{"keep", "omit", "resume", "repeat", "reset"}

// String returns the action's name: keep, omit, resume, repeat or reset.
func (a RerunAction) String() string { return rerunActionNames[a] }

// Runs reports whether the step is to be run.
func (a RerunAction) Runs() bool { return a >= RerunResume }

// Rerun decides what happens to each step when a job runs again. Retry, dead-letter redrive and
// fork all follow it. history has one element for each step.
//
// A step that succeeded is kept unless it was compensated or an ancestor that had succeeded runs
// again. Everything downstream of such an ancestor starts clean. Other steps resume.
func (g *Graph) Rerun(history []StepHistory) []RerunAction {
	lostTo := g.lostTo(history)
	stale := g.stale(history, lostTo)
	actions := make([]RerunAction, len(g.Steps))
	for i := range g.Steps {
		s, h := &g.Steps[i], &history[i]
		switch race := lostTo[i]; {
		case race != NoStep && !stale[race] && (!h.Succeeded || h.Compensated):
			actions[i] = RerunOmit
		case stale[i], g.Streams(StepID(i)) && actions[s.Input.id] == RerunRepeat:
			actions[i] = RerunReset
		case h.Compensated && !s.Child():
			actions[i] = RerunRepeat
		case h.Compensated || !h.Succeeded:
			actions[i] = RerunResume
		}
	}
	g.omitPassedOver(history, actions)
	g.omitNotTaken(history, actions)
	g.repeatFinally(history, actions)
	return actions
}

// lostTo returns for each step the innermost race that it lost, or NoStep.
func (g *Graph) lostTo(history []StepHistory) []StepID {
	lostTo := make([]StepID, len(g.Steps))
	for i := range lostTo {
		lostTo[i] = NoStep
	}
	for i := len(g.Steps) - 1; i >= 0 && g.Races(); i-- {
		if !history[i].Succeeded {
			continue
		}
		for _, loser := range g.Losers(StepID(i), history) {
			lostTo[loser] = StepID(i)
		}
	}
	return lostTo
}

// stale reports for each step whether it is forced or has an ancestor that produces a new result.
//
// A compensated loser produces a new result only if its race runs again, and must not itself be
// the reason for that. So the forward pass records how far each cause reaches: up to the race that
// the step lost, or everywhere (NoStep). The backward pass then knows which races run again.
func (g *Graph) stale(history []StepHistory, lostTo []StepID) []bool {
	reach := make([]StepID, len(g.Steps)) // 0: no cause; a race is never the first step
	for i := range g.Steps {
		if history[i].Forced {
			reach[i] = NoStep
		}
		for _, d := range g.deps[i] {
			reach[i] = max(reach[i], reach[d])
			if history[d].Succeeded && history[d].Compensated {
				reach[i] = max(reach[i], lostTo[d])
			}
		}
		if reach[i] == StepID(i) {
			reach[i] = 0
		}
	}
	stale := make([]bool, len(g.Steps))
	for i := len(g.Steps) - 1; i >= 0; i-- {
		stale[i] = reach[i] == NoStep || (reach[i] != 0 && stale[reach[i]])
	}
	return stale
}

// omitPassedOver omits each step without a result that a later step has continued without, if that
// later step keeps its work. Running it now would be inconsistent with the work that is kept.
func (g *Graph) omitPassedOver(history []StepHistory, actions []RerunAction) {
	passedOver := make([]bool, len(g.Steps))
	for i := len(g.Steps) - 1; i >= 0; i-- {
		s, h := &g.Steps[i], &history[i]
		passedOver[i] = passedOver[i] && !h.Succeeded && actions[i] != RerunReset
		if passedOver[i] {
			actions[i] = RerunOmit
		}
		keepsWork := actions[i] == RerunKeep || (actions[i] == RerunResume && h.Began && s.Kind != StepTask && s.Kind != StepSignal)
		if s.Kind == StepSome || g.Streams(StepID(i)) {
			keepsWork = false // these start before their dependencies are done
		}
		for _, d := range g.deps[i] {
			// A skipped race says nothing about the steps that others need as well.
			if keepsWork || (passedOver[i] && (s.Kind != StepSome || g.races[d] <= StepID(i))) {
				passedOver[d] = true
			}
		}
	}
}

// omitNotTaken leaves out the branches that were not taken. A step that first has to wait for a
// dependency resumes instead, and is skipped when its turn comes.
func (g *Graph) omitNotTaken(history []StepHistory, actions []RerunAction) {
	omitted := func(d StepID) bool { return actions[d] == RerunOmit }
	for i := range g.Steps {
		s := &g.Steps[i]
		ready := actions[i] == RerunResume && !history[i].Began
		for _, d := range g.deps[i] {
			ready = ready && !actions[d].Runs()
		}
		if ready && (history[i].NotTaken || (s.Kind != StepSome && s.Lacks(omitted))) {
			actions[i] = RerunOmit
		}
	}
}

// repeatFinally repeats the finally steps if any other step runs, because they must follow every
// run.
func (g *Graph) repeatFinally(history []StepHistory, actions []RerunAction) {
	others := false
	for i := range g.Steps {
		others = others || (!g.Steps[i].Finally && actions[i].Runs())
	}
	for _, i := range g.finally {
		if others && history[i].Succeeded && actions[i] == RerunKeep {
			actions[i] = RerunRepeat
		}
	}
}

// Lacks reports whether the step's input, date or conditions need a step that was skipped.
func (s *Step) Lacks(skipped func(StepID) bool) bool {
	for c := range s.When {
		if s.When[c].Of.Lacks(skipped) {
			return true
		}
	}
	return s.Input.Lacks(skipped) || (s.Until != nil && s.Until.Lacks(skipped))
}
