package deadletter

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// The leader cannot select descendants by their ancestor: once that is paused or deleted, it no
// longer matches the filter. So the state machine follows the links of each selected job, depth
// first. A parent is paused before its children, so that it starts no more of them, and deleted
// after them, because it has the links.

func descends(a fsmpb.Bulk_Action) bool {
	return a == fsmpb.Bulk_PAUSE || a == fsmpb.Bulk_RESUME || a == fsmpb.Bulk_DELETE
}

func (s bulkStep) deletes() bool { return s.start.Bulk.Action == fsmpb.Bulk_DELETE }

// enterFamily starts the walk at a selected job.
func (s bulkStep) enterFamily(j *job.Job) {
	if s.deletes() {
		if r := manage.MayPurge(s.t, j); r != nil {
			s.reject(r.Message)
			return
		}
	}
	s.enter(j)
}

// descend continues the walk, if there is one, and reports whether it has reached its end.
func (s bulkStep) descend() bool {
	if len(s.below) > 0 && !s.mayContinue() {
		s.reject("job " + s.below[0].Job.String() + " was retried or deleted before all descendants were reached")
		s.below = nil
	}
	for n := 0; len(s.below) > 0; n++ {
		if s.full(n) {
			return false
		}
		s.t.Spend(4 * txn.KeyCost)
		next := &s.below[len(s.below)-1]
		j := s.t.Job(next.Job)
		switch link, found := s.linkFrom(j, *next); {
		case !found:
			s.leave(j)
		case j.Plan.Steps[link.Step].Opts.Detached:
			*next = j.Ref(link.Step + 1)
		default:
			*next = link
			next.Shard++
			if child := workflow.Child(s.t, link); child != nil {
				s.t.SpendJob(child)
				s.enter(child)
			}
		}
	}
	return true
}

// mayContinue reports whether the selected job still exists, and has no use for what is deleted.
func (s bulkStep) mayContinue() bool {
	root := s.t.Job(s.below[0].Job)
	if root == nil || root.CreatedMS > s.cutoffMS() { // its ID may have been reused
		return false
	}
	if !s.deletes() {
		return true
	}
	return root.FinishedMS <= s.cutoffMS() && !manage.TopLevel(s.t, root).Active(s.t)
}

// linkFrom returns the first link to a child of j, which may be nil, that is not before from.
func (s bulkStep) linkFrom(j *job.Job, from record.TaskRef) (link record.TaskRef, found bool) {
	if j == nil || j.Namespace != s.start.Namespace || !j.Plan.Graph.Parental() {
		return link, false
	}
	s.t.Ascend(record.KeyChild(from), record.PrefixEnd(record.KeyData(j.ID, record.PartChild)), 1, func(k, _ []byte) {
		link = record.ParseChild(k)
		found = true
	})
	return link, found
}

func (s bulkStep) enter(j *job.Job) {
	s.below = append(s.below, j.Ref(0))
	pauses := s.start.Bulk.Action == fsmpb.Bulk_PAUSE && j.State == record.JobRunning
	resumes := s.start.Bulk.Action == fsmpb.Bulk_RESUME && j.State == record.JobPaused
	if !pauses && !resumes {
		return
	}
	if r := s.apply(j, &fsmpb.BulkJob{Job: j.ID[:]}).Refusal; r != nil {
		s.reject(r.Message)
		return
	}
	s.done++
}

// leave is called after the last child of j, which is nil if it has been deleted meanwhile.
func (s bulkStep) leave(j *job.Job) {
	s.below = s.below[:len(s.below)-1]
	switch {
	case j == nil || j.Namespace != s.start.Namespace || !s.deletes():
	case j.Active(s.t):
		s.reject("job " + j.ID.String() + " is unfinished or being compensated: delete it later")
	default: // PurgeJob would keep it for its parent, which is about to be deleted too
		s.t.ClearTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: j.ID})
		manage.Purge(s.t, j)
		s.done++
	}
}

func encodePath(path []record.TaskRef) (encoded [][]byte) {
	for _, ref := range path {
		encoded = append(encoded, record.AppendRef(nil, ref))
	}
	return encoded
}

func decodePath(encoded [][]byte) (path []record.TaskRef, ok bool) {
	for _, b := range encoded {
		ref, ok := record.ParseRef(b)
		if !ok {
			return nil, false
		}
		path = append(path, ref)
	}
	return path, true
}
