package deadletter

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Stuck compensations are found through their index (record.KeyStuck), and also in the dead-letter
// queue, which is the only source until the upgrade to version 9 has built that index.

// NotUndone counts the jobs of all namespaces whose effects are still in place: the stuck
// compensations, and those that manage.LeftEffect finds.
// It scans at most 100,000 entries of each source.
func (v View) NotUndone() (n uint64, err error) {
	defer record.Catch(&err)
	found := map[record.JobID]bool{}
	v.eachStuck([]byte{record.TagStuck}, func(j *job.Job) bool {
		found[j.ID] = true
		return true
	})
	left := deadScan
	v.Disk.Scan([]byte{record.TagDead}, []byte{record.TagDead + 1}, func(k, b []byte) bool {
		if e := decodeDead(k, b); !found[e.id] && v.isCompensation(e) {
			found[e.id] = true
		}
		left--
		return left > 0
	})
	a := v.Ancestry()
	left = maxUncertainReads
	v.Disk.Scan([]byte{record.TagUncertain}, []byte{record.TagUncertain + 1}, func(k, _ []byte) bool {
		if j := a.Job(uncertaineffect.ParseIndex(k)); j != nil && manage.LeftEffect(a, j) {
			found[j.ID] = true
		}
		left--
		return left > 0
	})
	return uint64(len(found)), nil
}

func (v View) isCompensation(e *deadJob) bool {
	if !strings.HasSuffix(e.workflow, job.CompensationSuffix) {
		return false
	}
	b := v.Disk.Get(record.KeyJob(e.id))
	return b != nil && len(job.DecodeJob(e.id, bytes.Clone(b)).Opts.GetUndoOf()) > 0
}

// eachStuck calls f for the stuck compensations under a prefix of the index, until it returns
// false. f gets the compensation job, or the saga if there is none.
func (v View) eachStuck(prefix []byte, f func(*job.Job) bool) {
	a := v.Ancestry()
	left := deadScan
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		left--
		id := record.ParseStuck(k)
		more := true
		if by := manage.CompensationJob(a, record.JobID(b), id); by != nil {
			if by.State.Ended() && by.State != record.JobSuccess {
				more = f(by)
			}
		} else if saga := a.Job(id); saga != nil && manage.StuckSaga(a, saga) {
			more = f(saga)
		}
		return more && left > 0
	})
}

// maxCompensationReads limits the records that FailedCompensations looks up, of each kind.
const maxCompensationReads = 1000

// FailedCompensations returns a namespace's compensation jobs that have failed or were canceled, and
// the stuck sagas that have none, newest first. The message of those says why.
func (v View) FailedCompensations(namespace string) (failed, missing []DeadView, err error) {
	defer record.Catch(&err)
	seen := map[record.JobID]bool{}
	add := func(list *[]DeadView, d DeadView) {
		if !seen[d.ID] {
			seen[d.ID] = true
			*list = append(*list, d)
		}
	}
	err = v.eachDead(namespace, DeadToken{}, func(e *deadJob, scanned int) bool {
		if v.isCompensation(e) {
			add(&failed, v.dead(e))
		} else if scanned <= maxCompensationReads {
			if u := job.ReadCompensation(v.Disk, e.id); u != nil && u.State == job.CompensationStuck && u.By.IsZero() {
				d := v.dead(e)
				d.Message = u.Why
				add(&missing, d)
			}
		}
		return scanned < deadScan && len(failed) < maxCompensationReads
	})
	left := maxCompensationReads
	v.eachStuck(record.KeyStuckIn(namespace), func(j *job.Job) bool {
		if len(j.Opts.UndoOf) > 0 {
			add(&failed, v.stuck(j))
		} else {
			add(&missing, v.stuck(j))
		}
		left--
		return left > 0
	})
	newestFirst := func(a, b DeadView) int { return cmp.Compare(b.FinishedMS, a.FinishedMS) }
	slices.SortStableFunc(failed, newestFirst)
	slices.SortStableFunc(missing, newestFirst)
	return failed, missing, err
}

// stuck describes a job from eachStuck.
func (v View) stuck(j *job.Job) DeadView {
	d := DeadView{ID: j.ID, Workflow: j.Plan.Graph.Name, FinishedMS: v.State.Shown(cmp.Or(j.FinishedMS, j.CreatedMS))}
	if len(j.Opts.UndoOf) == 0 {
		u := job.ReadCompensation(v.Disk, j.ID)
		d.Message = u.Why
		if !u.By.IsZero() {
			d.Message += ", and was deleted"
		}
		return d
	}
	key := record.KeyDead(j.Namespace, j.FinishedMS, j.ID)
	if b := v.Disk.Get(key); b != nil {
		return v.dead(decodeDead(key, b))
	}
	d.Canceled = j.State == record.JobCanceled
	d.Message = j.Reason
	return d
}

// checkStuck verifies that no entry of the index has outlived both of its jobs.
func (c Checker) checkStuck() {
	disk := c.Machine.Stored()
	for k, by := range disk.ScanTag(record.TagStuck) {
		saga := record.ParseStuck(k)
		if disk.Get(record.KeyJob(saga)) == nil && disk.Get(record.KeyJob(record.JobID(by))) == nil {
			c.Bad("job %s is listed as a stuck saga, and neither it nor its compensation job exists", saga)
		}
	}
}
