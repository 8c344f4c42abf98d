package schedules

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A successful job is kept for a day, so the jobs of a nightly schedule cannot tell how its last ten
// runs ended. And skipped runs can push all others out of the recent ones. So a schedule keeps the
// results of its latest runs itself.

const (
	maxResults = 10
	// maxReplacements limits the forks of forks that are followed.
	maxReplacements = 20
)

// result is how the job of a run ended, the last time that it did.
type result struct {
	job        record.JobID
	state      record.JobState
	tickMS     int64 // wall time
	createdMS  int64 // elapsed time
	durationMS int64
	replaced   bool // set when the job is deleted, if a fork had replaced it
}

func (r result) encode(e *record.Encoder) {
	e.Raw(r.job[:])
	e.Byte(byte(r.state))
	e.Int(r.tickMS)
	e.Int(r.createdMS - r.tickMS)
	e.Int(r.durationMS)
	e.Bool(r.replaced)
}

func decodeResult(d *record.Decoder) (r result) {
	copy(r.job[:], d.Raw(len(r.job)))
	r.state = record.JobState(d.Byte())
	r.tickMS = d.Int()
	r.createdMS = r.tickMS + d.Int()
	r.durationMS = d.Int()
	r.replaced = d.Bool()
	return r
}

// recordResult is called when a job has ended.
func recordResult(t *txn.Tx, j *job.Job) {
	id := j.Opts.GetScheduleId()
	if len(id) != len(ScheduleID{}) || j.Derived() || !t.Since(meta.VersionRunResults) {
		return
	}
	a := loadProgress(t, ScheduleID(id))
	if a == nil {
		return
	}
	ended := result{
		job: j.ID, state: j.State, tickMS: j.Opts.GetTickMs(),
		createdMS: j.CreatedMS, durationMS: j.FinishedMS - j.CreatedMS,
	}
	a.results = slices.DeleteFunc(a.results, func(r result) bool { return r.job == j.ID })
	a.results = slices.Insert(a.results, 0, ended)
	slices.SortStableFunc(a.results, func(x, y result) int { return cmp.Compare(y.tickMS, x.tickMS) })
	a.results = a.results[:min(len(a.results), maxResults)]
	a.dirty = true
}

// JobPurged keeps a run that a fork has replaced from counting as failed again once its job is gone.
func JobPurged(t *txn.Tx, j *job.Job) {
	id := j.Opts.GetScheduleId()
	if len(id) != len(ScheduleID{}) || len(j.Opts.GetReplacedBy()) == 0 || !t.Since(meta.VersionRunResults) {
		return
	}
	a := loadProgress(t, ScheduleID(id))
	if a == nil {
		return
	}
	if i := slices.IndexFunc(a.results, func(r result) bool { return r.job == j.ID }); i >= 0 {
		a.results[i].replaced = true
		a.dirty = true
	}
}

// Run is the job of a scheduled run.
type Run struct {
	Job                   record.JobID
	State                 record.JobState // 0 if it is unknown
	TickMS                int64
	CreatedMS, FinishedMS int64
	Deleted               bool         // the job is no longer stored
	Error                 *fsmpb.Error // in FAILURE, unless Deleted
	// ReplacedBy is the latest fork that has replaced the job, or zero. The state, the times and the
	// error are then those of that fork.
	ReplacedBy record.JobID
}

// ScheduledRun returns the job of one of a schedule's runs.
func (v View) ScheduledRun(s *ScheduleView, id record.JobID) (r Run, err error) {
	defer record.Catch(&err)
	return v.run(s, id), nil
}

// run prefers the job to its result, because the job may have been retried or replaced since.
func (v View) run(s *ScheduleView, id record.JobID) Run {
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return v.deletedRun(s, id)
	}
	j := job.DecodeJob(id, b)
	r := Run{Job: id, TickMS: j.Opts.GetTickMs()}
	for range maxReplacements {
		fork, replaced := record.JobIDOf(j.Opts.GetReplacedBy())
		if !replaced {
			break
		}
		r.ReplacedBy = fork
		if b = v.Disk.Get(record.KeyJob(fork)); b == nil {
			return r // its state is unknown, but jobs that succeeded are the first to be deleted
		}
		j = job.DecodeJob(fork, b)
	}
	r.State = j.State
	r.CreatedMS = v.State.Shown(j.CreatedMS)
	r.FinishedMS = v.State.Shown(j.FinishedMS)
	if j.State == record.JobFailure {
		r.Error = v.Disk.LastError(j.FailedAt, record.PrefixEnd(record.KeyAttempts(j.FailedAt)))
	}
	return r
}

func (v View) deletedRun(s *ScheduleView, id record.JobID) Run {
	i := slices.IndexFunc(s.results, func(r result) bool { return r.job == id })
	if i < 0 || s.results[i].replaced {
		return Run{Job: id, Deleted: true}
	}
	r := s.results[i]
	createdMS := v.State.Shown(r.createdMS)
	return Run{
		Job: id, State: r.state, TickMS: r.tickMS, CreatedMS: createdMS, FinishedMS: createdMS + r.durationMS,
		Deleted: true,
	}
}

// FailedRuns returns a schedule's latest runs that have failed in a row, newest first. It passes over
// runs that are unfinished, were canceled or created no job. nextMS is the scheduled time of the run
// after the newest failure, which may be in progress, or 0 if there is none.
func (v View) FailedRuns(s *ScheduleView) (failed []Run, nextMS int64, err error) {
	defer record.Catch(&err)
	nextMS = s.NextTickMS
	for _, id := range s.jobsByScheduledTime() {
		switch r := v.run(s, id); {
		case r.State == 0, r.State == record.JobSuccess:
			return failed, nextMS, nil
		case r.State == record.JobFailure, r.State == record.JobCanceled && !r.ReplacedBy.IsZero():
			failed = append(failed, r)
		case len(failed) == 0 && !r.State.Ended():
			nextMS = r.TickMS
		}
	}
	return failed, nextMS, nil
}

// jobsByScheduledTime returns the known jobs of a schedule, the latest first. In the order of Recent,
// a backfill of last month would hide last night.
func (s *ScheduleView) jobsByScheduledTime() (ids []record.JobID) {
	runs := slices.Clone(s.Recent)
	for _, r := range s.results {
		runs = append(runs, TickView{TickMS: r.tickMS, Job: r.job})
	}
	slices.SortStableFunc(runs, func(a, b TickView) int { return cmp.Compare(b.TickMS, a.TickMS) })
	for _, r := range runs {
		if !r.Job.IsZero() && r.Outcome != TickRefused && !slices.Contains(ids, r.Job) {
			ids = append(ids, r.Job)
		}
	}
	return ids
}
