package kernel

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// QueueStats holds the statistics of one task queue. They come from this replica's memory, so
// polling them does not read the store. (The jobs that wait for a unique key are a unique.Line.)
type QueueStats struct {
	Namespace, Name  string
	Waiting, Running uint64 // tasks, including the waiting items of maps
	Slots            uint64 // of the workers that serve the queue; shared slots count in each queue
	Runnable         uint64 // waiting tasks that no pause or limit holds back; set only by Demand
	Isolated         uint64 // waiting tasks that may have crashed workers, and run apart from others
	Paused           bool
	Begun            uint64 // leases granted since this replica was opened
	// OldestMS is when the oldest waiting task was enqueued, in elapsed time (View.NowMS), or 0 if
	// no task waits.
	OldestMS int64
	// ThrottledMS is OldestMS among the tasks that a limit holds back.
	ThrottledMS int64
	// Full is the used fraction of the queue's quota, or 0 if it has none. At 1 or more, the queue
	// rejects new jobs.
	Full float64
}

// Lines returns the statistics of all queues, sorted by namespace and name.
func (m *Machine) Lines() []QueueStats { return m.lines(func(*dispatch.Queue) uint64 { return 0 }) }

// Demand is Lines with Line.Runnable filled in.
func (m *Machine) Demand() []QueueStats {
	return m.lines(m.EstimateDemand())
}

func (m *Machine) lines(runnable func(*dispatch.Queue) uint64) []QueueStats {
	m.applying.Lock()
	defer m.applying.Unlock()
	all := make([]QueueStats, 0, len(m.Names.Queues))
	for _, q := range m.Names.Queues[1:] {
		if q.Deleted {
			continue
		}
		l := QueueStats{
			Namespace: q.Namespace, Name: q.Name, Waiting: q.Pending, Running: q.Started, Slots: q.SlotCount(),
			Runnable: runnable(q), Isolated: q.SuspectCount(), Paused: q.Paused, Begun: q.GrantCount(),
		}
		if first := q.OldestSeq(); first != 0 {
			l.OldestMS = meta.SeqTimeMS(first)
		}
		l.ThrottledMS = meta.SeqTimeMS(m.OldestThrottledSeq(q))
		l.OldestMS = meta.Earliest(l.OldestMS, l.ThrottledMS)
		if q.Control != nil {
			l.Full = q.Control.Budget.UsedFraction(q.Live)
		}
		all = append(all, l)
	}
	slices.SortFunc(all, func(a, b QueueStats) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// Full returns the used fraction of the cluster's quota, or 0 if it has none.
func (m *Machine) Full() float64 {
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.Names.ClusterSettings == nil {
		return 0
	}
	return m.Names.ClusterSettings.Budget.UsedFraction(m.Names.Total)
}

// ThrottleOf returns the limit that holds back the tasks of a route and partition. Of several
// limits, it returns the one that lasts longest.
func (m *Machine) ThrottleOf(r nodestats.Route, partition string) dispatch.Throttle {
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.Dispatcher.ThrottleOf(r, partition)
}

// ApplyStatus reports the entry and the timer that Apply is processing, to diagnose an Apply that
// is stuck. It is safe for concurrent use.
func (m *Machine) ApplyStatus() txn.ApplyStatus {
	at := m.Progress.Status()
	at.Writing = at.Writing || m.Store.WriterWaits()
	return at
}

// StartSampling turns on the meters for the entries after the given index.
func (m *Machine) StartSampling(after uint64) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.Meters.Start(after)
}

// TakeReading returns the meters' samples and the lost workers since the previous call, the numbers
// of waiting tasks, and the versioned sessions that were opened after afterSession. It does not read
// the store.
func (m *Machine) TakeReading(afterSession uint64) txn.MeterReading {
	m.applying.Lock()
	defer m.applying.Unlock()
	r := txn.MeterReading{Queues: map[nodestats.Route]int64{}, Routes: m.Meters.Waiting(), Lost: m.Meters.TakeLost()}
	r.Samples, r.Index = m.Meters.Take(m.State.Index)
	r.Errors = m.Meters.TakeErrors()
	r.Jobs, _ = m.JobMeters.Take(m.State.Index)
	for _, q := range m.Names.Queues[1:] {
		if q.Pending > 0 {
			r.Queues[nodestats.Route{Namespace: q.Namespace, Queue: q.Name}] = int64(q.Pending)
		}
	}
	for _, s := range m.SessionsAfter(afterSession) {
		if s.Version == "" {
			continue
		}
		a := txn.VersionedWorker{Session: s.ID, Namespace: s.Namespace, Version: s.Version, WallMS: m.State.Shown(s.OpenedMS)}
		for _, g := range s.Slots {
			a.Queues = append(a.Queues, m.Names.Queues[g.Queue].Name)
		}
		for _, k := range s.Kinds {
			a.Tasks = append(a.Tasks, k.GetName())
		}
		r.Workers = append(r.Workers, a)
	}
	return r
}

// LastSuccesses returns, by task name, the wall time of the latest success in a namespace that this
// node has seen since it started.
func (m *Machine) LastSuccesses(namespace string) map[string]int64 {
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.Meters.LastSuccesses(namespace)
}

// FailedAttempts returns the failed attempts that this node has seen since it started, for up to
// limit routes. The zero Route has the sum of the others.
func (m *Machine) FailedAttempts(limit int) map[nodestats.Route]uint64 {
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.Meters.Failed(limit)
}

// Alternations returns how often this node has seen other workers succeed between a session's
// failures.
func (m *Machine) Alternations(session uint64, f dispatch.Failures) uint64 {
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.Meters.Alternations(session, f.Kind, f.FirstMS)
}

// BacklogView returns a view, which the caller must close, and the value of txn.MeterReading.Routes
// at the same index.
func (m *Machine) BacklogView() (v *View, routes map[nodestats.Route]int64, err error) {
	if err := m.Readers.Enter(); err != nil {
		return nil, nil, err
	}
	defer m.Readers.Leave()
	m.applying.Lock()
	defer m.applying.Unlock()
	write, err := m.beginPending()
	if write != nil {
		err = write.Finish()
	}
	if err != nil {
		return nil, nil, err
	}
	return m.View(), m.Meters.Waiting(), nil
}

// ReleasedTasks returns the latest tasks that this node has seen released repeatedly, oldest first.
// It is safe for concurrent use.
func (m *Machine) ReleasedTasks() []txn.ReleasedTask { return m.Releases.List() }
