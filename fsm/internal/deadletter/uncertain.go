package deadletter

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// maxUncertainReads limits the jobs and the tasks that UncertainJobs reads, together.
const maxUncertainReads = 4000

// UncertainJobs returns a namespace's failed and canceled jobs that list a task as not compensated,
// oldest first. The message names the first such task. more says that there may be others.
func (v View) UncertainJobs(namespace string) (jobs []DeadView, more bool, err error) {
	defer record.Catch(&err)
	a := v.Ancestry()
	prefix := uncertaineffect.KeyIndexIn(namespace)
	left := maxUncertainReads
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, _ []byte) bool {
		if more = left <= 0; more {
			return false
		}
		left--
		j := a.Job(uncertaineffect.ParseIndex(k))
		if j == nil || v.reportedByParent(j) {
			return true
		}
		if tasks := uncertaineffect.List(v.Disk, j, j.Plan.Graph); len(tasks) > 0 {
			left -= len(tasks)
			jobs = append(jobs, DeadView{
				ID:         j.ID,
				Workflow:   j.Plan.Graph.Name,
				FinishedMS: v.State.Shown(j.FinishedMS),
				Message:    "step " + tasks[0].Step + ": " + tasks[0].Reason(),
			})
		}
		return true
	})
	return jobs, more, nil
}

// reportedByParent reports whether the tasks of j are in the list of a parent that is in the index.
func (v View) reportedByParent(j *job.Job) bool {
	parent := manage.Above(v.Ancestry(), j)
	return parent != nil && v.Disk.Get(uncertaineffect.KeyIndex(parent.Namespace, parent.ID)) != nil
}

// checkUncertain verifies that the index has only failed and canceled jobs.
func (c Checker) checkUncertain() {
	disk := c.Machine.Stored()
	for k := range disk.ScanTag(record.TagUncertain) {
		id := uncertaineffect.ParseIndex(k)
		if j := job.ReadJob(disk, id); j == nil || !j.State.Ended() || j.State == record.JobSuccess {
			c.Bad("job %s is indexed for its uncompensated tasks, and has neither failed nor been canceled", id)
		}
	}
}
