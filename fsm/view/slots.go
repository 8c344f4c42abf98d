package view

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Announced reports whether a session exists and has announced its task defaults.
func (v View) Announced(session uint64) bool {
	var err error
	defer record.Catch(&err) // report false on error: announcing again is harmless
	b := v.Disk.Get(record.KeySession(session))
	return b != nil && kernel.DecodeSession(session, b).Announced
}

// SlotHolders lists the sessions that could run a step of a job, and the attempts that occupy the
// slots in which it could run. Prefetched attempts are left out.
func (v View) SlotHolders(id record.JobID, step string) (sessions []uint64, fences []record.Fence, err error) {
	defer record.Catch(&err)
	j := kernel.ReadJob(v.Disk, id)
	if j == nil {
		return nil, nil, kernel.ErrNotFound
	}
	plan := v.plan(j)
	i, ok := plan.Graph.Lookup(step)
	if !ok {
		return nil, nil, kernel.ErrNotFound
	}
	sp, version, queues := &plan.Steps[i], j.Opts.GetVersion(), v.QueuesByID()
	all, err := v.Sessions()
	for _, s := range all {
		at := slices.IndexFunc(s.Queues, func(q QueueSlots) bool { return q.Queue == sp.Opts.Queue })
		offers := slices.ContainsFunc(s.Kinds, func(k *fsmpb.TaskKind) bool { return k.GetName() == sp.Step.Task })
		if s.Namespace != j.Namespace || at < 0 || !offers || s.Away || s.Draining || version != "" && s.Version != version {
			continue
		}
		sessions = append(sessions, s.ID)
		left := s.Queues[at].Slots
		v.EachLease(s.ID, func(f record.Fence, l *kernel.Lease) {
			if s.Shared > 0 {
				fences = append(fences, f)
			} else if queues[l.Queue].Name == sp.Opts.Queue && left > 0 {
				fences, left = append(fences, f), left-1
			}
		})
	}
	return sessions, fences, err
}
