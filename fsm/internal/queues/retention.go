package queues

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// This file limits ended jobs by count and size. A queue with such a limit for a state indexes its
// jobs in that state by end time (record.KeyRetained). When the limit is exceeded, the following
// entries purge the oldest jobs. Most queues have no such limit and no index, and their jobs expire
// only by age.
//
// A client may ask for a result only after the job has ended, for example when it reconnects. So a
// job is kept for a grace period (dispatch.GraceMS) regardless of the limits. That could let a fast
// queue pile up jobs without bound, so the grace period is ignored once a limit is exceeded by too
// much (dispatch.Retention.Overfull).
//
// When a limit is set on a queue that already has ended jobs, the index is first built by a scan of
// all jobs, retireMax per entry. Nothing is purged until then, because the oldest job is not known.

// retireMax limits how many jobs one entry indexes or purges for retention, across all queues.
const retireMax = 1000

// indexPage is how many jobs are read at a time to build the index. It is small because jobs can be
// large.
const indexPage = 50

// JobEnded updates the usage counters for a job that has ended, and adds it to the retention index.
func JobEnded(t *txn.Tx, j *job.Job) {
	q := t.Home(j)
	if q.Live.Jobs == 0 && t.Since(meta.VersionEndOnce) {
		t.RepairSoon()
	}
	q.Live.Sub(j.Bytes)
	q.EndedUsage(j.State).Add(j.Bytes)
	t.Env.ClusterUsage().Jobs--
	q.Space.Total.Jobs--
	t.TouchQueue(q)
	if k := q.Keep(j.State); k.Bounded() {
		t.Set(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID), nil)
		checkRetention(t, q, j.State)
	}
}

// EndUndone removes an ended job from the usage counters and the retention index, because it is
// being purged or retried.
func EndUndone(t *txn.Tx, j *job.Job) {
	q := t.Home(j)
	t.RemoveUsage(j)
	if q.Keep(j.State).Bounded() {
		t.Del(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID))
		dropAside(t, q, j)
	}
}

func retainTimer(q *dispatch.Queue, s record.JobState) record.TaskRef {
	return record.TaskRef{Step: q.ID, Shard: uint64(s)}
}

// checkRetention sets the retention timer for the next entry if the limit is exceeded. The timer's
// handler checks the grace period.
func checkRetention(t *txn.Tx, q *dispatch.Queue, s record.JobState) {
	k := &q.Control.Keep[s-record.JobSuccess]
	if k.Due > t.Now+1 && k.Overfull(q.EndedUsage(s)) { // the timer waits for a grace period that no longer applies
		t.ClearTimer(k.Due, record.TimerRetention, retainTimer(q, s))
		k.Due = 0
	}
	if k.Due == 0 && k.Listed && k.Exceeded(q.EndedUsage(s)) {
		armRetention(t, q, s, k, t.Now+1)
	}
}

func armRetention(t *txn.Tx, q *dispatch.Queue, s record.JobState, k *dispatch.Retention, due int64) {
	k.Due = due
	t.SetTimer(k.Due, record.TimerRetention, retainTimer(q, s))
	t.SaveControl(q)
}

// setRetention changes a queue's retention limits for one job state. The caller must call
// SaveControl.
func setRetention(t *txn.Tx, q *dispatch.Queue, s record.JobState, to dispatch.Retention) {
	k := &q.Control.Keep[s-record.JobSuccess]
	was := k.Bounded()
	k.AgeMS = to.AgeMS
	k.Count = to.Count
	k.Bytes = to.Bytes
	switch {
	case k.Bounded() && !was:
		k.Cursor, k.From = record.JobID{}, 0
		k.Listed = q.EndedUsage(s).Jobs == 0
		if !k.Listed {
			armRetention(t, q, s, k, t.Now+1)
		}
	case was && !k.Bounded():
		if k.Due != 0 {
			t.ClearTimer(k.Due, record.TimerRetention, retainTimer(q, s))
		}
		t.DropPrefix(record.KeyRetainedAll(q.ID, s))
		k.Due = 0
		k.Listed = false
		k.Cursor = record.JobID{}
		k.Aside = dispatch.Usage{}
	case was:
		checkRetention(t, q, s)
	}
}

// FireRetain handles the retention timer: it continues to build the index, or else purges the
// oldest jobs.
func FireRetain(t *txn.Tx, q *dispatch.Queue, s record.JobState) {
	k := &q.Control.Keep[s-record.JobSuccess]
	k.Due = 0
	due := t.Now + 1
	if !k.Listed {
		buildIndex(t, q, s, k)
	} else {
		due = max(due, purgeOldest(t, q, s, k))
	}
	// Purging a job can end another job of the queue, which may already have set the timer.
	armed := k.Due != 0 && t.Since(meta.VersionEndOnce)
	if !armed && (!k.Listed || k.Exceeded(q.EndedUsage(s))) {
		armRetention(t, q, s, k, due)
	}
	t.SaveControl(q)
}

// retained is an entry of the retention index.
type retained struct {
	endedMS int64
	id      record.JobID
}

// purgeOldest purges the oldest jobs while the limit is exceeded. If it stops at a job in its grace
// period, it returns the end of that period, and otherwise 0.
func purgeOldest(t *txn.Tx, q *dispatch.Queue, s record.JobState, k *dispatch.Retention) int64 {
	for k.Exceeded(q.EndedUsage(s)) && t.Retired < retireMax && !t.Spent() {
		low := record.BigEndian.AppendUint64(record.KeyRetainedAll(q.ID, s), uint64(k.From))
		var page []retained
		t.Ascend(low, record.KeySetAside(q.ID, s, record.JobID{}), min(100, retireMax-t.Retired), func(key, _ []byte) {
			endedMS, id := record.ParseRetained(key)
			page = append(page, retained{endedMS, id})
		})
		if len(page) == 0 { // the counters or the index are wrong
			manage.Repair(t)
			if k.Exceeded(q.EndedUsage(s)) {
				k.Listed = false
				k.Cursor = record.JobID{}
				k.From = 0
			}
			return 0
		}
		for _, r := range page {
			if !k.Exceeded(q.EndedUsage(s)) || t.Spent() {
				return 0
			}
			if grace := r.endedMS + dispatch.GraceMS; grace > t.Now && t.Since(meta.VersionRetentionGrace) && !k.Overfull(q.EndedUsage(s)) {
				return grace
			}
			j := t.Job(r.id)
			k.From = r.endedMS
			matches := j != nil && j.State == s && j.FinishedMS == r.endedMS
			if j == nil || (t.Since(meta.VersionEndOnce) && !matches) {
				t.Del(record.KeyRetained(q.ID, s, r.endedMS, r.id)) // a stale entry, left by a job that ended twice
				t.Retired++
				continue
			}
			t.Retired++
			if manage.StillNeeded(t, j) {
				setAside(t, q, k, j)
				continue
			}
			if setDescendantsAside(t, q, k, j) {
				break // the page is outdated
			}
			t.ClearTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: r.id})
			manage.Purge(t, j)
		}
	}
	return 0
}

// buildIndex continues the scan that indexes a queue's jobs in state s. Jobs that end during the
// scan are indexed by JobEnded.
func buildIndex(t *txn.Tx, q *dispatch.Queue, s record.JobState, k *dispatch.Retention) {
	for t.Retired < retireMax && !k.Listed && !t.Spent() {
		n := retireMax - t.Retired
		if t.Since(meta.VersionEntryCost) {
			n = min(n, indexPage)
		}
		page := JobsAfter(t, k.Cursor, n)
		for _, j := range page {
			k.Cursor = j.ID
			t.Retired++
			t.SpendJob(j)
			if j.State != s {
				continue
			}
			if p := t.Env.PlanOf(t, j.Graph, j.Namespace); p.Steps[0].Queue == q.ID && asideRecord(t, q, j) == nil {
				t.Set(record.KeyRetained(q.ID, s, j.FinishedMS, j.ID), nil)
				if t.Since(meta.VersionKeepUnsettled) {
					ExemptIfKept(t, t.Job(j.ID))
				}
			}
		}
		if len(page) < n {
			k.Listed, k.Cursor = true, record.JobID{}
		}
	}
}

// JobsAfter returns the first n jobs with IDs greater than id, in order. It includes the changes
// that are not committed yet, such as new jobs, because the result must not depend on how entries
// are grouped into calls of Apply.
func JobsAfter(t *txn.Tx, id record.JobID, n int) []*job.Job {
	var page []*job.Job
	low := record.KeyJob(id)
	if !id.IsZero() {
		low = append(low, 0)
	}
	t.Ascend(low, []byte{record.TagJob + 1}, n, func(key, v []byte) {
		j := record.ParseJobKey(key)
		if t.CachedJob(j) == nil {
			page = append(page, job.DecodeJob(j, bytes.Clone(v)))
			t.CountSteps(len(page[len(page)-1].Steps))
		} else if !t.CachedJob(j).Listed {
			page = append(page, t.CachedJob(j))
		}
	})
	for _, j := range t.Jobs {
		if !j.Purged && bytes.Compare(j.ID[:], id[:]) > 0 {
			page = append(page, j)
		}
	}
	slices.SortFunc(page, func(a, b *job.Job) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return page[:min(n, len(page))]
}

// Retention by count and size must skip a job that is still needed (manage.StillNeeded). If such a
// job kept counting toward the limit, the children of a failed job would push out their own parent.
// So the job is set aside: it leaves the retention index and the count, and a timer puts it back
// once it is no longer needed.

// setAside exempts an ended job from its queue's retention limit. The caller must call SaveControl.
func setAside(t *txn.Tx, q *dispatch.Queue, k *dispatch.Retention, j *job.Job) {
	t.SpendJob(j)
	t.Del(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID))
	k.Aside.Add(j.Bytes)
	recheckLater(t, q, j, j.Bytes)
}

// ExemptIfKept sets a job aside as soon as it has ended, if retention has to keep it. If that waited
// until the job is the oldest, it would push out an older one first. The successful children of a
// running job are too common to pay for a timer each, and are left to purgeOldest.
func ExemptIfKept(t *txn.Tx, j *job.Job) {
	mayBeKept := j.Derived() || j.Plan.Graph.Compensable()
	if !mayBeKept || !j.State.Ended() {
		return
	}
	q := t.Home(j)
	if !q.Keep(j.State).Bounded() {
		return
	}
	var kept bool
	if j.State == record.JobSuccess {
		kept = manage.WhyKept(t, j) != manage.NotKept
	} else {
		kept = manage.StillNeeded(t, j)
	}
	if kept && t.Get(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID)) != nil {
		setAside(t, q, q.Keep(j.State), j)
		t.SaveControl(q)
	}
}

// maxTies limits how many jobs setDescendantsAside looks at.
const maxTies = 100

// setDescendantsAside sets the needed jobs aside that ended at the same time as j, and reports whether
// there were any. The child whose failure has ended j is one of them, and comes after it in the index.
func setDescendantsAside(t *txn.Tx, q *dispatch.Queue, k *dispatch.Retention, j *job.Job) (found bool) {
	mayHaveChildren := j.Plan.Graph.Parental() || len(j.Plan.Graph.FunctionSteps()) > 0
	if j.State == record.JobSuccess || !mayHaveChildren || !t.Since(meta.VersionStableIDs) {
		return false
	}
	var ties []record.JobID
	low, high := record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID), record.KeyRetained(q.ID, j.State, j.FinishedMS+1, record.JobID{})
	t.Ascend(append(low, 0), high, maxTies, func(key, _ []byte) {
		_, id := record.ParseRetained(key)
		ties = append(ties, id)
	})
	t.Spend(txn.KeyCost * len(ties))
	for _, id := range ties {
		c := t.Job(id)
		endedWithIt := c != nil && c.State == j.State && c.FinishedMS == j.FinishedMS
		if endedWithIt && manage.StillNeeded(t, c) {
			setAside(t, q, k, c)
			found = true
		}
	}
	return found
}

func recheckLater(t *txn.Tx, q *dispatch.Queue, j *job.Job, bytes uint64) {
	due := manage.RecheckAt(t, j)
	e := record.NewEncoder(16)
	e.Uint(bytes)
	e.Int(due)
	t.Set(record.KeySetAside(q.ID, j.State, j.ID), e)
	t.SetTimer(due, record.TimerRetentionExemption, record.TaskRef{Job: j.ID})
}

func decodeAside(b []byte) (bytes uint64, due int64) {
	d := record.NewDecoder("job set aside by retention", b)
	bytes, due = d.Uint(), d.Int()
	d.End()
	return bytes, due
}

// asideRecord returns the record of a job that is set aside, or nil.
func asideRecord(t *txn.Tx, q *dispatch.Queue, j *job.Job) []byte {
	if q.Keep(j.State).Aside.Jobs == 0 {
		return nil
	}
	return t.Get(record.KeySetAside(q.ID, j.State, j.ID))
}

// dropAside removes the exemption of a job, if it has one.
func dropAside(t *txn.Tx, q *dispatch.Queue, j *job.Job) {
	b := asideRecord(t, q, j)
	if b == nil {
		return
	}
	bytes, due := decodeAside(b)
	t.ClearTimer(due, record.TimerRetentionExemption, record.TaskRef{Job: j.ID})
	t.Del(record.KeySetAside(q.ID, j.State, j.ID))
	q.Keep(j.State).Aside.Sub(bytes)
	t.SaveControl(q)
}

// FireNeeded returns a job to its queue's retention index if it is no longer needed. The timer may
// be left over from a limit that was removed.
func FireNeeded(t *txn.Tx, id record.JobID) {
	j := t.Job(id)
	if j == nil || !j.State.Ended() {
		return
	}
	t.SpendJob(j)
	q := t.Home(j)
	b := asideRecord(t, q, j)
	if b == nil {
		return
	}
	switch bytes, due := decodeAside(b); {
	case due > t.Now:
	case manage.StillNeeded(t, j):
		recheckLater(t, q, j, bytes)
	default:
		dropAside(t, q, j)
		t.Set(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID), nil)
		q.Keep(j.State).From = 0
		checkRetention(t, q, j.State)
	}
}

// checkAside compares a queue's count of the jobs that are set aside with their records.
func (c Checker) checkAside(q *dispatch.Queue, s record.JobState) {
	var want dispatch.Usage
	c.Machine.Stored().Scan(record.KeySetAside(q.ID, s, record.JobID{}), record.PrefixEnd(record.KeyRetainedAll(q.ID, s)), func(k, b []byte) bool {
		_, id := record.ParseRetained(k)
		bytes, due := decodeAside(b)
		want.Add(bytes)
		c.Timers[string(record.KeyTimer(due, record.TimerRetentionExemption, record.TaskRef{Job: id}))] = true
		return true
	})
	if got := q.Keep(s).Aside; got != want {
		c.Bad("queue %s has %v jobs in %s set aside, and says %v", q.Name, want, s, got)
	}
}
