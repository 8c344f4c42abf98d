package fsmtest

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/view"
)

// TicksMade returns the scheduled times of a schedule's jobs, in ascending order.
func (h *Harness) TicksMade(name string) (ticks []int64) {
	v := h.M.View()
	defer v.Close()
	jobs, _, err := v.Jobs(view.JobFilter{}, record.JobID{}, 100_000)
	if err != nil {
		h.T.Fatal(err)
	}
	for _, j := range jobs {
		if j.Schedule == name {
			ticks = append(ticks, j.TickMS)
		}
	}
	slices.Sort(ticks)
	return ticks
}
