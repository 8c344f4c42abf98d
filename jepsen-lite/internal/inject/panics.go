//go:build chaos

package inject

import "github.com/fanfold/fanfold/fsm"

// PlantedPanic is a panic that hits the jobs of one workflow at the end of one kind of operation,
// after the operation has changed the state.
type PlantedPanic struct{ Workflow, Operation string }

// PlantedPanics are the bugs that faultclient.Order.PlantPanics plants.
var PlantedPanics = []PlantedPanic{
	{"panics-in-a-command", "CompleteTask"},
	{"panics-in-a-timer", "delay timer"},
	{"panics-in-dispatch", "dispatch"},
}

func plantedPanic(operation string, _ fsm.JobID, workflow string) {
	for _, p := range PlantedPanics {
		if p.Workflow == workflow && p.Operation == operation {
			panic("chaos: a planted panic")
		}
	}
}
