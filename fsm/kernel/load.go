package kernel

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/record"
)

// LaneKind is what the job's own laneKind is, as the view shows it.
func (v *View) LaneKind(j *job.Job, kind uint32) uint32 {
	if j.Opts.GetVersion() == "" {
		return kind
	}
	v.Disk.Scan([]byte{record.TagBound}, []byte{record.TagBound + 1}, func(k, b []byte) bool {
		id := record.BigEndian.Uint32(k[1:])
		if o := dispatch.DecodeBound(id, b); o.Namespace == j.Namespace && o.Name == j.Opts.GetVersion() {
			kind |= id << dispatch.KindBits
			return false
		}
		return true
	})
	return kind
}

func (m *Machine) loadBounds() {
	m.Disk.Scan([]byte{record.TagBound}, []byte{record.TagBound + 1}, func(k, v []byte) bool {
		m.Names.AddBound(dispatch.DecodeBound(record.BigEndian.Uint32(k[1:]), v))
		return true
	})
}

// load rebuilds the memory state: the names, the sessions and their leases, the lanes' and the timers'
// windows. It reads the names and sessions whole, and of each lane only where it begins, so it takes
// the same time with a backlog of ten tasks and of ten million.
func (m *Machine) load() {
	if b := m.Disk.Get(record.KeyState()); b != nil {
		m.State = meta.DecodeState(b)
	}
	m.loadNames()
	m.PublishDefaults(nil, m.Names.Kinds[1:])
	m.loadBounds()
	m.LoadPartitions(m.Disk)
	m.LoadLimits(m.Disk)
	m.loadControls()
	m.LoadSessions(m.Disk)
	m.LoadLanes(m.Disk)
	m.Timers.More, m.WallTimers.More = true, true
	m.loadNewest()
	m.features.Load(m)
	for _, q := range m.Names.Queues[1:] {
		m.Look(q)
	}
}

func (m *Machine) loadNames() {
	m.Disk.Scan([]byte{record.TagQueue}, []byte{record.TagQueue + 1}, func(k, v []byte) bool {
		m.Names.AddQueue(dispatch.DecodeQueue(record.BigEndian.Uint32(k[1:]), v))
		return true
	})
	m.Disk.Scan([]byte{record.TagKind}, []byte{record.TagKind + 1}, func(k, v []byte) bool {
		m.Names.AddKind(dispatch.DecodeKind(record.BigEndian.Uint32(k[1:]), v))
		return true
	})
}

// loadNewest finds the greatest job id: a greater one is new.
func (m *Machine) loadNewest() {
	it := m.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	if it.Last() {
		m.Recent.Floor = record.ParseJobKey(it.Key())
	}
}

// loadControls reads all of them; there are at most as many as queues.
func (m *Machine) loadControls() {
	m.Disk.Scan([]byte{record.TagControl}, []byte{record.TagControl + 1}, func(k, v []byte) bool {
		c := dispatch.DecodeControl(append([]byte(nil), v...))
		if id := record.BigEndian.Uint32(k[1:]); id == 0 {
			m.Names.Budget = c
		} else {
			m.Names.Queues[id].Control = c
			m.Names.Controlled++
		}
		return true
	})
}
