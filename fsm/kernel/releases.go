package kernel

import (
	"slices"
	"sync"

	"github.com/fanfold/fanfold/fsm/record"
)

// A release does not count as an attempt, so a task that workers always release is granted again
// without end. Each node notes such tasks for `fanfold doctor`. The notes are not replicated state.

const (
	// RepeatedReleases is from how many releases in a row a task is noted.
	RepeatedReleases = 10
	maxReleasedJobs  = 5
)

// ReleasedTask is a task whose latest RepeatedReleases attempts were all released.
type ReleasedTask struct {
	Job  record.JobID
	Step string
	AtMS int64 // wall time of the latest release, unix ms
}

type releases struct {
	mu    sync.Mutex
	tasks []ReleasedTask // one for each job, oldest first
}

// noteRelease is called when the release of an attempt has been recorded.
func (t *Tx) noteRelease(j *Job, ref record.TaskRef, tk *Task) {
	if tk.Tries < RepeatedReleases {
		return
	}
	for n := range uint32(RepeatedReleases) {
		if b := t.Get(record.KeyAttempt(ref, tk.Tries-n)); b == nil || DecodeAttempt(b).Why != EndReleased {
			return
		}
	}
	r := &t.M.releases
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tasks = slices.DeleteFunc(r.tasks, func(one ReleasedTask) bool { return one.Job == j.ID })
	r.tasks = append(r.tasks[max(0, len(r.tasks)+1-maxReleasedJobs):], ReleasedTask{j.ID, j.Plan.Steps[ref.Step].Step.Name, t.Wall})
}

// ReleasedTasks returns the latest tasks that this node has seen released repeatedly, oldest first.
// It is safe for concurrent use.
func (m *Machine) ReleasedTasks() []ReleasedTask {
	m.releases.mu.Lock()
	defer m.releases.mu.Unlock()
	return slices.Clone(m.releases.tasks)
}
