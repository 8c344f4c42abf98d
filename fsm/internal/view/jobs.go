package view

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/signals"
)

// JobView is a job as users see it.
type JobView struct {
	ID           record.JobID
	Namespace    string
	Workflow     string
	State        record.JobState
	Key          string
	CreatedMS    int64
	FinishedMS   int64 // 0 until the job has ended
	StartsMS     int64 // its start time while that is in the future; otherwise 0
	CancelReason string
	Error        *TaskError // in FAILURE: the error that ended it
	Schedule     string     // the schedule that created it, if any
	TickMS       int64      // the time of that scheduled run, in Unix ms
	TickZone     string     // see fsmpb.JobOptions
	Steps        []StepView
	Unique       *batches.UniqueView // its unique key; nil if none
	Batch        record.BatchID      // zero if none
	Headers      map[string]string
	Undo         *job.Compensation // its compensation; nil if none
	UndoScope    UndoScope         // what that compensation leaves out
	UndoOf       record.JobID      // the job that this one compensates; zero if none
	Run          uint64            // how often it has continued as new
	RunSinceMS   int64             // when it last did; 0 if never
	Signals      uint64            // buffered signals that no step has received
	SignalNames  []string          // the names of the first of those
	Next         record.JobID      // the job that inherited its unconsumed signals; zero if none
	Halt         *HaltView         // nil unless it is paused or will pause before a step
	Version      string            // the worker version that it is pinned to; "" if none
	Attributes   map[string]string // search attributes
	ForkOf       record.JobID      // the job that it was forked from; zero if none
	ForkStep     string            // the step at which it was forked; "" for the beginning
	InputWrapped bool              // a fork whose stored input also has the results that it reuses
	Forks        []record.JobID    // its latest forks, oldest first
	ReplacedBy   record.JobID      // the fork that has replaced it; zero if none
	PartOf       record.JobID      // its parent job; zero if none
	PartStep     string            // the parent's step; "" if the parent was purged
	PartItem     uint64            // the item of that step, from 1; 0 if the step has one child
	Retried      bool              // it was retried after it had ended, in this run or an earlier one
}

// HaltView describes a job's current pause, and the steps before which it will pause.
type HaltView struct {
	SinceMS int64 // 0 if it is not paused
	Reason  string
	At      string   // the step before which it has paused, if any
	Before  []string // the steps before which it will pause
}

// StepView is a step of a job as users see it. The counters count tasks, of which a plain step has
// one.
type StepView struct {
	Name, Kind, Task string
	State            record.TaskState
	Attempts         uint32 // failed or finished attempts
	Crashes          uint32
	Total            uint64
	Succeeded        uint64
	Dead             uint64
	Discarded        uint64 // items whose handler discarded them
	Started          uint64
	Retrying         uint64
	Pending          uint64
	Worker           string       // plain step, STARTED
	Session          uint64       // plain step, STARTED
	Fence            record.Fence // plain step: fencing token of the last attempt
	DueMS            int64        // plain step: end of its backoff or delay, or its queue timeout
	Error            *TaskError
	After            []string
	MaxParallel      uint32 // a map that has started: how many items may run at once
	Tolerate         uint64 // a map that has started: how many items may fail
	Wait             uint64 // a signal step or a function that waits: identifies the wait
	Function         bool   // the task is a durable function
}

// JobFilter selects jobs. An empty field matches all.
type JobFilter struct {
	Namespace string
	Workflow  string
	State     record.JobState
	Scheduled bool    // only jobs whose start time has not come
	Where     *Having // a pointer, so that JobFilter stays comparable
	PartOf    record.JobID
}

// Having lists the attribute values that a job must have.
type Having map[string]string

// Job returns a job, or ErrNotFound.
func (v View) Job(id record.JobID) (view *JobView, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, job.ErrNotFound
	}
	return v.job(j), nil
}

// Fits reports whether a job's attributes match f.Where.
func (f *JobFilter) Fits(attributes map[string]string) bool {
	if f.Where == nil {
		return true
	}
	for name, value := range *f.Where { // Order-independent: all must match.
		if attributes[name] != value {
			return false
		}
	}
	return true
}

// JobHead returns a job's namespace and state, or ErrNotFound. It is cheaper than Job.
func (v View) JobHead(id record.JobID) (namespace string, s record.JobState, err error) {
	defer record.Catch(&err)
	return v.Disk.JobHead(id)
}

// Jobs returns up to limit jobs that match f, newest ID first, starting after the given ID (zero
// for the first page). Pass the returned ID to get the following page; it is zero on the
// last one.
func (v View) Jobs(f JobFilter, after record.JobID, limit int) (jobs []*JobView, next record.JobID, err error) {
	return v.JobsThat(f, func(record.JobID) (bool, error) { return true, nil }, after, limit)
}

// JobsThat is like Jobs, but returns only the jobs for which keep also reports true.
func (v View) JobsThat(
	f JobFilter, keep func(record.JobID) (bool, error), after record.JobID, limit int,
) (jobs []*JobView, next record.JobID, err error) {
	defer record.Catch(&err)
	v.eachJob(JobScan{After: after, Filter: f}, func(j *job.Job) bool {
		kept, err := keep(j.ID)
		record.Must(err)
		switch {
		case !kept:
		case len(jobs) == limit:
			next = jobs[limit-1].ID
		default:
			jobs = append(jobs, v.job(job.ReadJob(v.Disk, j.ID)))
		}
		return next.IsZero()
	})
	return jobs, next, nil
}

func (v View) selects(f *JobFilter, j *job.Job) bool {
	switch {
	case f.Namespace != "" && f.Namespace != j.Namespace, f.State != 0 && f.State != j.State:
		return false
	case f.Scheduled && !j.Waits(&v.State), !f.Fits(j.Opts.GetAttributes()):
		return false
	case !f.PartOf.IsZero() && !bytes.Equal(f.PartOf[:], j.Opts.GetParent()):
		return false
	}
	return f.Workflow == "" || f.Workflow == v.StoredGraph(j.Graph).Name
}

func (v View) job(j *job.Job) *JobView {
	g := v.StoredGraph(j.Graph)
	view := &JobView{
		ID: j.ID, Namespace: j.Namespace, Workflow: g.Name, State: j.State, Key: j.Key,
		CreatedMS: v.State.Shown(j.CreatedMS), FinishedMS: v.State.Shown(j.FinishedMS), CancelReason: j.CancelReason(),
		Steps: make([]StepView, len(j.Steps)), Headers: j.Opts.GetHeaders(), StartsMS: j.StartsMS(&v.State),
	}
	if len(j.Opts.ScheduleId) > 0 { // derived jobs carry the name and the time only for their tasks
		view.Schedule, view.TickMS = j.Opts.Schedule, j.Opts.TickMs
		view.TickZone = j.Opts.TickZone
	}
	view.Unique = batches.Of(v.View).Unique(j, g.Name)
	copy(view.Batch[:], j.Opts.Batch)
	copy(view.UndoOf[:], j.Opts.UndoOf)
	copy(view.ForkOf[:], j.Opts.ForkOf)
	view.ForkStep = j.Opts.GetForkStep()
	view.InputWrapped = j.Opts.GetForkTakes()
	copy(view.ReplacedBy[:], j.Opts.ReplacedBy)
	for _, fork := range j.Opts.Forks {
		id, _ := record.JobIDOf(fork)
		view.Forks = append(view.Forks, id)
	}
	v.setParent(view, j.Opts)
	if g.Compensable() {
		if u := job.ReadCompensation(v.Disk, j.ID); u != nil && u.State != 0 && !v.ranOnlyFinally(j, u) {
			view.Undo, view.UndoScope = u, v.undoScope(j, g, u)
		}
	}
	view.Halt = v.pauseState(j, g)
	view.Version = j.Opts.GetVersion()
	view.Attributes = j.Opts.GetAttributes()
	if j.Failed {
		view.Error = v.taskError(g, j.FailedAt)
	}
	if g.Listens() {
		view.Signals, view.Next = signals.Of(v.View).Buffered(j.ID)
		view.SignalNames = signals.Of(v.View).BufferedNames(j.ID)
	}
	if g.Again != nil {
		run := job.ReadRunInfo(v.Disk, j.ID)
		view.Run, view.RunSinceMS = run.Number, v.State.Shown(run.SinceMS)
	}
	view.Retried = uint64(j.Round) > view.Run
	for i := range j.Steps {
		view.Steps[i] = v.step(j, g, uint32(i))
	}
	return view
}

// setParent fills in the parent job, step and item of a child job.
func (v View) setParent(view *JobView, o *fsmpb.JobOptions) {
	if len(o.GetParent()) == 0 {
		return
	}
	view.PartOf, view.PartItem = record.JobID(o.GetParent()), o.GetParentItem()
	if b := v.Disk.Get(record.KeyJob(view.PartOf)); b != nil {
		if g := v.StoredGraph(job.GraphOf(b)); int(o.GetParentStep()) < g.Len() {
			view.PartStep = g.Step(dag.StepID(o.GetParentStep())).Name
		}
	}
}

// due returns a task's due time as wall time. A start time that follows the wall clock is stored
// that way already; any other is converted.
func (v View) due(j *job.Job, s *dag.Step, tk *job.Task) int64 {
	if j.ByWall || (s.Until != nil && tk.State == record.TaskScheduled && !j.Waits(&v.State)) {
		return tk.Due
	}
	return v.State.Shown(tk.Due)
}

func (v View) step(j *job.Job, g *dag.Graph, i uint32) StepView {
	s, gs := &j.Steps[i], g.Step(dag.StepID(i))
	view := StepView{
		Name: gs.Name, Kind: string(gs.Kind), Task: gs.What(), Function: gs.Function(), State: s.State,
		Attempts: s.Attempts, Crashes: s.Crashes, DueMS: v.due(j, gs, &s.Task), Total: 1,
	}
	if s.State == record.TaskWaiting && (gs.Kind == dag.StepSignal || gs.Function()) {
		view.Wait = s.Seq
	}
	if m := v.childProgress(j, gs, i); m != nil {
		done := m.Next - m.Live
		view.Total = m.Total
		view.Succeeded = done - min(done, m.Dead)
		view.Started = m.Live
		view.Dead = m.Dead
	}
	for _, d := range g.Dependencies(dag.StepID(i)) {
		view.After = append(view.After, g.Step(d).Name)
	}
	if gs.Single() {
		v.plainStep(&view, g, j.Ref(i), s)
		return view
	}
	b := v.Disk.Get(record.KeyGroup(j.ID, i))
	if b == nil {
		view.Total = 0
		return view
	}
	gr := job.DecodeGroup(b)
	view.Total = gr.Total
	if gs.Kind == dag.StepFold {
		view.Total = nodeCount(gr.Tree(&gs.Options))
	}
	view.Succeeded = gr.Ok
	view.Dead = gr.Dead - gr.Discarded
	view.Crashes = gr.Crash
	view.Discarded = gr.Discarded
	view.Started, view.Retrying = uint64(gr.Held), uint64(gr.Retry)
	if v.failedByItem(j, i, gs) {
		view.Dead++
	}
	view.Pending = view.Total - min(view.Total, gr.Ok+view.Dead+view.Discarded+view.Started+view.Retrying)
	if gs.Kind == dag.StepMap {
		sp := job.StepPlan{Step: gs, Opts: gs.Options.WithDefaults()}
		view.MaxParallel, view.Tolerate = gr.MaxParallel(&sp), gr.Tolerate(&sp)
	}
	if s.State == record.TaskSuccess {
		view.Pending = 0 // a map can succeed before all of its items have run
	}
	if j.Failed && j.FailedAt.Step == i {
		view.Error = v.taskError(g, j.FailedAt)
	}
	return view
}

func (v View) plainStep(view *StepView, g *dag.Graph, ref record.TaskRef, s *job.Step) {
	switch s.State {
	case record.TaskSuccess:
		view.Succeeded = 1
	case record.TaskDead:
		view.Dead = 1
	case record.TaskStarted:
		view.Started = 1
		view.Worker = v.worker(s.Session)
		view.Session = s.Session
		view.Fence = s.Fence
	case record.TaskRetry:
		view.Retrying = 1
	case record.TaskPending:
		view.Pending = 1
	}
	if (s.Attempts > 0 && s.State != record.TaskSuccess) || s.State == record.TaskDead {
		view.Error = v.taskError(g, ref)
	}
}

// nodeCount returns the number of nodes in a fold's tree.
func nodeCount(t dag.Tree) (n uint64) {
	for l := 1; l <= t.Levels(); l++ {
		n += max(1, t.Width(l))
	}
	return n
}

// childProgress returns the progress of a running step that has a child job for each item, and nil
// for any other step.
func (v View) childProgress(j *job.Job, s *dag.Step, i uint32) *children.Many {
	if s.Kind != dag.StepJobs || j.Steps[i].State != record.TaskWaiting {
		return nil
	}
	return children.ManyOf(v.Disk, j.Ref(i))
}

// pauseState returns a job's current pause and the steps before which it will pause, or nil if
// there are neither.
func (v View) pauseState(j *job.Job, g *dag.Graph) *HaltView {
	h := j.HaltOf(v.Disk)
	if h == nil {
		return nil
	}
	view := &HaltView{Reason: h.Reason, At: h.At}
	if h.SinceMS > 0 {
		view.SinceMS = v.State.Shown(h.SinceMS)
	}
	for _, i := range h.Before {
		view.Before = append(view.Before, g.Step(dag.StepID(i)).Name)
	}
	return view
}

// Step returns the index of the named step of a job. The name may be "" if the job has only one
// step. Step returns ErrNotFound for an unknown job or step.
func (v View) Step(id record.JobID, name string) (step uint32, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return 0, job.ErrNotFound
	}
	g := v.StoredGraph(job.GraphOf(b))
	if name == "" && g.Len() == 1 {
		return 0, nil
	}
	i, ok := g.Lookup(name)
	if !ok {
		return 0, job.ErrNotFound
	}
	return uint32(i), nil
}

// endReason returns why a job was canceled or failed, or "" if the job has been purged.
func (v View) endReason(id record.JobID) string {
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return ""
	}
	j := job.DecodeJob(id, bytes.Clone(b))
	return j.EndReason(v.StoredGraph(j.Graph))
}
