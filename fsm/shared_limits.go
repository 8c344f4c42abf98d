package fsm

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/catalog"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
)

// SharedLimits returns the use of the cluster-wide limits that applications can reach, and that
// then affect other namespaces. v must be a view of m. It does not wait for Apply.
func (m *Machine) SharedLimits(v *View) []meta.LimitUse {
	c := v.Counters()
	all := append(m.DispatchLimits(),
		meta.LimitUse{Name: "schedules", Used: c.SchedulesCreated - c.SchedulesDeleted, Limit: schedules.SchedulesMax})
	return append(all, v.SignalLimits()...)
}

// MaxAnnouncedBytes limits the workflows of one worker, by AnnouncedBytes.
const MaxAnnouncedBytes = catalog.MaxReleaseBytes

// AnnouncedBytes is what a workflow counts toward that limit.
func AnnouncedBytes(w *fsmpb.Workflow) uint64 { return catalog.Size(w) }
