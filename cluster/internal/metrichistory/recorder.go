package metrichistory

import (
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// recountEvery limits how often all jobs are read to attribute the backlog to tasks.
const recountEvery = 5 * time.Minute

// Moment is what a node knows of the cluster when it records.
type Moment struct {
	WallMS          int64
	Cluster, Leader string
	Term            uint64
}

// Recorder moves the readings of a node's state machine into a Store. One goroutine uses it.
type Recorder struct {
	Store *Store

	machine     *fsm.Machine
	session     uint64              // the newest that has been seen
	offsets     map[fsm.Route]int64 // see fsm.Machine.BacklogOffsets
	recountedMS int64

	throttledSlot int64 // of the latest search for throttled lanes
}

// Follow makes m the machine to record, and starts sampling the entries that follow the given
// index. It does nothing if m is already being recorded.
func (r *Recorder) Follow(m *fsm.Machine, after uint64) {
	if m != r.machine {
		r.machine = m
		r.offsets, r.recountedMS = nil, 0
		m.StartSampling(after)
	}
}

// Record adds what has happened since the previous call, and reports whether anything has.
func (r *Recorder) Record(now Moment) (changed bool) {
	reading := r.machine.TakeReading(r.session)
	for _, w := range reading.Workers {
		r.session = max(r.session, w.Session)
	}
	backlog := map[Key]int64{}
	for q, tasks := range reading.Queues {
		backlog[q] = tasks
		backlog[Key{Namespace: q.Namespace}] += tasks
		backlog[Key{}] += tasks
	}
	for route, tasks := range r.backlogByRoute(&reading, backlog[Key{}], now.WallMS) {
		backlog[Key{Namespace: route.Namespace, Task: route.Task}] += tasks
	}
	if len(reading.Queues) > 0 {
		r.recordThrottled(now.WallMS)
	}
	term := r.Store.data.Term // only this goroutine writes it
	r.Store.add(now, &reading, backlog)
	news := len(reading.Samples) + len(reading.Jobs) + len(reading.Queues) + len(reading.Workers) + len(reading.Lost)
	return news > 0 || term != r.Store.data.Term
}

// backlogByRoute returns the waiting tasks of each route. The machine counts changes only, so if
// they do not add up to the total, as after a restart with a backlog, the jobs are counted once.
func (r *Recorder) backlogByRoute(reading *fsm.Reading, total, nowMS int64) map[fsm.Route]int64 {
	for _, counts := range []map[fsm.Route]int64{reading.Routes, r.offsets} {
		for _, n := range counts {
			total -= n
		}
	}
	if total != 0 && nowMS-r.recountedMS >= recountEvery.Milliseconds() {
		// This fails only while the machine closes; its successor is counted again.
		r.offsets, _ = r.machine.BacklogOffsets()
		r.recountedMS = nowMS
	}
	for route, n := range r.offsets {
		reading.Routes[route] += n
	}
	return reading.Routes
}
