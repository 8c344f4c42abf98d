package txn

import (
	"slices"
	"sync"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/record"
)

// sample returns where the current entry counts for a task, or nil if it does not count.
func (t *Tx) sample(sp *job.StepPlan, ref record.TaskRef) *meter.Sample {
	if sp.Meter == nil || !t.M.Meters.Counts(t.Index) {
		return nil
	}
	if sp.KindOf(ref) != sp.Kind {
		return t.M.Meters.SampleAt(sp.MergeMeter, t.Wall)
	}
	return t.M.Meters.SampleAt(sp.Meter, t.Wall)
}

// MeterStart counts n attempts that begin now. The items of a map wait from the start of their step.
func (t *Tx) MeterStart(j *job.Job, ref record.TaskRef, n uint32) {
	if s := t.sample(&j.Plan.Steps[ref.Step], ref); s != nil {
		seq := j.Steps[ref.Step].Seq
		if int(ref.Step) < len(j.Groups) && j.Groups[ref.Step] != nil {
			seq = j.Groups[ref.Step].Seq
		}
		s.Started += uint64(n)
		s.Wait.Add(t.Now-meta.SeqTimeMS(seq), n)
	}
}

// MeterEnd counts n attempts that end now. Released, canceled and discarded attempts do not count.
func (t *Tx) MeterEnd(j *job.Job, ref record.TaskRef, why job.AttemptEnd, grantedMS int64, n uint32) {
	if why > job.EndWorkerLost {
		return
	}
	if s := t.sample(&j.Plan.Steps[ref.Step], ref); s != nil {
		if why == job.EndSuccess {
			s.Succeeded += uint64(n)
		} else {
			s.Failed += uint64(n)
		}
		s.Run.Add(t.Now-grantedMS, n)
	}
}

// MeterReading is what TakeReading returns.
type MeterReading struct {
	Index   uint64          // of the last entry that the samples include
	Samples []*meter.Sample // since the previous reading, oldest first
	// Queues has the waiting tasks of each queue that has any, under a Route without a task.
	Queues map[meter.Route]int64
	// Routes has the change in waiting tasks since the machine was opened, where there is one. The
	// state counts by queue only, so BacklogView is needed to learn what waited before.
	Routes  map[meter.Route]int64
	Workers []VersionedWorker
}

// VersionedWorker is a live session that has declared a version.
type VersionedWorker struct {
	Session            uint64
	Namespace, Version string
	WallMS             int64
	Queues, Tasks      []string
}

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

type releaseLog struct {
	mu    sync.Mutex
	tasks []ReleasedTask // one for each job, oldest first
}

// Note records a task in place of any other of its job, and forgets the oldest beyond maxReleasedJobs.
func (r *releaseLog) Note(task ReleasedTask) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tasks = slices.DeleteFunc(r.tasks, func(one ReleasedTask) bool { return one.Job == task.Job })
	r.tasks = append(r.tasks[max(0, len(r.tasks)+1-maxReleasedJobs):], task)
}

// List returns the noted tasks, oldest first. It is safe for concurrent use.
func (r *releaseLog) List() []ReleasedTask {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.tasks)
}
