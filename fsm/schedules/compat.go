//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package schedules

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// VersionZones is the cluster version from which SetZones and SetSchedule.zone_release may be
// proposed.
const VersionZones = meta.VersionZones

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) Describe(id ScheduleID) string { return Describe(t.Core(), id) }

func (t Tx) Miscounted() (wrong bool) { return Miscounted(t.Core()) }

func (t Tx) Recount() { Recount(t.Core()) }

func (t Tx) WallSetBack() { WallSetBack(t.Core()) }

func (t Tx) FireSetBack(after ScheduleID) { FireSetBack(t.Core(), after) }

func (t Tx) SetSchedule(c *fsmpb.SetSchedule) txn.Answer { return SetSchedule(t.Core(), c) }

func (t Tx) PauseSchedule(c *fsmpb.PauseSchedule) txn.Answer { return PauseSchedule(t.Core(), c) }

func (t Tx) DeleteSchedule(c *fsmpb.DeleteSchedule) txn.Answer { return DeleteSchedule(t.Core(), c) }

func (t Tx) RemoveSome(namespace string, limit int) (removed int) {
	return RemoveSome(t.Core(), namespace, limit)
}

func (t Tx) TriggerSchedule(c *fsmpb.TriggerSchedule) txn.Answer {
	return TriggerSchedule(t.Core(), c)
}

func (t Tx) BackfillSchedule(c *fsmpb.BackfillSchedule) txn.Answer {
	return BackfillSchedule(t.Core(), c)
}

func (t Tx) JobEnded(j *job.Job) { JobEnded(t.Core(), j) }

func (t Tx) JobSettled(j *job.Job) { JobSettled(t.Core(), j) }

func (t Tx) FireRelease(id ScheduleID) { FireRelease(t.Core(), id) }

func (t Tx) JobRuns(j *job.Job) { JobRuns(t.Core(), j) }

func (t Tx) Flush() { Flush(t.Core()) }

func (t Tx) MayOverlap(f manage.Ancestry, top *job.Job) *refusal.Refusal {
	return MayOverlap(t.Core(), f, top)
}

func (t Tx) JobPurged(j *job.Job) { JobPurged(t.Core(), j) }

func (t Tx) FireTick(id ScheduleID) { FireTick(t.Core(), id) }

func (t Tx) SetZones(c *fsmpb.SetZones) txn.Answer { return SetZones(t.Core(), c) }

func (t Tx) FireZones(id ScheduleID, alone bool) { FireZones(t.Core(), id, alone) }
