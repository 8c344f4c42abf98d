package kernel

import "github.com/fanfold/fanfold/fsm/record"

// load rebuilds the memory state: the names, the sessions and their leases, the lanes' and the timers'
// windows. It reads the names and sessions whole, and of each lane only where it begins, so it takes
// the same time with a backlog of ten tasks and of ten million.
func (m *Machine) load() {
	if b := m.Disk.Get(record.KeyState()); b != nil {
		m.State = decodeState(b)
	}
	m.loadNames()
	m.publishDefaults(nil, m.Names.Kinds[1:])
	m.loadBounds()
	m.loadPartitions(m.Disk)
	m.loadLimits(m.Disk)
	m.loadControls()
	m.loadSessions(m.Disk)
	m.loadLanes(m.Disk)
	m.timers.more, m.wallTimers.more = true, true
	m.loadNewest()
	m.features.Load(m)
	for _, q := range m.Names.Queues[1:] {
		m.Look(q)
	}
}

func (m *Machine) loadNames() {
	m.Disk.Scan([]byte{record.TagQueue}, []byte{record.TagQueue + 1}, func(k, v []byte) bool {
		m.Names.addQueue(DecodeQueue(record.BigEndian.Uint32(k[1:]), v))
		return true
	})
	m.Disk.Scan([]byte{record.TagKind}, []byte{record.TagKind + 1}, func(k, v []byte) bool {
		m.Names.addKind(DecodeKind(record.BigEndian.Uint32(k[1:]), v))
		return true
	})
}

// loadNewest finds the greatest job id: a greater one is new.
func (m *Machine) loadNewest() {
	it := m.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	if it.Last() {
		m.recent.floor = record.ParseJobKey(it.Key())
	}
}
