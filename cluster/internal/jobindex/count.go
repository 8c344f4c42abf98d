package jobindex

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

const (
	// countTime is how long a count may spend on building the index. The next one continues it.
	countTime = 500 * time.Millisecond
	// maxGroups limits the groups of a count, and maxTracked those that it keeps while it runs.
	maxGroups  = 500
	maxTracked = 1 << 16
)

// GroupBy says how a count is broken down.
type GroupBy uint8

const (
	ByNothing GroupBy = iota
	ByQueue
	ByTask
	ByPartition
	ByWorkflow
)

// Count is a number of jobs, by state and by activity.
type Count struct {
	Name       string
	Jobs       uint64
	States     [fsm.JobCanceled + 1]uint64
	Activities [fsm.ActivityScheduled + 1]uint64 // index 0 counts the jobs without an activity
}

func (c *Count) unfinished() uint64 { return c.States[fsm.JobRunning] + c.States[fsm.JobPaused] }

// Counts is the result of Index.Count. A job is in the group of every queue or task that it uses.
type Counts struct {
	Total   Count
	Groups  []*Count // those with the most unfinished jobs first
	Partial bool     // older jobs are missing, or there were more than maxTracked groups
}

// cell is one counter that a job adds to.
type cell struct {
	count    *Count
	activity fsm.Activity
}

// Count counts the jobs that a filter selects.
func (x *Index) Count(f Filter, by GroupBy) (*Counts, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t, v, err := x.open()
	if err != nil {
		return nil, err
	}
	for grew, end := true, time.Now().Add(countTime); grew && time.Now().Before(end); {
		grew, err = t.grow(v)
	}
	if err = cmp.Or(err, v.Close()); err != nil {
		return nil, err
	}
	q := NewMatcher(t.m, f)
	counts, groups := &Counts{Partial: !t.whole}, map[string]*Count{}
	cells := verdicts[[]cell]{t: t, q: q, byKey: by == ByPartition, judge: func(s *fsm.Summary) []cell {
		if !q.selectsTimeless(s) {
			return nil
		}
		activity, _ := s.Current(f.Queue, f.Task, q.held)
		all := []cell{{&counts.Total, activity}}
		for _, name := range groupsOf(s, q, by) {
			switch by {
			case ByQueue:
				activity, _ = s.Current(name, f.Task, q.held)
			case ByTask:
				activity, _ = s.Current(f.Queue, name, q.held)
			}
			if groups[name] == nil && len(groups) == maxTracked {
				counts.Partial = true
				continue
			} else if groups[name] == nil {
				groups[name] = &Count{Name: name}
			}
			all = append(all, cell{groups[name], activity})
		}
		return all
	}}
	t.descend(fsm.JobID{}, func(e entry) bool {
		if q.inTime(e.createdMS, e.finishedMS) {
			for _, c := range cells.of(&e) {
				c.count.Jobs++
				c.count.States[t.classes.all[e.class].State]++
				c.count.Activities[c.activity]++
			}
		}
		return true
	})
	counts.Groups = slices.SortedFunc(maps.Values(groups), func(a, b *Count) int {
		return cmp.Or(cmp.Compare(b.unfinished(), a.unfinished()), cmp.Compare(b.Jobs, a.Jobs), cmp.Compare(a.Name, b.Name))
	})
	counts.Groups = counts.Groups[:min(len(groups), maxGroups)]
	return counts, nil
}

func groupsOf(s *fsm.Summary, q *Matcher, by GroupBy) (names []string) {
	switch by {
	case ByPartition:
		return []string{s.Partition}
	case ByWorkflow:
		return []string{s.Workflow}
	}
	for _, r := range s.Routes {
		if by == ByQueue && q.selectsRoute(r) {
			names = append(names, r.Queue)
		} else if by == ByTask && q.selectsRoute(r) {
			names = append(names, r.Task)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
