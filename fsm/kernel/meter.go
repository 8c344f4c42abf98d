package kernel

import (
	"math/bits"

	"github.com/fanfold/fanfold/fsm/record"
)

// Meters count attempts and their durations for each queue and task, for the history that a node
// keeps. They are not part of the state, and no entry reads them. Plans point to their meters, so
// counting needs no lookup.

const (
	// SampleMS is the interval of the log's wall time that one Sample covers.
	SampleMS = 5000
	// maxMeters and maxSamples limit memory. Beyond them, attempts count under the zero Route.
	maxMeters  = 100_000
	maxSamples = 16_384
)

// Route names a task in a queue.
type Route struct{ Namespace, Queue, Task string }

// Histogram counts durations of up to 49 days in four buckets for each power of two.
type Histogram [124]uint32

func (h *Histogram) add(ms int64, n uint32) {
	v := uint32(min(max(ms, 0), 1<<32-1))
	shift := max(bits.Len32(v), 3) - 3
	h[4*shift+int(v>>shift)] += n
}

// Merge adds the counts of another histogram.
func (h *Histogram) Merge(other *Histogram) {
	for i, n := range other {
		h[i] += min(n, ^h[i])
	}
}

// Quantile returns the middle of the bucket that holds the q-quantile, or 0 if h is empty.
func (h *Histogram) Quantile(q float64) (ms int64) {
	var total, seen float64
	for _, n := range h {
		total += float64(n)
	}
	for i, n := range h {
		if seen += float64(n); n > 0 && seen >= q*total {
			shift := max(i/4-1, 0)
			return int64(i-4*shift)<<shift + int64(1)<<shift/2
		}
	}
	return 0
}

// Sample is what happened on a route in the SampleMS from WallMS. One interval may have several.
type Sample struct {
	Route
	WallMS                     int64
	Started, Succeeded, Failed uint64
	Wait, Run                  Histogram
}

type meter struct {
	route   Route
	waiting int64 // change in runnable tasks since the machine was opened
	sample  *Sample
	round   uint64 // of sample
}

type meters struct {
	byRoute map[Route]*meter
	all     []*meter
	spill   meter
	on      bool
	after   uint64 // entries up to this index have been counted before
	samples []*Sample
	round   uint64 // ends with each interval, and when the samples are taken
	endMS   int64
}

func (ms *meters) of(r Route) *meter {
	m := ms.byRoute[r]
	if m == nil {
		if len(ms.all) == maxMeters {
			return &ms.spill
		}
		if ms.byRoute == nil {
			ms.byRoute = make(map[Route]*meter)
		}
		m = &meter{route: r}
		ms.byRoute[r], ms.all = m, append(ms.all, m)
	}
	return m
}

// sample returns where the current entry counts for a task, or nil if it does not count.
func (t *Tx) sample(sp *StepPlan, ref record.TaskRef) *Sample {
	ms, m := &t.M.meters, sp.meter
	if !ms.on || t.Index <= ms.after || m == nil {
		return nil
	}
	if sp.kindOf(ref) != sp.kind {
		m = sp.mergeMeter
	}
	if t.Wall >= ms.endMS || t.Wall < ms.endMS-SampleMS {
		ms.round, ms.endMS = ms.round+1, t.Wall-t.Wall%SampleMS+SampleMS
	}
	if m.round == ms.round {
		return m.sample
	}
	if len(ms.samples) >= maxSamples {
		m = &ms.spill
		if len(ms.samples) > maxSamples {
			return m.sample
		}
	}
	m.sample, m.round = &Sample{Route: m.route, WallMS: ms.endMS - SampleMS}, ms.round
	ms.samples = append(ms.samples, m.sample)
	return m.sample
}

// meterStart counts n attempts that begin now. The items of a map wait from the start of their step.
func (t *Tx) meterStart(j *Job, ref record.TaskRef, n uint32) {
	if s := t.sample(&j.Plan.Steps[ref.Step], ref); s != nil {
		seq := j.Steps[ref.Step].Seq
		if int(ref.Step) < len(j.groups) && j.groups[ref.Step] != nil {
			seq = j.groups[ref.Step].Seq
		}
		s.Started += uint64(n)
		s.Wait.add(t.Now-SinceMS(seq), n)
	}
}

// meterEnd counts n attempts that end now. Released, canceled and discarded attempts do not count.
func (t *Tx) meterEnd(j *Job, ref record.TaskRef, why End, grantedMS int64, n uint32) {
	if why > EndWorkerLost {
		return
	}
	if s := t.sample(&j.Plan.Steps[ref.Step], ref); s != nil {
		if why == EndSuccess {
			s.Succeeded += uint64(n)
		} else {
			s.Failed += uint64(n)
		}
		s.Run.add(t.Now-grantedMS, n)
	}
}

// StartSampling makes the entries after an index produce samples.
func (m *Machine) StartSampling(after uint64) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.meters.on, m.meters.after = true, after
}

// Reading is what TakeReading returns.
type Reading struct {
	Index   uint64    // of the last entry that the samples include
	Samples []*Sample // since the previous reading, oldest first
	// Queues has the waiting tasks of each queue that has any, under a Route without a task.
	Queues map[Route]int64
	// Routes has the change in waiting tasks since the machine was opened, where there is one. The
	// state counts by queue only, so BacklogView is needed to learn what waited before.
	Routes  map[Route]int64
	Workers []Arrival
}

// Arrival is a live session that has declared a version.
type Arrival struct {
	Session            uint64
	Namespace, Version string
	WallMS             int64
	Queues, Tasks      []string
}

// TakeReading returns the meters, and the sessions that were opened after the given one. It reads
// nothing from the store.
func (m *Machine) TakeReading(afterSession uint64) Reading {
	m.applying.Lock()
	defer m.applying.Unlock()
	ms := &m.meters
	r := Reading{Index: max(m.State.Index, ms.after), Samples: ms.samples, Queues: map[Route]int64{}, Routes: ms.waiting()}
	ms.samples, ms.round = nil, ms.round+1
	for _, m := range ms.all {
		m.sample = nil
	}
	for _, q := range m.Names.Queues[1:] {
		if q.Pending > 0 {
			r.Queues[Route{Namespace: q.Namespace, Queue: q.Name}] = int64(q.Pending)
		}
	}
	for _, s := range m.sessions { // Order-independent: no entry depends on a reading.
		if s.ID <= afterSession || s.Version == "" {
			continue
		}
		a := Arrival{Session: s.ID, Namespace: s.Namespace, Version: s.Version, WallMS: m.State.Shown(s.OpenedMS)}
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

func (ms *meters) waiting() map[Route]int64 {
	all := map[Route]int64{}
	for _, m := range ms.all {
		if m.waiting != 0 {
			all[m.route] = m.waiting
		}
	}
	return all
}

// BacklogView returns a view, which the caller closes, and Reading.Routes at the same index.
func (m *Machine) BacklogView() (v *View, routes map[Route]int64, err error) {
	if err := m.Readers.Enter(); err != nil {
		return nil, nil, err
	}
	defer m.Readers.Leave()
	m.applying.Lock()
	defer m.applying.Unlock()
	if err := m.commitPendingLocked(); err != nil {
		return nil, nil, err
	}
	return m.View(), m.meters.waiting(), nil
}
