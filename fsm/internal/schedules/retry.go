package schedules

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// MayOverlap rejects running the family of top again while another job of its schedule counts as
// running, unless the overlap policy allows that. It never cancels that job, even under CANCEL_OLD,
// where the newer run wins.
func MayOverlap(t *txn.Tx, f manage.Ancestry, top *job.Job) *refusal.Refusal {
	id := top.FamilySchedule()
	if len(id) != 16 || !f.Since(meta.VersionFamilyRetry) {
		return nil
	}
	a := loadProgress(t, ScheduleID(id))
	if a == nil {
		return nil
	}
	var running []record.JobID
	t.Head(keyRunning(a.id, record.JobID{})[:17], 2, func(k, _ []byte) {
		_, j := parseRunning(k)
		running = append(running, j)
	})
	revoked := func() []record.JobID { return manage.JobsWithRevokedLeases(t) }
	return mayOverlap(f, top.ID, loadSchedule(t, a.namespace, a.name), a, running, revoked)
}

// MayOverlap applies the same rule to a view, for the dry run of a retry.
func (v View) MayOverlap(f manage.Ancestry, top *job.Job) *refusal.Refusal {
	id := top.FamilySchedule()
	if len(id) != 16 || !f.Since(meta.VersionFamilyRetry) {
		return nil
	}
	b := v.Disk.Get(keyProgress(ScheduleID(id)))
	if b == nil {
		return nil
	}
	a := decodeProgress(ScheduleID(id), b)
	var running []record.JobID
	prefix := keyRunning(a.id, record.JobID{})[:17]
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, _ []byte) bool {
		_, j := parseRunning(k)
		running = append(running, j)
		return len(running) < 2
	})
	revoked := func() (jobs []record.JobID) {
		for _, l := range view.Of(v.View).RevokedLeases() {
			jobs = append(jobs, l.Ref.Job)
		}
		return jobs
	}
	s := decodeSchedule(a.namespace, a.name, v.Disk.MustGet(keySchedule(a.namespace, a.name)))
	return mayOverlap(f, top.ID, s, a, running, revoked)
}

// mayOverlap decides for both. running holds the schedule's first two running jobs, and revoked
// lists all jobs with a revoked lease.
func mayOverlap(f manage.Ancestry, top record.JobID, s *schedule, a *progress, running []record.JobID, revoked func() []record.JobID) *refusal.Refusal {
	if s.overlap == fsmpb.Overlap_OVERLAP_ALLOW {
		return nil
	}
	for _, id := range running {
		if id != top {
			return refusal.New(refusal.CodeConflict,
				"job %s of schedule %s is unfinished, and runs must not overlap: wait for it or cancel it, then retry", id, s.name)
		}
	}
	if len(a.stopping) == 0 {
		return nil
	}
	for _, id := range revoked() {
		if slices.Contains(a.stopping, id) && !manage.InFamily(f, id, top) {
			return refusal.New(refusal.CodeConflict,
				"a worker is still stopping job %s of schedule %s, and runs must not overlap: retry when it has stopped", id, s.name)
		}
	}
	return nil
}
