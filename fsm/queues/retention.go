package queues

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Retention by count and bytes. A queue that has a bound for a state lists its ended jobs of that state by
// the time of their end (KeyRetained); what is above the bound is purged from the old end, in the entries after
// the one that went over it. A queue without such a bound, as most are, lists nothing: its jobs have only
// the timer of their age.
//
// Who submits a job and then asks for its end comes after it, and a caller whose connection broke asks again. So a job that has just ended
// stays for GraceMS whatever the bounds are. A fast queue would pile up jobs without end in that time: above SparedJobs or sparedBytes over a
// bound the oldest go at once, as if there were no grace.
//
// A bound that is set on a queue that has ended jobs already needs the list first. It is made by a walk over
// all jobs, retireMax an entry, and nothing is purged before it is complete: the oldest would not be known.

// retireMax bounds how many jobs one entry lists or purges for retention, in all queues.
const retireMax = 1000

// listPage is how many are read at once to be listed: they can be large.
const listPage = 50

// JobEnded takes note of a job that has ended.
func (t Tx) JobEnded(j *kernel.Job) {
	q := t.Home(j)
	if q.Live.Jobs == 0 && t.Since(kernel.VersionEndOnce) {
		t.RepairSoon()
	}
	q.Live.Sub(j.Bytes)
	q.EndedTally(j.State).Add(j.Bytes)
	t.M.ClusterUsage().Jobs--
	q.Space.Total.Jobs--
	t.TouchQueue(q)
	if k := q.Keep(j.State); k.Bounded() {
		t.Set(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID), nil)
		t.checkRetention(q, j.State)
	}
}

// EndUndone forgets an ended job: it is purged, or runs again.
func (t Tx) EndUndone(j *kernel.Job) {
	q := t.Home(j)
	t.TallyOut(j)
	if q.Keep(j.State).Bounded() {
		t.Del(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID))
		t.dropAside(q, j)
	}
}

func retainTimer(q *kernel.Queue, s record.JobState) record.TaskRef {
	return record.TaskRef{Step: q.ID, Shard: uint64(s)}
}

// checkRetention arranges for a purge when there is more than the bound, in the next entry: how old the oldest is, is seen there.
func (t Tx) checkRetention(q *kernel.Queue, s record.JobState) {
	k := &q.Control.Keep[s-record.JobSuccess]
	if k.Due > t.Now+1 && k.Overfull(q.EndedTally(s)) { // it waits for a grace that is over
		t.ClearTimer(k.Due, record.DutyRetain, retainTimer(q, s))
		k.Due = 0
	}
	if k.Due == 0 && k.Listed && k.Exceeded(q.EndedTally(s)) {
		t.armRetention(q, s, k, t.Now+1)
	}
}

func (t Tx) armRetention(q *kernel.Queue, s record.JobState, k *kernel.Keep, due int64) {
	k.Due = due
	t.SetTimer(k.Due, record.DutyRetain, retainTimer(q, s))
	t.SaveControl(q)
}

// setRetention changes the bounds of a state. The caller saves the control.
func (t Tx) setRetention(q *kernel.Queue, s record.JobState, to kernel.Keep) {
	k := &q.Control.Keep[s-record.JobSuccess]
	was := k.Bounded()
	k.AgeMS, k.Count, k.Bytes = to.AgeMS, to.Count, to.Bytes
	switch {
	case k.Bounded() && !was:
		k.Cursor, k.From = record.JobID{}, 0
		if k.Listed = q.EndedTally(s).Jobs == 0; !k.Listed {
			t.armRetention(q, s, k, t.Now+1)
		}
	case was && !k.Bounded():
		if k.Due != 0 {
			t.ClearTimer(k.Due, record.DutyRetain, retainTimer(q, s))
		}
		t.DropPrefix(record.KeyRetainedAll(q.ID, s))
		k.Due, k.Listed, k.Cursor, k.Aside = 0, false, record.JobID{}, kernel.Tally{}
	case was:
		t.checkRetention(q, s)
	}
}

// FireRetain goes on with listing, or with purging.
func (t Tx) FireRetain(q *kernel.Queue, s record.JobState) {
	k := &q.Control.Keep[s-record.JobSuccess]
	k.Due = 0
	due := t.Now + 1
	if !k.Listed {
		t.listEnded(q, s, k)
	} else {
		due = max(due, t.retire(q, s, k))
	}
	// A purge can end another job of the queue, which has then set the timer already.
	armed := k.Due != 0 && t.Since(kernel.VersionEndOnce)
	if !armed && (!k.Listed || k.Exceeded(q.EndedTally(s))) {
		t.armRetention(q, s, k, due)
	}
	t.SaveControl(q)
}

// retained is an ended job as the list has it.
type retained struct {
	endedMS int64
	id      record.JobID
}

// retire purges the oldest jobs while there are more than the bound. What it returns is when the grace of the next one ends; 0: it may go now.
func (t Tx) retire(q *kernel.Queue, s record.JobState, k *kernel.Keep) int64 {
	for k.Exceeded(q.EndedTally(s)) && t.Retired < retireMax && !t.Spent() {
		low := record.BigEndian.AppendUint64(record.KeyRetainedAll(q.ID, s), uint64(k.From))
		var page []retained
		t.Ascend(low, record.KeySetAside(q.ID, s, record.JobID{}), min(100, retireMax-t.Retired), func(key, _ []byte) {
			endedMS, id := record.ParseRetained(key)
			page = append(page, retained{endedMS, id})
		})
		if len(page) == 0 { // the counters or the list are wrong
			t.Repair()
			if k.Exceeded(q.EndedTally(s)) {
				k.Listed, k.Cursor, k.From = false, record.JobID{}, 0
			}
			return 0
		}
		for _, r := range page {
			if !k.Exceeded(q.EndedTally(s)) || t.Spent() {
				return 0
			}
			if grace := r.endedMS + kernel.GraceMS; grace > t.Now && t.Since(kernel.VersionRetentionGrace) && !k.Overfull(q.EndedTally(s)) {
				return grace
			}
			j := t.Job(r.id)
			k.From = r.endedMS
			if j == nil || t.Since(kernel.VersionEndOnce) && (j.State != s || j.FinishedMS != r.endedMS) {
				t.Del(record.KeyRetained(q.ID, s, r.endedMS, r.id)) // left by a job that ended twice
				t.Retired++
				continue
			}
			t.Retired++
			if t.Needed(j) {
				t.setAside(q, k, j)
				continue
			}
			t.ClearTimer(j.PurgeMS, record.DutyPurge, record.TaskRef{Job: r.id})
			t.Purge(j)
		}
	}
	return 0
}

// listEnded goes on with the walk that lists the ended jobs of a state. Those that end meanwhile list
// themselves.
func (t Tx) listEnded(q *kernel.Queue, s record.JobState, k *kernel.Keep) {
	for t.Retired < retireMax && !k.Listed && !t.Spent() {
		n := retireMax - t.Retired
		if t.Since(kernel.VersionEntryCost) {
			n = min(n, listPage)
		}
		page := t.JobsAfter(k.Cursor, n)
		for _, j := range page {
			k.Cursor = j.ID
			t.Retired++
			t.SpendJob(j)
			if j.State != s {
				continue
			}
			if p := t.M.PlanOf(t.Tx, j.Graph, j.Namespace); p.Steps[0].Queue == q.ID && t.aside(q, j) == nil {
				t.Set(record.KeyRetained(q.ID, s, j.FinishedMS, j.ID), nil)
			}
		}
		if len(page) < n {
			k.Listed, k.Cursor = true, record.JobID{}
		}
	}
}

// JobsAfter returns the first n jobs with a greater id, in order, as this call has left them. A job that the
// call has made is not stored yet; pages must not depend on how entries are grouped into calls.
func (t Tx) JobsAfter(id record.JobID, n int) []*kernel.Job {
	var page []*kernel.Job
	low := record.KeyJob(id)
	if !id.IsZero() {
		low = append(low, 0)
	}
	t.Ascend(low, []byte{record.TagJob + 1}, n, func(key, v []byte) {
		j := record.ParseJobKey(key)
		if t.CachedJob(j) == nil {
			page = append(page, kernel.DecodeJob(j, bytes.Clone(v)))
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
	slices.SortFunc(page, func(a, b *kernel.Job) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	return page[:min(n, len(page))]
}
