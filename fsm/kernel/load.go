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
	m.loadPartitions()
	m.loadLimits()
	m.loadControls()
	m.loadSessions()
	m.loadLanes()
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

func (m *Machine) loadSessions() {
	m.Disk.Scan([]byte{record.TagSession}, []byte{record.TagSession + 1}, func(k, v []byte) bool {
		m.attach(DecodeSession(record.BigEndian.Uint64(k[1:]), append([]byte(nil), v...)))
		return true
	})
	m.Disk.Scan([]byte{record.TagLease}, []byte{record.TagLease + 1}, func(k, v []byte) bool {
		id, f := record.ParseLease(k)
		s, l := m.sessions[id], DecodeLease(v)
		l.stored = true
		s.leases[f] = l
		m.leases++
		g := s.Group(l.Queue)
		g.used++
		s.used++
		m.loadHeld(l)
		return true
	})
}

// loadLanes finds the lanes by jumping from the head of each to the next.
func (m *Machine) loadLanes() {
	it := m.Disk.Iter([]byte{record.TagRunnable}, []byte{record.TagRunnable + 1})
	defer func() { record.Must(it.Close()) }()
	for ok := it.First(); ok; {
		p := record.ParseRunnable(it.Key())
		v, err := it.ValueAndErr()
		record.Must(err)
		ref, _ := record.ParseRef(v)
		l := m.class(m.Names.Queues[p.Queue], p.Kind, p.Prio).lane(m.parts[p.Part])
		l.w.last = item{a: uint64(p.Prio), b: p.Seq, ref: ref}
		l.w.more = true
		if p.Kind&laneTrial != 0 {
			m.noteTrials(p.Queue)
		}
		l.w.tree.ReplaceOrInsert(l.w.last)
		if l.part != nil {
			l.in(l.w.last)
		}
		ok = it.SeekGE(record.PrefixEnd(record.KeyLane(p.Queue, p.Kind, p.Part, p.Prio)))
	}
	record.Must(it.Error())
}

// loadNewest finds the greatest job id: a greater one is new.
func (m *Machine) loadNewest() {
	it := m.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	if it.Last() {
		m.recent.floor = record.ParseJobKey(it.Key())
	}
}
