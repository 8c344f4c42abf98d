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
	for k, b := range v.Disk.ScanTag(record.TagBound) {
		id := record.BigEndian.Uint32(k[1:])
		if o := dispatch.DecodePinnedVersion(id, b); o.Namespace == j.Namespace && o.Name == j.Opts.GetVersion() {
			kind |= id << dispatch.KindBits
			break
		}
	}
	return kind
}

// load rebuilds the memory state: the names, the sessions and their leases, the lanes' and the timers'
// windows. It reads the names and sessions whole, and of each lane only where it begins, so it takes
// the same time with a backlog of ten tasks and of ten million.
func (m *Machine) load() {
	if b := m.Disk.Get(record.KeyState()); b != nil {
		m.State = meta.DecodeState(b)
	}
	m.Dispatcher.Load(m.Disk)
	m.PublishDefaults(nil, m.Names.Kinds[1:])
	m.loadNewestJobID()
	m.features.Load(m)
	for _, q := range m.Names.Queues[1:] {
		m.Look(q)
	}
}

// loadNewestJobID finds the greatest job id: a greater one is new.
func (m *Machine) loadNewestJobID() {
	it := m.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	if it.Last() {
		m.RecentIDs.Floor = record.ParseJobKey(it.Key())
	}
}
