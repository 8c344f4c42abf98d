package txn

import (
	"slices"
	"sync"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// sample returns the sample in which to count a task's attempts, or nil if the task has no meter or
// the current entry is not sampled.
func (t *Tx) sample(sp *job.StepPlan, ref record.TaskRef) *nodestats.Sample {
	if sp.Meter == nil || !t.Env.Meters.Counts(t.Index) {
		return nil
	}
	return t.Env.Meters.SampleAt(meterOf(sp, ref), t.Wall)
}

func meterOf(sp *job.StepPlan, ref record.TaskRef) *nodestats.Meter {
	if sp.KindOf(ref) != sp.Kind {
		return sp.MergeMeter
	}
	return sp.Meter
}

// MeterStart counts n attempts that start now, and their queue wait. For the items of a map, the
// wait is measured from the start of their step. tries is the task's job.Task.Tries.
func (t *Tx) MeterStart(j *job.Job, ref record.TaskRef, tries, n uint32) {
	if s := t.sample(&j.Plan.Steps[ref.Step], ref); s != nil {
		seq := j.Steps[ref.Step].Seq
		if int(ref.Step) < len(j.Groups) && j.Groups[ref.Step] != nil {
			seq = j.Groups[ref.Step].Seq
		}
		s.Started += uint64(n)
		s.Wait.Add(t.Now-job.WaitingSince(t, ref, tries, meta.SeqTimeMS(seq)), n)
	}
}

// MeterEnd counts n attempts that end now. Released, canceled and discarded attempts count only as
// stopped, with the time for which they took a slot.
func (t *Tx) MeterEnd(j *job.Job, ref record.TaskRef, why job.AttemptEnd, grantedMS int64, n uint32) {
	s := t.sample(&j.Plan.Steps[ref.Step], ref)
	if s == nil {
		return
	}
	s.RunMS += uint64(max(t.Now-grantedMS, 0)) * uint64(n)
	if why > job.EndWorkerLost {
		s.Stopped += uint64(n)
		return
	}
	m := meterOf(&j.Plan.Steps[ref.Step], ref)
	if why == job.EndSuccess {
		s.Succeeded += uint64(n)
		m.SucceededMS = t.Wall
		m.LastSuccess = nodestats.Span{StartMS: grantedMS, EndMS: t.Now}
	} else {
		s.Failed += uint64(n)
		m.Failed += uint64(n)
	}
	s.Run.Add(t.Now-grantedMS, n)
}

// MeterRepeat notes that the task of a failed attempt had failed before.
func (t *Tx) MeterRepeat(j *job.Job, ref record.TaskRef) {
	if s := t.sample(&j.Plan.Steps[ref.Step], ref); s != nil {
		s.Repeated++
	}
}

// MeterRecovery notes that a task has got past its failures, if it has had any.
func (t *Tx) MeterRecovery(j *job.Job, ref record.TaskRef, tk *job.Task) {
	if tk.Attempts == 0 && tk.Crashes == 0 {
		return
	}
	if s := t.sample(&j.Plan.Steps[ref.Step], ref); s != nil {
		s.Recovered++
	}
}

// MeterError notes the error of a failed attempt, so that a node can say when it first saw it.
func (t *Tx) MeterError(j *job.Job, e *fsmpb.Error) {
	if t.Env.Meters.Counts(t.Index) {
		group := nodestats.ErrorGroup{Namespace: j.Plan.Namespace, ID: job.ErrorGroup(e, t.Env.State.Version)}
		t.Env.Meters.AddError(group, t.Wall)
	}
}

// MeterJobEnd counts a job that has succeeded or failed, under a route whose task is the name of its
// workflow. Of the failed jobs, Sample.RunMS has the sum of their lifetimes, and Sample.Expired those
// that timed out.
//
// An attached child does not count: its parent either handles its failure, or fails and counts
// itself. Nor does a compensation. Precondition: the job's parent has been notified.
func (t *Tx) MeterJobEnd(j *job.Job) {
	if !t.Env.Meters.Counts(t.Index) || j.State == record.JobCanceled || len(j.Opts.UndoOf) > 0 || t.hasAttachedParent(j) {
		return
	}
	// An operator's tries at repairing one job are not several failed jobs.
	retried := j.Round > 0 && j.Plan.Graph.Again == nil
	if retried && j.State == record.JobFailure {
		return
	}
	m := t.Env.JobMeters.Of(nodestats.Route{Namespace: j.Plan.Namespace, Task: j.Plan.Graph.Name})
	s := t.Env.JobMeters.SampleAt(m, t.Wall)
	lifeMS := uint64(max(j.FinishedMS-j.CreatedMS, 0))
	if j.State == record.JobSuccess {
		s.Succeeded++
		s.SucceededLifeMS += lifeMS
		return
	}
	s.Failed++
	s.RunMS += lifeMS
	if j.Reason != "" || j.Plan.Steps[j.FailedAt.Step].Step.Kind == dag.StepSignal { // a job timeout sets Reason
		s.Expired++
	}
}

// hasAttachedParent looks only at the jobs in memory, where the notification has left the parent.
// Loading a job has effects, which must not depend on whether this node samples the entry.
func (t *Tx) hasAttachedParent(j *job.Job) bool {
	at, isChild := j.PlaceInParent()
	if !isChild {
		return false
	}
	parent := t.Env.Jobs[at.Job]
	if parent == nil || parent.Plan == nil || int(at.Step) >= len(parent.Plan.Steps) {
		return false
	}
	return !parent.Plan.Steps[at.Step].Opts.Detached
}

// MeterExpiry counts a job that expires under the task of a step, or of the next step that has one.
func (t *Tx) MeterExpiry(j *job.Job, step uint32) {
	for i := step; int(i) < len(j.Steps); i++ {
		if s := t.sample(&j.Plan.Steps[i], j.Ref(i)); s != nil {
			s.Expired++
			return
		}
	}
}

// minPermanentStreak is the number of failures in a row from which permanent errors count against a
// worker. They blame the input, and workers that take turns can get all the bad ones for a while.
const minPermanentStreak = 30

// MeterWorkerFailure notes the failure of the attempt under lease l, which s.Failures already
// counts.
func (t *Tx) MeterWorkerFailure(j *job.Job, s *dispatch.Session, l *dispatch.Lease, permanent bool) {
	m := meterOf(&j.Plan.Steps[l.Ref.Step], l.Ref)
	i := slices.IndexFunc(s.Failures, func(f dispatch.Failures) bool { return f.Kind == l.Kind })
	if m == nil || i < 0 || !t.Env.Meters.Counts(t.Index) {
		return
	}
	if !permanent || s.Failures[i].Count >= minPermanentStreak {
		t.Env.Meters.AddToStreak(m, s.ID, l.Kind, s.Failures[i].FirstMS, nodestats.Span{StartMS: l.GrantedMS, EndMS: t.Now})
	}
}

// MeterReading is the result of kernel.Machine.TakeReading.
type MeterReading struct {
	Index   uint64              // of the last entry that the samples include
	Samples []*nodestats.Sample // since the previous reading, oldest first
	Jobs    []*nodestats.Sample // likewise, from MeterJobEnd
	// Queues has the waiting tasks of each queue that has any, under a Route without a task.
	Queues map[nodestats.Route]int64
	// Routes has the change in waiting tasks since the machine was opened, for each route where it
	// is not zero. The state counts only by queue, so the initial numbers must come from
	// kernel.Machine.BacklogView.
	Routes  map[nodestats.Route]int64
	Workers []VersionedWorker
	Errors  map[nodestats.ErrorGroup]int64 // when each first occurred since the previous reading
	Lost    []nodestats.LostWorker         // since the previous reading, oldest first
}

// VersionedWorker is a live session that has declared a version.
type VersionedWorker struct {
	Session            uint64
	Namespace, Version string
	WallMS             int64
	Queues, Tasks      []string
}

// A release does not count as an attempt, so a task that workers always release is granted again
// forever. Each node records such tasks for `fanfold doctor`. These records are not replicated.

const (
	// RepeatedReleases is the number of consecutive releases at which a task is recorded.
	RepeatedReleases = 10
	maxReleasedJobs  = 5
)

// ReleasedTask is a task whose latest RepeatedReleases attempts were all released.
type ReleasedTask struct {
	Job  record.JobID
	Step string
	AtMS int64 // wall time of the latest release, unix ms
}

// releaseLog holds the latest ReleasedTasks. It is safe for concurrent use.
type releaseLog struct {
	mu    sync.Mutex
	tasks []ReleasedTask // one for each job, oldest first
}

// Note records a task, and replaces any earlier record for its job. Only the latest maxReleasedJobs
// records are kept.
func (r *releaseLog) Note(task ReleasedTask) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tasks = slices.DeleteFunc(r.tasks, func(one ReleasedTask) bool { return one.Job == task.Job })
	r.tasks = append(r.tasks[max(0, len(r.tasks)+1-maxReleasedJobs):], task)
}

// List returns the recorded tasks, oldest first.
func (r *releaseLog) List() []ReleasedTask {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.tasks)
}
