package dag_test

import (
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

// progress reads one letter for each step: s succeeded, c succeeded and chosen, k skipped, f
// skipped after a failure, and a dot for a step that has not ended.
func progress(letters string) dag.Progress {
	return func(i dag.StepID) dag.StepProgress {
		l := letters[i]
		return dag.StepProgress{
			Ended: l != '.', Done: l != '.', Succeeded: l == 's' || l == 'c', Chosen: l == 'c',
			Skipped: l == 'k' || l == 'f', Spared: l == 'f',
		}
	}
}

// raceOfTwo builds the steps a1, a2, b and race. The race is between the chain a1, a2 and b.
func raceOfTwo(t *testing.T, signals bool, o dag.Options) *dag.Graph {
	b := dag.NewBuilder("w")
	first := b.Task
	if signals {
		first = b.Signal
	}
	a1 := first("a1", dag.Step{Task: "a", Input: dag.Input()})
	a2 := b.Task("a2", dag.Step{Task: "t", Input: a1})
	b.Output(b.Some("race", []dag.Expr{a2, first("b", dag.Step{Task: "b", Input: dag.Input()})}, o))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestRaceProgress(t *testing.T) {
	const a2, b, race = 1, 2, 3
	for _, c := range []struct {
		name, steps                           string
		signals                               bool
		options                               dag.Options
		arrived                               []int
		open                                  int
		needless, canSpare, spared, bIsClosed bool // needless and canSpare are about a2
	}{
		{name: "started", steps: "....", open: 2, canSpare: true},
		{name: "both are needed", steps: "....", options: dag.Options{Need: 2}, open: 2},
		{name: "b has won", steps: "s.ss", arrived: []int{1}, open: 1, needless: true, canSpare: true},
		{name: "losers run on", steps: "s.ss", options: dag.Options{LetRun: true}, arrived: []int{1}, open: 1, canSpare: true},
		{name: "b has failed", steps: "s.f.", open: 1, spared: true},
		{name: "b was not taken", steps: "s.k.", open: 1},
		{name: "the race was skipped", steps: "...k", open: 2, needless: true, canSpare: true},
		{name: "a select waits", steps: "....", signals: true, open: 1, canSpare: true},
		{name: "a select has chosen a", steps: "c...", signals: true, open: 1, bIsClosed: true},
	} {
		g := raceOfTwo(t, c.signals, c.options)
		byName := func(name string) dag.StepID {
			return dag.StepID(slices.IndexFunc(g.Steps, func(s dag.Step) bool { return s.Name == name }))
		}
		letters := make([]byte, len(c.steps))
		ids := []dag.StepID{byName("a1"), byName("a2"), byName("b"), byName("race")}
		for n, id := range ids {
			letters[id] = c.steps[n]
		}
		p := progress(string(letters))
		if arrived, open := g.RaceValues(ids[race], p); !slices.Equal(arrived, c.arrived) || open != c.open {
			t.Errorf("%s: values %v have arrived and %d are open, want %v and %d", c.name, arrived, open, c.arrived, c.open)
		}
		got := []bool{g.Needless(ids[a2], p), g.CanSpare(ids[a2], p), g.HasSpared(ids[race], p), g.GuardClosed(ids[b], p)}
		if want := []bool{c.needless, c.canSpare, c.spared, c.bIsClosed}; !slices.Equal(got, want) {
			t.Errorf("%s: Needless, CanSpare, HasSpared, GuardClosed = %v, want %v", c.name, got, want)
		}
	}
}
