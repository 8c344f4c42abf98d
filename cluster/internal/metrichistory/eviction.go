package metrichistory

import "time"

const (
	// maxSeries limits the series of attempts, and also those of workflows, to about 50 MB each.
	maxSeries = 1000
	// evictAfter is how long a series must have been idle to give its place to a new one.
	evictAfter = time.Hour
	// largeShare is the number of series from which a namespace can replace only its own idle ones.
	largeShare = maxSeries / 4
)

// victim chooses the series that gives its place to a new one, k, in a full store. Namespaces share
// the store: one with many series cannot keep another out, or wipe out its past.
func victim(all map[Key]*series, k Key, nowMS int64) (victim Key, found bool) {
	counts := map[string]int{}
	for key := range all {
		counts[key.Namespace]++
	}
	own, idleSince := counts[k.Namespace], nowMS-evictAfter.Milliseconds()
	most, oldestMS := 0, int64(0)
	for key, one := range all {
		count, idle := counts[key.Namespace], one.LastMS < idleSince
		switch {
		case key == Key{}, isTotal(key) && (count > 1 || !idle): // a namespace's total goes last
			continue
		case idle && (key.Namespace == k.Namespace || own < largeShare):
		case count > own+1, isTotal(k):
		default:
			continue
		}
		// Prefer the namespace with the most series, and in it the one that has been idle longest.
		if count > most || (count == most && one.LastMS < oldestMS) {
			victim, found, most, oldestMS = key, true, count, one.LastMS
		}
	}
	return victim, found
}

func isTotal(k Key) bool { return k.Queue == "" && k.Task == "" }
