package schedules

import (
	"bytes"
	"fmt"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/lru"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func (s *schedule) encode() []byte {
	e := record.NewEncoder(160 + len(s.cron) + len(s.zoneData) + len(s.graph) + len(s.input) + len(s.options))
	e.Raw(s.id[:])
	e.Int(s.createdMS)
	e.Int(s.updatedMS)
	e.Str(s.cron)
	e.Int(s.everyMS)
	e.Str(s.zone)
	e.Bytes(s.zoneData)
	e.Bytes(s.graph)
	e.Str(s.workflow)
	e.Bytes(s.input)
	e.Int(s.retainMS)
	e.Bytes(s.options)
	e.Byte(byte(s.missed))
	e.Uint(uint64(s.missedMax))
	e.Byte(byte(s.overlap))
	e.Int(s.startMS)
	e.Int(s.endMS)
	e.Int(s.jitterMS)
	e.Int(s.lateMS)
	if s.aheadMS != 0 || s.byName {
		e.Int(s.aheadMS)
	}
	if s.byName {
		e.Bool(true)
	}
	return e
}

func decodeSchedule(namespace, name string, b []byte) *schedule {
	d := record.NewDecoder("schedule", b)
	s := &schedule{namespace: namespace, name: name}
	copy(s.id[:], d.Raw(16))
	s.createdMS, s.updatedMS = d.Int(), d.Int()
	s.cron, s.everyMS = d.Str(), d.Int()
	s.zone, s.zoneData = d.Str(), d.Bytes()
	s.graph = d.Bytes()
	s.workflow = d.Str()
	s.input = d.Bytes()
	s.retainMS, s.options = d.Int(), d.Bytes()
	s.missed = fsmpb.Missed(d.Byte())
	s.missedMax = d.U32()
	s.overlap = fsmpb.Overlap(d.Byte())
	s.startMS = d.Int()
	s.endMS = d.Int()
	s.jitterMS = d.Int()
	s.lateMS = d.Int()
	if len(d.Rest) > 0 {
		s.aheadMS = d.Int()
	}
	s.byName = len(d.Rest) > 0 && d.Bool()
	d.End()
	if err := s.derive(); err != nil {
		panic(record.Fault{Err: fmt.Errorf("fsm: schedule %s/%s: %w", namespace, name, err)})
	}
	return s
}

// resultsShift places the number of results beside that of the recent runs. The record cannot gain a
// trailing field, because its last list has no length.
const resultsShift = 4

func (a *progress) encode() []byte {
	e := record.NewEncoder(128 + (len(a.recent)+len(a.results))*32)
	e.Str(a.namespace)
	e.Str(a.name)
	e.Bool(a.paused)
	e.Str(a.note)
	e.Int(a.lastHandled)
	e.Int(a.last)
	e.Int(a.next)
	e.Int(a.due)
	e.Int(a.catchUpUntil)
	e.Int(a.waiting)
	e.Int(a.release)
	e.Uint(a.running)
	e.Uint(a.fired)
	e.Uint(a.skipped)
	e.Uint(a.missed)
	e.Uint(a.refused)
	e.Uint(uint64(len(a.recent) + len(a.results)<<resultsShift))
	for _, k := range a.recent {
		e.Int(k.tick)
		e.Int(k.at)
		e.Byte(byte(k.outcome))
		e.Raw(k.job[:])
		e.Str(k.reason)
	}
	for _, r := range a.results {
		r.encode(&e)
	}
	a.encodePasses(&e)
	for _, id := range a.stopping {
		e.Raw(id[:])
	}
	return e
}

func decodeProgress(id ScheduleID, b []byte) *progress {
	d := record.NewDecoder("agenda", b)
	a := &progress{id: id, namespace: d.Str(), name: d.Str(), paused: d.Bool(), note: d.Str()}
	a.lastHandled = d.Int()
	a.last = d.Int()
	a.next = d.Int()
	a.due = d.Int()
	a.catchUpUntil = d.Int()
	a.waiting = d.Int()
	a.release = d.Int()
	a.running = d.Uint()
	a.fired = d.Uint()
	a.skipped = d.Uint()
	a.missed = d.Uint()
	a.refused = d.Uint()
	counts := d.Uint()
	n := counts & (1<<resultsShift - 1)
	results := counts >> resultsShift
	if n > recentTicks || results > maxResults {
		d.Bad = true
		n, results = 0, 0
	}
	for range n {
		k := tick{tick: d.Int(), at: d.Int(), outcome: Outcome(d.Byte())}
		copy(k.job[:], d.Raw(16))
		k.reason = d.Str()
		a.recent = append(a.recent, k)
	}
	for range results {
		a.results = append(a.results, decodeResult(d))
	}
	a.decodePasses(d)
	for len(d.Rest) >= len(record.JobID{}) && !d.Bad {
		a.stopping = append(a.stopping, record.JobID(d.Raw(len(record.JobID{}))))
	}
	d.End()
	return a
}

// loadSchedule returns the definition of a schedule, or nil if there is none.
func loadSchedule(t *txn.Tx, namespace, name string) *schedule {
	if s := memoryOf(t.Env).decoded.Get([2]string{namespace, name}); s != nil {
		return s
	}
	b := t.Get(keySchedule(namespace, name))
	if b == nil {
		return nil
	}
	s := decodeSchedule(namespace, name, append([]byte(nil), b...))
	cache(t, s)
	return s
}

// scheduleCacheBytes limits the size of the cache of decoded definitions.
const scheduleCacheBytes = 32 << 20

// cache adds a stored definition to the cache.
func cache(t *txn.Tx, s *schedule) {
	memoryOf(t.Env).decoded.Put([2]string{s.namespace, s.name}, s, 1024+len(s.encode()))
}

// loadProgress returns the progress of a schedule, or nil if the schedule was deleted. A caller that
// changes it must set dirty, so that Flush stores it.
func loadProgress(t *txn.Tx, id ScheduleID) *progress {
	if a := memoryOf(t.Env).progress[id]; a != nil {
		if a.deleted {
			return nil
		}
		return a
	}
	b := t.Get(keyProgress(id))
	if b == nil {
		return nil
	}
	return track(t, decodeProgress(id, b))
}

// track keeps a progress record in memory until the next Flush.
func track(t *txn.Tx, a *progress) *progress {
	k := memoryOf(t.Env)
	k.progress[a.id] = a
	k.loaded = append(k.loaded, a)
	return a
}

// Flush stores the progress records that have changed since the last commit.
func Flush(t *txn.Tx) {
	k := memoryOf(t.Env)
	for _, a := range k.loaded {
		switch {
		case a.deleted:
			t.Del(keyProgress(a.id))
		case a.dirty:
			t.Set(keyProgress(a.id), a.encode())
		}
	}
	k.flushed = k.loaded
	if len(k.loaded) > 0 {
		clear(k.progress)
		k.loaded = nil
	}
}

// memory is the in-memory state of schedules.
type memory struct {
	decoded  lru.Cache[[2]string, *schedule] // definitions, by namespace and name
	progress map[ScheduleID]*progress        // progress records that were loaded since the last commit
	loaded   []*progress                     // the same records, in the order of loading
	flushed  []*progress                     // those of the last commit, for Check
}

func memoryOf(m txn.MemoryOwner) *memory { return m.FeatureMemory(txn.MemorySchedules).(*memory) }

// Load initializes the in-memory state.
func Load(m *kernel.Machine) {
	m.SetFeatureMemory(txn.MemorySchedules, &memory{
		decoded:  lru.New[[2]string, *schedule](m.CacheSize(scheduleCacheBytes)),
		progress: make(map[ScheduleID]*progress),
	})
}

func keySchedule(namespace, name string) []byte {
	k := append(record.NewKey(record.TagSchedule), namespace...)
	return append(append(k, 0), name...)
}

func parseSchedule(k []byte) (namespace, name string) {
	ns, n, _ := bytes.Cut(k[1:], []byte{0})
	return string(ns), string(n)
}

func keyZone(name string) []byte { return append(record.NewKey(record.TagZone), name...) }

func keyProgress(id ScheduleID) []byte { return append(record.NewKey(record.TagAgenda), id[:]...) }

func keyRunning(id ScheduleID, job record.JobID) []byte {
	return append(append(record.NewKey(record.TagRunning), id[:]...), job[:]...)
}

func parseRunning(k []byte) (ScheduleID, record.JobID) {
	return ScheduleID(k[1:17]), record.JobID(k[17:33])
}
