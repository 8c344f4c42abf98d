package metrichistory

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm"
)

// The series of a workflow counts jobs instead of attempts. Its Key has the workflow's name in Task;
// txn.Tx.MeterJobEnd defines its counts. These series have a map of their own, so that they take no
// place from a task, and an older binary does not mistake them for tasks.

// addJobs records the samples of fsm.Reading.Jobs.
func (s *Store) addJobs(samples []*fsm.Sample, nowMS int64) {
	all := s.data.Workflows
	full := map[string]bool{} // as Store.full
	for _, sample := range samples {
		k := sample.Route
		if k == (Key{}) || (all[k] == nil && full[k.Namespace]) {
			continue
		}
		if all[k] == nil && len(all) >= maxSeries {
			evicted, found := victim(all, k, nowMS)
			if !found {
				full[k.Namespace] = true
				continue
			}
			delete(all, evicted)
		}
		if all[k] == nil {
			all[k] = new(series)
		}
		all[k].add(sample)
	}
	maps.DeleteFunc(all, func(_ Key, one *series) bool { return !one.trim(nowMS) })
}

// Workflows returns 30 days of the jobs of each workflow in a namespace, sorted by name.
func (s *Store) Workflows(namespace string, nowMS int64) (all []Timeline) {
	const longest = len(tiers) - 1
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, one := range s.data.Workflows {
		if k.Namespace == namespace && len(one.Tracks[longest].Points) > 0 {
			all = append(all, Timeline{Key: k, Intervals: one.intervals(longest, nowMS)})
		}
	}
	slices.SortFunc(all, func(a, b Timeline) int { return cmp.Compare(a.Task, b.Task) })
	return all
}
