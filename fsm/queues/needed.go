package queues

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Retention by count and size must skip a job that is still needed (kernel.Tx.Needed). If such a
// job kept counting toward the limit, the children of a failed job would push out their own parent.
// So the job is set aside: it leaves the retention index and the count, and a timer puts it back
// once it is no longer needed.

// setAside exempts an ended job from its queue's retention limit. The caller must call SaveControl.
func (t Tx) setAside(q *kernel.Queue, k *kernel.Keep, j *kernel.Job) {
	t.SpendJob(j)
	t.Del(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID))
	k.Aside.Add(j.Bytes)
	t.recheckLater(q, j, j.Bytes)
}

func (t Tx) recheckLater(q *kernel.Queue, j *kernel.Job, bytes uint64) {
	due := t.RecheckAt(j)
	e := record.NewEncoder(16)
	e.Uint(bytes)
	e.Int(due)
	t.Set(record.KeySetAside(q.ID, j.State, j.ID), e)
	t.SetTimer(due, record.DutyNeeded, record.TaskRef{Job: j.ID})
}

func decodeAside(b []byte) (bytes uint64, due int64) {
	d := record.NewDecoder("job set aside by retention", b)
	bytes, due = d.Uint(), d.Int()
	d.End()
	return bytes, due
}

// asideRecord returns the record of a job that is set aside, or nil.
func (t Tx) asideRecord(q *kernel.Queue, j *kernel.Job) []byte {
	if q.Keep(j.State).Aside.Jobs == 0 {
		return nil
	}
	return t.Get(record.KeySetAside(q.ID, j.State, j.ID))
}

// dropAside removes the exemption of a job, if it has one.
func (t Tx) dropAside(q *kernel.Queue, j *kernel.Job) {
	b := t.asideRecord(q, j)
	if b == nil {
		return
	}
	bytes, due := decodeAside(b)
	t.ClearTimer(due, record.DutyNeeded, record.TaskRef{Job: j.ID})
	t.Del(record.KeySetAside(q.ID, j.State, j.ID))
	q.Keep(j.State).Aside.Sub(bytes)
	t.SaveControl(q)
}

// FireNeeded returns a job to its queue's retention index if it is no longer needed. The timer may
// be left over from a limit that was removed.
func (t Tx) FireNeeded(id record.JobID) {
	j := t.Job(id)
	if j == nil || !j.State.Ended() {
		return
	}
	t.SpendJob(j)
	q := t.Home(j)
	b := t.asideRecord(q, j)
	if b == nil {
		return
	}
	switch bytes, due := decodeAside(b); {
	case due > t.Now:
	case t.Needed(j):
		t.recheckLater(q, j, bytes)
	default:
		t.dropAside(q, j)
		t.Set(record.KeyRetained(q.ID, j.State, j.FinishedMS, j.ID), nil)
		q.Keep(j.State).From = 0
		t.checkRetention(q, j.State)
	}
}

// checkAside compares a queue's count of the jobs that are set aside with their records.
func (c Checker) checkAside(q *kernel.Queue, s record.JobState) {
	var want kernel.Tally
	c.M.Stored().Scan(record.KeySetAside(q.ID, s, record.JobID{}), record.PrefixEnd(record.KeyRetainedAll(q.ID, s)), func(k, b []byte) bool {
		_, id := record.ParseRetained(k)
		bytes, due := decodeAside(b)
		want.Add(bytes)
		c.Timers[string(record.KeyTimer(due, record.DutyNeeded, record.TaskRef{Job: id}))] = true
		return true
	})
	if got := q.Keep(s).Aside; got != want {
		c.Bad("queue %s has %v jobs in %s set aside, and says %v", q.Name, want, s, got)
	}
}
