// Package metrichistory keeps the throughput, failures, backlog, and wait and run times of the
// cluster and of each namespace, queue and task for 30 days, and how the jobs of each workflow
// ended. It also keeps when each error was first seen, and lost workers for a day.
//
// It is not replicated. Every node applies every log entry, and samples carry the log's time, so
// all nodes record the same counts and a failover leaves no gap. A node that catches up from a
// snapshot lacks the entries that it skipped, and backlog is known only while the node runs.
package metrichistory

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/restorewindow"
	"github.com/fanfold/fanfold/fsm"
)

// Key names a series: a queue, a task, a namespace (neither), or the cluster (the zero Key).
type Key = fsm.Route

// Store is the history of one node. It is safe for concurrent use.
type Store struct {
	mu   sync.Mutex
	data data
	// full has the namespaces for which no series could be evicted in the current call of add, and ""
	// if there is none even for the total of a new namespace.
	full map[string]bool

	throttledMS map[fsm.TaskLane]int64 // not in the file
}

// data is what the file holds.
type data struct {
	Cluster    string // ID of the cluster
	Index      uint64 // last log entry that is included
	Term       uint64 // term of the last leader seen
	Series     map[Key]*series
	Workflows  map[Key]*series // see workflows.go
	Errors     map[fsm.ErrorGroup]seen
	Lost       []fsm.LostWorker // oldest first
	RunSinceMS int64            // when the first attempt began whose run time was added up
	Backup     restorewindow.Report
}

// New returns an empty history.
func New() *Store {
	return &Store{
		data: data{
			Series: map[Key]*series{{}: {}}, Workflows: map[Key]*series{}, Errors: map[fsm.ErrorGroup]seen{},
		},
		throttledMS: map[fsm.TaskLane]int64{},
	}
}

// series finds or adds a series, or returns nil if there is no room.
func (s *Store) series(k Key, nowMS int64) *series {
	all := s.data.Series
	if found := all[k]; found != nil {
		return found
	}
	if len(all) >= maxSeries {
		if s.full[""] || (s.full[k.Namespace] && !isTotal(k)) {
			return nil
		}
		evicted, found := victim(all, k, nowMS)
		if !found {
			s.full[k.Namespace], s.full[""] = true, isTotal(k)
			return nil
		}
		delete(all, evicted)
	}
	all[k] = &series{LastMS: nowMS}
	return all[k]
}

// keysOf lists the series in which a route counts.
func keysOf(r fsm.Route) []Key {
	if r == (fsm.Route{}) {
		return []Key{{}}
	}
	return []Key{{}, {Namespace: r.Namespace}, {Namespace: r.Namespace, Queue: r.Queue}, {Namespace: r.Namespace, Task: r.Task}}
}

// add records a reading. backlog has the waiting tasks of each series.
func (s *Store) add(now Moment, r *fsm.Reading, backlog map[Key]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.full = map[string]bool{}
	s.data.Index, s.data.Cluster = r.Index, cmp.Or(now.Cluster, s.data.Cluster)
	with := func(k Key, do func(*series)) {
		if found := s.series(k, now.WallMS); found != nil {
			do(found)
		}
	}
	for _, sample := range r.Samples {
		if s.data.RunSinceMS == 0 && sample.RunMS > 0 {
			s.data.RunSinceMS = sample.WallMS - int64(sample.RunMS/(sample.Succeeded+sample.Failed+sample.Stopped))
		}
		for _, k := range keysOf(sample.Route) {
			with(k, func(to *series) { to.add(sample) })
		}
	}
	for k, tasks := range backlog {
		if tasks > 0 {
			with(k, func(to *series) { to.setBacklog(now.WallMS, uint64(tasks)) })
		}
	}
	s.addJobs(r.Jobs, now.WallMS)
	s.addErrors(r.Errors)
	s.addLost(r.Lost, now.WallMS)
	slices.SortFunc(r.Workers, func(a, b fsm.Arrival) int { return cmp.Compare(a.Session, b.Session) })
	for _, w := range r.Workers {
		mark := func(k Key) {
			if s.data.Series[k] != nil || len(s.data.Series) < maxSeries { // a mark is not worth an eviction
				with(k, func(to *series) { to.markVersion(w.Version, w.WallMS) })
			}
		}
		mark(Key{})
		mark(Key{Namespace: w.Namespace})
		for _, name := range w.Queues {
			mark(Key{Namespace: w.Namespace, Queue: name})
		}
		for _, name := range w.Tasks {
			mark(Key{Namespace: w.Namespace, Task: name})
		}
	}
	if now.Leader != "" && now.Term != s.data.Term {
		if s.data.Term != 0 {
			s.data.Series[Key{}].mark(Mark{now.WallMS, Leader, now.Leader})
		}
		s.data.Term = now.Term
	}
	for k, one := range s.data.Series {
		if !one.trim(now.WallMS) && k != (Key{}) {
			delete(s.data.Series, k)
		}
	}
}

// Range is a series over a span of time.
type Range struct {
	StartMS, StepMS int64
	Points          []Point // one for each step; the last is still under way
	Marks           []Mark
	Untracked       bool  // there is no room for the series
	RunSinceMS      int64 // Point.RunMS is unknown before this time; 0 if it has never been recorded
}

// Get returns a series at the finest resolution that covers span. With span 0 that is an hour, or
// ten minutes if the history has nothing older.
func (s *Store) Get(k Key, span time.Duration, nowMS int64) Range {
	s.mu.Lock()
	defer s.mu.Unlock()
	cluster := s.data.Series[Key{}]
	if old := cluster.Tracks[1].Points; span == 0 && len(old) > 0 && old[0].Slot < tiers[1].slot(nowMS-tiers[0].span().Milliseconds()) {
		span = tiers[1].span()
	}
	i := tierOf(span)
	first, step := tiers[i].slot(nowMS)-tiers[i].points+1, tiers[i].step.Milliseconds()
	r := Range{StartMS: first * step, StepMS: step, RunSinceMS: s.data.RunSinceMS}
	r.Points = make([]Point, tiers[i].points)
	found := s.data.Series[k]
	if found == nil {
		found = new(series)
		if len(s.data.Series) >= maxSeries {
			_, hasRoom := victim(s.data.Series, k, nowMS)
			r.Untracked = !hasRoom
		}
	}
	for _, p := range found.Tracks[i].Points {
		if at := p.Slot - first; at >= 0 && at < tiers[i].points {
			r.Points[at] = p
		}
	}
	for _, m := range found.Marks {
		if m.Kind == Version && m.AtMS >= r.StartMS {
			r.Marks = append(r.Marks, m)
		}
	}
	for _, m := range cluster.Marks {
		if m.Kind == Leader && m.AtMS >= r.StartMS {
			r.Marks = append(r.Marks, m)
		}
	}
	slices.SortStableFunc(r.Marks, func(a, b Mark) int { return cmp.Compare(a.AtMS, b.AtMS) })
	return r
}

// Total sums up the last ten minutes of a series. Backlog and percentiles are the highest seen.
type Total struct {
	Key
	Point
	InRange Point // the same for the span that was asked for
	Version Mark  // the latest
}

// Totals returns a Total for each queue and task of a namespace, sorted by name. span is as for Get,
// but not 0.
func (s *Store) Totals(namespace string, span time.Duration) (all []Total) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, one := range s.data.Series {
		if k.Namespace != namespace || (k.Queue == "" && k.Task == "") {
			continue
		}
		all = append(all, Total{
			Key: k, Point: one.Tracks[0].sum(), InRange: one.Tracks[tierOf(span)].sum(), Version: one.latest(Version),
		})
	}
	slices.SortFunc(all, func(a, b Total) int { return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Task, b.Task)) })
	return all
}
