package view

import (
	"bytes"
	"io"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/children"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/signals"
)

// Job returns a job, or ErrNotFound.
func (v View) Job(id record.JobID) (view *JobView, err error) {
	defer record.Catch(&err)
	j := kernel.ReadJob(v.Disk, id)
	if j == nil {
		return nil, kernel.ErrNotFound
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
// for the first page). The ID next starts the following page, and is zero on the last one.
func (v View) Jobs(f JobFilter, after record.JobID, limit int) (jobs []*JobView, next record.JobID, err error) {
	return v.JobsThat(f, func(record.JobID) (bool, error) { return true, nil }, after, limit)
}

// JobsThat is like Jobs, but returns only the jobs for which keep also reports true.
func (v View) JobsThat(f JobFilter, keep func(record.JobID) (bool, error), after record.JobID, limit int) (jobs []*JobView, next record.JobID, err error) {
	defer record.Catch(&err)
	it := v.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	ok := it.Last()
	if !after.IsZero() {
		ok = it.SeekLT(record.KeyJob(after))
	}
	for ; ok; ok = it.Prev() {
		j := kernel.DecodeJob(record.ParseJobKey(it.Key()), bytes.Clone(it.Value()))
		if f.Namespace != "" && f.Namespace != j.Namespace || f.State != 0 && f.State != j.State || f.Scheduled && !j.Waits(&v.State) || !f.Fits(j.Opts.GetAttributes()) || !f.PartOf.IsZero() && !bytes.Equal(f.PartOf[:], j.Opts.GetParent()) {
			continue
		}
		if g := v.StoredGraph(j.Graph); f.Workflow != "" && f.Workflow != g.Name {
			continue
		}
		if kept, err := keep(j.ID); err != nil {
			return nil, record.JobID{}, err
		} else if !kept {
			continue
		}
		if len(jobs) == limit {
			return jobs, jobs[limit-1].ID, nil
		}
		jobs = append(jobs, v.job(kernel.ReadJob(v.Disk, j.ID)))
	}
	return jobs, record.JobID{}, nil
}

func (v View) job(j *kernel.Job) *JobView {
	g := v.StoredGraph(j.Graph)
	view := &JobView{
		ID: j.ID, Namespace: j.Namespace, Workflow: g.Name, State: j.State, Key: j.Key,
		CreatedMS: v.State.Shown(j.CreatedMS), FinishedMS: v.State.Shown(j.FinishedMS), CancelReason: j.CancelReason(),
		Schedule: j.Opts.GetSchedule(), TickMS: j.Opts.GetTickMs(),
		Steps: make([]StepView, len(j.Steps)), Headers: j.Opts.GetHeaders(), StartsMS: j.StartsMS(&v.State),
	}
	view.Unique = batches.Of(v.View).Unique(j, g.Name)
	copy(view.Batch[:], j.Opts.Batch)
	copy(view.UndoOf[:], j.Opts.UndoOf)
	copy(view.ForkOf[:], j.Opts.ForkOf)
	view.ForkStep = j.Opts.GetForkStep()
	v.setParent(view, j.Opts)
	if g.Compensable() {
		if u := kernel.UndoingOf(v.Disk, j.ID); u != nil && u.State != 0 {
			view.Undo = u
		}
	}
	view.Halt, view.Version, view.Attributes = v.pauseState(j, g), j.Opts.GetVersion(), j.Opts.GetAttributes()
	if j.Failed {
		view.Error = v.taskError(g, j.FailedAt)
	}
	if g.Listens() {
		view.Signals, view.Next = signals.Of(v.View).Buffered(j.ID)
	}
	if g.Again != nil {
		run := kernel.TurnOf(v.Disk, j.ID)
		view.Run, view.RunSinceMS = run.Number, v.State.Shown(run.SinceMS)
	}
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
		if g := v.StoredGraph(kernel.GraphOf(b)); int(o.GetParentStep()) < g.Len() {
			view.PartStep = g.Step(dag.StepID(o.GetParentStep())).Name
		}
	}
}

// due returns a task's due time as wall time. A start time that follows the wall clock is stored
// that way already; any other is converted.
func (v View) due(j *kernel.Job, s *dag.Step, tk *kernel.Task) int64 {
	if j.ByWall || s.Until != nil && tk.State == record.TaskScheduled && !j.Waits(&v.State) {
		return tk.Due
	}
	return v.State.Shown(tk.Due)
}

func (v View) step(j *kernel.Job, g *dag.Graph, i uint32) StepView {
	s, gs := &j.Steps[i], g.Step(dag.StepID(i))
	view := StepView{
		Name: gs.Name, Kind: string(gs.Kind), Task: gs.What(), State: s.State,
		Attempts: s.Attempts, Crashes: s.Crashes, DueMS: v.due(j, gs, &s.Task), Total: 1,
	}
	if m := v.childProgress(j, gs, i); m != nil {
		done := m.Next - m.Live
		view.Total, view.Succeeded, view.Started, view.Dead = m.Total, done-min(done, m.Dead), m.Live, m.Dead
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
	gr := kernel.DecodeGroup(b)
	view.Total = gr.Total
	if gs.Kind == dag.StepFold {
		view.Total = nodeCount(gr.Tree(&gs.Options))
	}
	view.Succeeded, view.Dead, view.Crashes = gr.Ok, gr.Dead-gr.Discarded, gr.Crash
	view.Discarded = gr.Discarded
	view.Started, view.Retrying = uint64(gr.Held), uint64(gr.Retry)
	if v.failedByItem(j, i, gs) {
		view.Dead++
	}
	view.Pending = view.Total - min(view.Total, gr.Ok+view.Dead+view.Discarded+view.Started+view.Retrying)
	if gs.Kind == dag.StepMap {
		sp := kernel.StepPlan{Step: gs, Opts: gs.Options.WithDefaults()}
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

func (v View) plainStep(view *StepView, g *dag.Graph, ref record.TaskRef, s *kernel.Step) {
	switch s.State {
	case record.TaskSuccess:
		view.Succeeded = 1
	case record.TaskDead:
		view.Dead = 1
	case record.TaskStarted:
		view.Started = 1
		view.Worker, view.Session, view.Fence = v.worker(s.Session), s.Session, s.Fence
	case record.TaskRetry:
		view.Retrying = 1
	case record.TaskPending:
		view.Pending = 1
	}
	if s.Attempts > 0 && s.State != record.TaskSuccess || s.State == record.TaskDead {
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

func (v View) worker(session uint64) string {
	if b := v.Disk.Get(record.KeySession(session)); b != nil {
		return kernel.DecodeSession(session, b).Worker
	}
	return ""
}

// taskError returns the error of a step if it has one, and otherwise the last error of task ref.
func (v View) taskError(g *dag.Graph, ref record.TaskRef) *TaskError {
	return v.errorBefore(g, ref, record.PrefixEnd(record.KeyAttempts(ref)))
}

// itemError returns the last error of an item's own attempts. Unlike taskError, it ignores the
// step's error, which is stored under the first item.
func (v View) itemError(g *dag.Graph, ref record.TaskRef) *TaskError {
	if g.Step(dag.StepID(ref.Step)).Single() {
		return v.taskError(g, ref)
	}
	return v.errorBefore(g, ref, record.KeyAttempt(ref, kernel.StepErrorNumber))
}

// errorScanner finds the last errors of tasks that are visited in ascending order. It remembers the
// next task that has attempt records, so the tasks before that one need no read.
type errorScanner struct {
	v    View
	g    *dag.Graph
	next record.TaskRef
	more bool // next is valid
	seen bool // next and more have been computed for step at
	at   uint32
}

func (e *errorScanner) last(ref record.TaskRef) *TaskError {
	if e.g.Step(dag.StepID(ref.Step)).Single() {
		return e.v.itemError(e.g, ref)
	}
	if !e.seen || e.at != ref.Step || e.more && e.next.Compare(ref) < 0 {
		e.seen, e.at, e.more = true, ref.Step, false
		end := record.PrefixEnd(record.BigEndian.AppendUint32(record.KeyData(ref.Job, record.PartAttempt), ref.Step))
		e.v.Disk.Scan(record.KeyAttempts(ref), end, func(k, _ []byte) bool {
			e.next, _ = record.ParseAttempt(k)
			e.more = true
			return false
		})
	}
	if !e.more || e.next != ref {
		return nil
	}
	return e.v.itemError(e.g, ref)
}

func (v View) errorBefore(g *dag.Graph, ref record.TaskRef, end []byte) *TaskError {
	last := v.Disk.LastError(ref, end)
	if last == nil {
		return nil
	}
	return &TaskError{Step: g.Step(dag.StepID(ref.Step)).Name, Shard: ref.Shard, Err: last}
}

// Tasks returns up to limit tasks of a job: those of plain steps, and the live, dead or canceled
// tasks of maps and folds. It filters by step and state ("" and 0 for any). The page starts after
// the given task (zero for the first page), and next is zero on the last page.
func (v View) Tasks(id record.JobID, step string, state record.TaskState, after record.TaskRef, limit int) (tasks []TaskView, next record.TaskRef, err error) {
	defer record.Catch(&err)
	j := kernel.ReadJob(v.Disk, id)
	if j == nil {
		return nil, record.TaskRef{}, kernel.ErrNotFound
	}
	g := v.StoredGraph(j.Graph)
	if _, ok := g.Lookup(step); step != "" && !ok {
		return nil, record.TaskRef{}, kernel.ErrNotFound
	}
	var last record.TaskRef
	failures := errorScanner{v: v, g: g}
	full := false
	add := func(ref record.TaskRef, tk *kernel.Task) bool {
		name := g.Step(dag.StepID(ref.Step)).Name
		if step != "" && step != name || state != 0 && state != tk.State || !after.Job.IsZero() && ref.Compare(after) <= 0 {
			return true
		}
		if len(tasks) == limit {
			full = true
			return false
		}
		last = ref
		tasks = append(tasks, TaskView{
			Step: name, Shard: ref.Shard, Fence: tk.Fence, Saved: tk.SavedBytes, State: tk.State, Attempts: tk.Attempts, Crashes: tk.Crashes,
			Session: tk.Session, Worker: v.worker(tk.Session), DueMS: v.due(j, g.Step(dag.StepID(ref.Step)), tk), Error: failures.last(ref),
		})
		return true
	}
	for i := range j.Steps {
		if full {
			break
		}
		if uint32(i) < after.Step || step != "" && step != g.Step(dag.StepID(i)).Name {
			continue
		}
		if g.Step(dag.StepID(i)).Single() {
			add(j.Ref(uint32(i)), &j.Steps[i].Task)
			continue
		}
		var lost []failedItem // these have no task records, and are merged into the list in order
		if settled := g.Step(dag.StepID(i)).Options.Settled; settled && after.Step <= uint32(i) {
			lost = v.failedItems(j, uint32(i), after, limit+1)
		}
		before := func(ref record.TaskRef) bool {
			for len(lost) > 0 && !full && lost[0].ref.Compare(ref) < 0 {
				add(lost[0].ref, lost[0].task)
				lost = lost[1:]
			}
			return !full
		}
		prefix := record.BigEndian.AppendUint32(record.KeyData(id, record.PartTask), uint32(i))
		from := prefix
		if after.Step == uint32(i) { // seek past the tombstones that a running map leaves behind
			from = record.KeyTaskPart(record.PartTask, record.TaskRef{Job: id, Step: after.Step, Shard: after.Shard})
		}
		v.Disk.Scan(from, record.PrefixEnd(prefix), func(k, b []byte) bool {
			ref, tk := record.ParseTaskPart(k), kernel.DecodeTask(bytes.Clone(b))
			v.showRequeued(j, ref, tk)
			return before(ref) && add(ref, tk)
		})
		before(j.Ref(uint32(i) + 1))
	}
	if full {
		return tasks, last, nil
	}
	return tasks, record.TaskRef{}, nil
}

// JobInput streams a job's input.
func (v View) JobInput(w io.Writer, id record.JobID) error {
	return v.M.Render(w, v.Disk, id, func(*dag.Graph) (*dag.Expr, error) { e := dag.Input(); return &e, nil })
}

// JobGraph writes a job's graph in the encoding of a submission.
func (v View) JobGraph(w io.Writer, id record.JobID) (err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return kernel.ErrNotFound
	}
	_, err = w.Write(dag.Encode(v.StoredGraph(kernel.GraphOf(b))))
	return err
}

// JobResult streams the result of a job in SUCCESS.
func (v View) JobResult(w io.Writer, id record.JobID) error {
	return v.M.Render(w, v.Disk, id, func(g *dag.Graph) (*dag.Expr, error) { return &g.Output, nil })
}

// StepResult streams the result of a step that has succeeded. For a map, that is the list of its
// items' results.
func (v View) StepResult(w io.Writer, id record.JobID, step string) error {
	return v.M.Render(w, v.Disk, id, func(g *dag.Graph) (*dag.Expr, error) {
		i, ok := g.Lookup(step)
		if !ok {
			return nil, kernel.ErrNotFound
		}
		return g.ResultOf(i), nil
	})
}

// TaskInput streams the input of a task that has a record.
func (v View) TaskInput(w io.Writer, ref record.TaskRef) (err error) {
	defer record.Catch(&err)
	return v.M.TaskInput(w, v.Disk, ref)
}

// Sessions lists the live sessions, sorted by ID.
func (v View) Sessions() (all []SessionView, err error) {
	defer record.Catch(&err)
	queues := v.QueuesByID()
	v.Disk.Scan([]byte{record.TagSession}, []byte{record.TagSession + 1}, func(k, b []byte) bool {
		all = append(all, v.session(kernel.DecodeSession(record.BigEndian.Uint64(k[1:]), bytes.Clone(b)), queues))
		return true
	})
	return all, nil
}

// Session returns a live session, or ErrNotFound.
func (v View) Session(id uint64) (s SessionView, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeySession(id))
	if b == nil {
		return s, kernel.ErrNotFound
	}
	return v.session(kernel.DecodeSession(id, b), v.QueuesByID()), nil
}

func (v View) session(s *kernel.Session, queues map[uint32]*kernel.Queue) SessionView {
	view := SessionView{
		ID: s.ID, Namespace: s.Namespace, Worker: s.Worker, Kinds: s.Kinds, Labels: s.Labels,
		OpenedMS: v.State.Shown(s.OpenedMS), TTLMS: s.TtlMS, Draining: s.Draining, Away: s.Away, Shared: s.Shared, Strict: s.Strict, Version: s.Version,
	}
	used := make(map[uint32]uint32)
	v.EachLease(s.ID, func(_ record.Fence, l *kernel.Lease) {
		if used[l.Queue]++; l.Revoked && l.Cause == kernel.CauseTimeout {
			view.Stuck++
		}
	})
	view.Hosting = s.Hosting()
	for _, g := range s.Slots {
		view.Queues = append(view.Queues, QueueSlots{Queue: queues[g.Queue].Name, Slots: g.Slots, Prefetch: g.Prefetch, Used: used[g.Queue]})
	}
	return view
}

// QueuesByID reads all queue records.
func (v View) QueuesByID() map[uint32]*kernel.Queue {
	all := make(map[uint32]*kernel.Queue)
	v.Disk.Scan([]byte{record.TagQueue}, []byte{record.TagQueue + 1}, func(k, b []byte) bool {
		q := kernel.DecodeQueue(record.BigEndian.Uint32(k[1:]), b)
		all[q.ID] = q
		return true
	})
	return all
}

// EachLease calls f for each lease of a session, oldest first.
func (v View) EachLease(session uint64, f func(record.Fence, *kernel.Lease)) {
	low := record.KeySession(session)
	low[0] = record.TagLease
	v.Disk.Scan(low, record.PrefixEnd(low), func(k, b []byte) bool {
		_, fence := record.ParseLease(k)
		f(fence, kernel.DecodeLease(b))
		return true
	})
}

// Leases lists what a session holds: the attempts that it should run, and the revoked attempts that
// still occupy a slot.
func (v View) Leases(session uint64) (grants []kernel.Grant, revokes []kernel.Revoke, err error) {
	defer record.Catch(&err)
	queues := v.QueuesByID()
	v.EachLease(session, func(f record.Fence, l *kernel.Lease) {
		if l.Revoked {
			revokes = append(revokes, kernel.Revoke{Session: session, Fence: f, Task: l.Ref, Cause: l.Cause, Reason: v.endReason(l.Ref.Job)})
			return
		}
		grants = append(grants, v.grant(session, f, l, queues[l.Queue].Name))
	})
	return grants, revokes, nil
}

func (v View) grant(session uint64, f record.Fence, l *kernel.Lease, queue string) kernel.Grant {
	j := kernel.ReadJob(v.Disk, l.Ref.Job)
	g := v.StoredGraph(j.Graph)
	s := g.Step(dag.StepID(l.Ref.Step))
	kind, tk := s.Task, &j.Steps[l.Ref.Step].Task
	if !s.Single() {
		tk = kernel.DecodeTask(v.Disk.MustGet(record.KeyTask(l.Ref)))
		if s.Kind == dag.StepFold && s.Merge != "" && dag.NodeOf(l.Ref.Shard).Level > 1 {
			kind = s.Merge
		}
	}
	return kernel.Grant{
		Session: session, Fence: f, Task: l.Ref, Kind: kind, Step: s.Name, Workflow: g.Name, Queue: queue,
		Attempt: tk.Attempts + 1, Crashes: tk.Crashes, TimeoutMS: s.Options.TimeoutMS, HeartbeatMS: s.Options.HeartbeatMS,
		Saved: tk.Saves > 0, Headers: j.Opts.GetHeaders(),
		Schedule: j.Opts.GetSchedule(), TickMS: j.Opts.GetTickMs(), Open: g.Decides(dag.StepID(l.Ref.Step)), Undone: j.TimesUndone(v.Disk, l.Ref.Step, s),
	}
}

// Queues lists the queues, sorted by namespace and name.
func (v View) Queues() (all []QueueView, err error) {
	defer record.Catch(&err)
	queues := v.QueuesByID()
	byID := make(map[uint32]*QueueView)
	for id, q := range queues {
		byID[id] = queueView(q)
		byID[id].Jobs = v.queueJobs(q)
	}
	sessions, err := v.Sessions()
	if err != nil {
		return nil, err
	}
	for _, s := range sessions {
		for _, sl := range s.Queues {
			for id, q := range queues {
				if q.Namespace == s.Namespace && q.Name == sl.Queue {
					slots, used := sl.Slots, sl.Used
					if s.Shared > 0 {
						slots, used = s.Shared, s.Used()
					}
					byID[id].Slots += uint64(slots)
					if !s.Draining {
						byID[id].Free += uint64(slots - min(slots, used))
					}
				}
			}
		}
	}
	for _, q := range byID {
		all = append(all, *q)
	}
	slices.SortFunc(all, func(a, b QueueView) int {
		return bytes.Compare([]byte(a.Namespace+"\x00"+a.Name), []byte(b.Namespace+"\x00"+b.Name))
	})
	return all, nil
}

// childProgress returns the progress of a running step that has a child job for each item, and nil
// for any other step.
func (v View) childProgress(j *kernel.Job, s *dag.Step, i uint32) *children.Many {
	if s.Kind != dag.StepJobs || j.Steps[i].State != record.TaskWaiting {
		return nil
	}
	return children.ManyOf(v.Disk, j.Ref(i))
}
