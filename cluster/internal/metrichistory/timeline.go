package metrichistory

import (
	"cmp"
	"math"
	"slices"
)

// Timeline is the last day of a queue or a task, each part at the finest resolution that is kept.
type Timeline struct {
	Key
	Intervals []Interval // oldest first, without overlaps; those in which nothing happened are missing
	Versions  []Mark     // oldest first
}

// Interval is a point with its times.
type Interval struct {
	StartMS, EndMS int64
	Point
}

// dayTier is the tier that covers a day.
const dayTier = 2

// Timelines returns the timeline of each queue and task of a namespace that has one, sorted by name.
func (s *Store) Timelines(namespace string, nowMS int64) (all []Timeline) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, one := range s.data.Series {
		if k.Namespace == namespace && !isTotal(k) && len(one.Tracks[dayTier].Points) > 0 {
			intervals := one.intervals(dayTier, nowMS)
			all = append(all, Timeline{Key: k, Intervals: intervals, Versions: slices.Clone(one.Marks)})
		}
	}
	slices.SortFunc(all, func(a, b Timeline) int { return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Task, b.Task)) })
	return all
}

// intervals returns the time that a tier covers, each part at the finest resolution that is kept.
func (s *series) intervals(tier int, nowMS int64) (all []Interval) {
	fromMS := int64(0)
	for i := tier; i >= 0; i-- {
		step, untilMS := tiers[i].step.Milliseconds(), int64(math.MaxInt64)
		if i > 0 { // up to the first of its steps that the finer tier covers completely
			untilMS = (tiers[i].slot(nowMS-tiers[i-1].span().Milliseconds()+tiers[i-1].step.Milliseconds()) + 1) * step
		}
		for _, p := range s.Tracks[i].Points {
			if start := p.Slot * step; start >= fromMS && start < untilMS {
				all = append(all, Interval{start, start + step, p})
			}
		}
		fromMS = untilMS
	}
	return all
}
