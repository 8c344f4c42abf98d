package jobindex

import (
	"errors"
	"slices"

	"github.com/fanfold/fanfold/fsm"
)

// scanFirst is how many jobs a list reads from the state before it builds an index. Most lists are
// full by then.
const scanFirst = 2000

// List returns up to limit jobs older than the given ID (zero: start at the newest), newest first,
// and the ID after which the next page begins, or zero. The jobs match the filter in v.
func (x *Index) List(v *fsm.View, f Filter, after fsm.JobID, limit int) (ids []fsm.JobID, next fsm.JobID, err error) {
	q, z := NewMatcher(x.machine(), f), v.Summarizer()
	// scan reads up to n jobs from the state, or all if n is negative, and reports whether the list
	// is done.
	scan := func(n int) (done bool, err error) {
		err = z.Each(after, func(s *fsm.Summary) bool {
			if q.Selects(s) {
				ids = append(ids, s.ID)
			}
			after, n = s.ID, n-1
			return n != 0 && len(ids) <= limit
		})
		return n != 0 || len(ids) > limit, err
	}
	done, err := scan(x.scanFirst)
	for !done && err == nil {
		var found []fsm.JobID
		var end bool
		if found, after, end, err = x.candidates(q, after, limit+1-len(ids), (*Matcher).selectsTimeless); err != nil {
			break
		}
		for _, id := range found { // the index may be newer than v
			if s, err := z.Of(id); err == nil && q.Selects(s) {
				ids = append(ids, id)
			} else if err != nil && !errors.Is(err, fsm.ErrNotFound) {
				return nil, next, err
			}
		}
		done = len(ids) > limit || end && after.IsZero()
		if !done && end {
			done, err = scan(-1)
		}
	}
	if len(ids) > limit {
		ids, next = ids[:limit], ids[limit-1]
	}
	return ids, next, err
}

// Retrying returns the newest jobs of a namespace that have a task in RETRY, at most limit of them.
// queue and task narrow that down unless they are empty. partial: there may be more.
func (x *Index) Retrying(namespace, queue, task string, limit int) (ids []fsm.JobID, partial bool, err error) {
	q := NewMatcher(x.machine(), Filter{Namespace: namespace, Queue: queue, Task: task})
	ids, last, _, err := x.candidates(q, fsm.JobID{}, limit, func(q *Matcher, s *fsm.Summary) bool {
		return s.Namespace == namespace && slices.ContainsFunc(s.Doing, func(d fsm.StepActivity) bool {
			return d.Activity == fsm.ActivityRetry && q.selectsRoute(d.Route)
		})
	})
	return ids, !last.IsZero(), err
}

// candidates returns up to n matching jobs whose IDs are below after, and the last ID that it
// looked at. end reports that the index is exhausted. In that case, last is zero if the index holds
// every job.
func (x *Index) candidates(q *Matcher, after fsm.JobID, n int,
	selects func(*Matcher, *fsm.Summary) bool) (ids []fsm.JobID, last fsm.JobID, end bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t, v, err := x.open()
	if err != nil {
		return nil, last, false, err
	}
	defer v.Close()
	verdicts := verdicts[bool]{t: t, q: q, judge: func(s *fsm.Summary) bool { return selects(q, s) }}
	for last = after; ; {
		t.descend(last, func(e entry) bool {
			last = e.id
			if q.inTime(e.createdMS, e.finishedMS) && verdicts.of(&e) {
				ids = append(ids, e.id)
			}
			return len(ids) < n
		})
		if len(ids) == n {
			return ids, last, false, nil
		}
		if grew, err := t.grow(v); !grew {
			if t.whole {
				last = fsm.JobID{}
			}
			return ids, last, true, err
		}
	}
}

// verdicts calls judge once for each class, or for each class and fairness key where that matters.
// For a job without the filter's key the verdict is the zero T.
type verdicts[T any] struct {
	t       *table
	q       *Matcher
	judge   func(*fsm.Summary) T
	byKey   bool // judge always looks at the key
	classes []verdict[T]
	keyed   map[entry]T
	scratch fsm.Summary
}

type verdict[T any] struct {
	known bool
	value T
}

func (vs *verdicts[T]) of(e *entry) (value T) {
	c := vs.t.classes.all[e.class]
	if p := vs.q.Partition; p != "" && !c.otherKeys && e.partition() != p {
		return value
	}
	if missing := e.class + 1 - len(vs.classes); missing > 0 {
		vs.classes = append(vs.classes, make([]verdict[T], missing)...)
	}
	if v := &vs.classes[e.class]; v.known {
		return v.value
	}
	at := entry{class: e.class, key: e.key}
	if value, ok := vs.keyed[at]; ok {
		return value
	}
	vs.q.askedKey = vs.byKey || c.otherKeys
	value = vs.judge(c.with(e.partition(), &vs.scratch))
	if !vs.q.askedKey {
		vs.classes[e.class] = verdict[T]{true, value}
		return value
	}
	if vs.keyed == nil || len(vs.keyed) == maxThrottles {
		vs.keyed = map[entry]T{}
	}
	vs.keyed[at] = value
	return value
}
