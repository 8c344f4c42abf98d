package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// purgeSmall is up to how many plain steps a job's data is removed key by key; above, by one range.
const purgeSmall = 8

// PurgeJob removes an ended job with its results and blobs. Proposed for Client.Purge; a timer does
// the same when the job's retention is over.
//
// Refusals: NOT_FOUND, NOT_ENDED, CONFLICT (it is a child that its parent may still compensate).
func PurgeJob(t *Tx, c *fsmpb.PurgeJob) Answer {
	j := t.Lookup(c.Job)
	switch {
	case j == nil:
		return UnknownJob(c.Job)
	case !j.State.Ended():
		return No(CodeNotEnded, "job %s is running: cancel it before it can be purged", j.ID)
	}
	if r := t.mayPurge(j); r != nil {
		return Answer{Refusal: r}
	}
	t.ClearTimer(j.PurgeMS, record.DutyPurge, record.TaskRef{Job: j.ID})
	t.Purge(j)
	return Answer{Job: j.ID, State: j.State}
}

// Purge removes an ended job. Precondition: its purge timer is gone.
func (t *Tx) Purge(j *Job) {
	t.SpendJob(j)
	t.M.features.JobPurged(t, j)
	if j.Blobs > 0 {
		t.Scan(record.KeyData(j.ID, record.PartBlob), func(k, _ []byte) bool {
			t.DropBlob(record.BlobID(k[18:34]))
			return true
		})
	}
	if t.small(j) {
		for i := range j.Steps {
			ref := j.Ref(uint32(i))
			t.dropResult(j, ref)
			t.dropAttempts(ref, &j.Steps[i].Task)
			if j.Failed && j.FailedAt == ref {
				t.Del(record.KeyAttempt(ref, StepErrorNumber))
			}
		}
		t.DropInput(j)
		if j.Plan.Graph.Again != nil {
			t.Del(record.KeyData(j.ID, record.PartRun))
		}
	} else {
		t.dropRange(j.ID)
	}
	t.M.Did.Steps += len(j.Steps)
	t.M.features.EndUndone(t, j)
	t.Del(record.KeyJob(j.ID))
	t.Unrefer(j.Graph)
	for i := range j.Steps {
		t.M.lists.Delete(j.Ref(uint32(i))) // a job of the same id may come again, with another input
	}
	j.Purged = true
	t.M.State.JobsPurged++
	t.Saw(j)
}

func (t *Tx) small(j *Job) bool {
	if j.Quarantined() { // its record may not account for all of its keys
		return false
	}
	if len(j.Steps) > purgeSmall || j.Blobs > 0 || j.Logged || j.shows || j.alters || j.Plan.Graph.Compensable() || j.Plan.Graph.Internal() || j.Plan.Graph.Parental() || j.Plan.Graph.Races() {
		return false
	}
	for i := range j.Plan.Steps {
		if !j.Plan.Steps[i].Plain() || j.Steps[i].Saves > 0 {
			return false
		}
	}
	return true
}

// dropRange removes all data of a job by one range tombstone, and what this call has written of it.
// The entry ends the batch (Apply), so that nothing reads below the tombstone.
func (t *Tx) dropRange(id record.JobID) {
	t.DropPrefix(record.KeyData(id, 0)[:17])
	t.dropData(id, true)
}

// dropData notes that the data of a job was removed by a range: the whole of it, or that of a run.
func (t *Tx) dropData(id record.JobID, whole bool) {
	if t.dropped == nil {
		t.dropped = make(map[record.JobID]bool)
	}
	t.dropped[id] = t.dropped[id] || whole
	for _, h := range t.held {
		if h.ref.Job == id {
			h.gone, h.fresh = true, true
		}
	}
}
