package jobindex

import (
	"context"
	"errors"
	"slices"

	"github.com/fanfold/fanfold/fsm"
)

// scanFirst is how many jobs a list reads from the state before it builds an index. Most lists are
// full by then.
const scanFirst = 2000

// maxRetryingScan is how many running jobs Retrying reads from the state before it builds an index.
const maxRetryingScan = 20_000

// List fills a page with the jobs that match a filter in v.
func (x *Index) List(ctx context.Context, v *fsm.View, f Filter, p *Page) error {
	defer p.trim()
	q, z := NewMatcher(x.machine(), f), v.Summarizer()
	keep := func(c fsm.Candidate) bool { return q.Selects(c.Summary()) }
	scan := fsm.JobScan{Filter: fsm.JobFilter{Namespace: f.Namespace, Workflow: f.Workflow}, States: f.states()}
	if err := p.scan(v, scan, x.scanFirst, keep); err != nil {
		return err
	}
	for !p.done() {
		found, err := x.candidates(ctx, q, p.Next, p.limit+1-len(p.IDs), q.selectsTimeless)
		if err != nil {
			return err
		}
		if found.Next == p.Next { // the table does not reach this far
			return p.scan(v, scan, -1, keep)
		}
		p.Next = found.Next
		for _, id := range found.IDs { // the index may be newer than v
			if kept, err := z.Test(id, keep); kept {
				p.IDs = append(p.IDs, id)
			} else if err != nil && !errors.Is(err, fsm.ErrNotFound) {
				return err
			}
		}
	}
	return nil
}

// Retrying returns the newest jobs of a namespace that have a task in RETRY, at most limit of them.
// queue and task narrow that down unless they are empty. partial: there may be more.
func (x *Index) Retrying(
	ctx context.Context, v *fsm.View, namespace, queue, task string, limit int,
) (ids []fsm.JobID, partial bool, err error) {
	q := NewMatcher(x.machine(), Filter{Namespace: namespace, State: fsm.JobRunning, Queue: queue, Task: task})
	retrying := func(s *fsm.Summary) bool {
		return s.Namespace == namespace && slices.ContainsFunc(s.Steps, func(d fsm.StepActivity) bool {
			return d.Activity == fsm.ActivityRetry && q.selectsRoute(d.Route)
		})
	}
	// A node that has just started cannot skip successful jobs yet. It reads as many jobs as would
	// fill the table, and the next call continues from there.
	rounds := x.tableRoom()/entryBytes/growBy + 1
	for after := (fsm.JobID{}); ; rounds-- {
		found, err := x.candidates(ctx, q, after, limit-len(ids), retrying)
		ids = append(ids, found.IDs...)
		if err != nil || found.Next.IsZero() || found.Next == after || len(ids) == limit || rounds == 0 {
			return ids, !found.Next.IsZero(), err
		}
		if after.IsZero() { // the table would also load all failed jobs, which may be far more
			rest := NewPage(found.Next, limit-len(ids), false)
			keep := func(c fsm.Candidate) bool { return retrying(c.Summary()) }
			if err := rest.scan(v, fsm.JobScan{States: q.states()}, maxRetryingScan, keep); err != nil || rest.done() {
				rest.trim()
				return append(ids, rest.IDs...), !rest.Next.IsZero(), err
			}
		}
		after = found.Next
	}
}

// candidates returns up to n matching jobs from the table whose IDs are below after. It grows the
// table at most once, so that other queries get their turns. Next is after if it made no progress.
func (x *Index) candidates(
	ctx context.Context, q *Matcher, after fsm.JobID, n int, selects func(*fsm.Summary) bool,
) (found Page, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t, v, err := x.open(ctx)
	if err != nil {
		return found, err
	}
	defer v.Close()
	held := &t.all
	if q.states() != nil {
		held = &t.unsuccessful
	}
	if !held.extendsBelow(after) {
		if _, err := t.grow(v, held); err != nil || !held.extendsBelow(after) {
			return Page{Next: after}, err
		}
	}
	found.Next = held.floor
	verdicts := verdicts[bool]{t: t, q: q, judge: selects}
	t.descend(after, func(e entry) bool {
		if !held.covers(e.id) {
			return false
		}
		if q.inTime(e.createdMS, e.finishedMS) && verdicts.of(&e) {
			found.IDs = append(found.IDs, e.id)
		}
		return len(found.IDs) < n
	})
	if len(found.IDs) == n {
		found.Next = found.IDs[n-1]
	}
	return found, nil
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
