package metrichistory

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm"
)

// maxErrors limits the error groups whose first occurrence is kept.
const maxErrors = 10_000

// seen is when an error first and last occurred.
type seen struct{ FirstMS, LastMS int64 }

// addErrors records fsm.Reading.Errors. In a full table, the half that has not occurred for longest
// makes room, so that errors which never repeat cannot displace a common one.
func (s *Store) addErrors(errors map[fsm.ErrorGroup]int64) {
	all := s.data.Errors
	for group, ms := range errors {
		times, known := all[group]
		if !known || ms-times.LastMS > tiers[len(tiers)-1].span().Milliseconds() {
			times.FirstMS = ms
		}
		times.LastMS = ms
		all[group] = times
	}
	if len(all) <= maxErrors {
		return
	}
	var lastMS []int64
	for _, times := range all {
		lastMS = append(lastMS, times.LastMS)
	}
	slices.Sort(lastMS)
	maps.DeleteFunc(all, func(_ fsm.ErrorGroup, times seen) bool { return times.LastMS <= lastMS[len(lastMS)/2] })
}

// FirstSeen returns when an attempt first failed with an error, or 0 if that is unknown. An error
// that returns after 30 days is new again.
func (s *Store) FirstSeen(group fsm.ErrorGroup) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.data.Errors[group].FirstMS
}
