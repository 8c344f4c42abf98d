package journal

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A call is a child job that is linked to the function's step like an item, under the number of its
// entry. Pinning, retention, keys and compensation therefore treat it as any other child.

// errorCallFailed is the type of the error of a call whose job could not be created or read.
const errorCallFailed = "fanfold.CallFailed"

// errorCallCanceled is the type of the error of a call that its function has canceled.
const errorCallCanceled = "fanfold.JobCanceled"

// call is a child job to be created.
type call struct {
	number uint64
	job.QueuedCall
}

// scope returns the queues that both the job's submitter and the function's worker may use. It is
// nil if neither is limited.
func (f function) scope(ofWorker []string) []string {
	ofSubmitter := f.j.Opts.GetCallScope()
	switch {
	case len(ofWorker) == 0:
		return ofSubmitter
	case len(ofSubmitter) == 0:
		return ofWorker
	}
	return slices.DeleteFunc(slices.Clone(ofSubmitter), func(queue string) bool { return !slices.Contains(ofWorker, queue) })
}

// decodeGraph validates the graph of a call or compensation, and confines it to the queues that
// scope returns.
func (f function) decodeGraph(encoded []byte, ofWorker []string) ([]byte, *dag.Graph, error) {
	f.t.Spend(len(encoded) / txn.PickBytesPerCost)
	err := job.CheckGraphLists(encoded)
	switch scope := f.scope(ofWorker); {
	case err != nil || scope == nil:
	case len(scope) == 0:
		err = errors.New("the tokens of the job's submitter and of the function's worker have no queue in common")
	default:
		encoded, err = children.Confine(f.t, f.j.Namespace, encoded, scope)
	}
	if err != nil {
		return nil, nil, err
	}
	g, err := f.t.Graph(f.t.Env.GraphHash(encoded), encoded)
	if err != nil {
		return nil, nil, fmt.Errorf("the graph cannot be used: %w", f.t.StoredGraphError(encoded, err))
	}
	return encoded, g, nil
}

// startCall creates the child job of a call in the journal with the header h. If that is not
// possible, the call fails.
func (f function) startCall(h *job.Journal, c call) {
	if f.t.Since(meta.VersionAnswers) && f.resumeCarried(h, c.number) {
		return
	}
	if err := f.createChild(h, c); err != nil {
		e := f.entry(c.number)
		e.Child, e.Undoable = record.JobID{}, false
		f.finishCall(c.number, e, job.Value{}, callError(err))
	}
}

func callError(err error) *fsmpb.Error {
	return &fsmpb.Error{Type: errorCallFailed, Message: refusal.Truncate(err.Error(), 4<<10)}
}

func (f function) createChild(h *job.Journal, c call) error {
	graph, g, err := f.decodeGraph(c.Graph, c.Scope)
	if err != nil {
		return err
	}
	asked, err := job.ParseOptions(c.Options)
	if err != nil {
		return fmt.Errorf("the options cannot be read: %w", err)
	}
	if u := asked.Unique; u != nil && (u.Mode != fsmpb.Unique_UNIQUE || u.OnConflict != fsmpb.Unique_WAIT) {
		return errors.New("the unique key of a call must have the conflict policy wait")
	}
	input := c.Input.Inline
	if c.Input.Blob != nil { // the child gets a copy; the upload expires
		if input, err = job.ReadAll(f.t.SourceFor(f.j, f.t).Value(c.Input)); err != nil {
			return err
		}
	}
	at := f.link(c.number)
	e := f.entry(c.number)
	e.Child = children.ChildID(f.t, f.j, at, "call "+e.Name, e.Occurrence, h.Run, h.CutCalls)
	e.Undoable = g.Compensable()
	f.put(c.number, e)
	o := &fsmpb.JobOptions{TimeoutMs: asked.TimeoutMs, Unique: asked.Unique, Attributes: asked.Attributes, CallScope: f.scope(c.Scope)}
	if f.t.Since(meta.VersionHolds) {
		o.StartInMs = max(0, asked.StartInMs-(f.t.Now-e.StartedMS)) // it may have been queued
	}
	return children.CreateCall(f.t, f.j, at, e.Child, graph, input, o)
}

// JobSettled gives a function the outcome of its child job c, which has ended and is not being
// compensated.
func JobSettled(t *txn.Tx, c *job.Job) { settle(t, c, true) }

// settle implements JobSettled. With mayWait, a stuck compensation keeps the call running.
func settle(t *txn.Tx, c *job.Job, mayWait bool) {
	if len(c.Opts.Parent) == 0 {
		return
	}
	j, at := workflow.Parent(t, c)
	if j == nil || !j.Plan.Steps[at.Step].Step.Function() {
		return
	}
	f := function{t, j, j.Ref(at.Step)}
	h := f.header()
	isAwaited := h.Runs(at.Shard) && !h.Stopped && !f.task().State.Ended()
	if isAwaited && !(mayWait && f.awaitsRepair(at.Shard, c)) {
		f.collect(at.Shard, c)
	}
}

// collect finishes call n with the outcome of its child.
func (f function) collect(n uint64, c *job.Job) {
	e := f.entry(n)
	if f.canceledAfterSuccess(e, c) {
		f.finishCompensated(n, e, c)
		return
	}
	if c.State != record.JobSuccess {
		// The child has compensated itself. If that is stuck, the function's compensation reports it.
		e.Undoable = c.Plan.Graph.Compensable() && job.AwaitsCompensation(f.t, c.ID)
		f.finishCall(n, e, job.Value{}, children.CauseOf(f.t, c))
		return
	}
	e.Undoable = c.NeedsCompensation(f.t) // a task that was called by name may have proved to be a function
	v, err := f.copyResult(n, c)
	if err != nil {
		f.finishCall(n, e, job.Value{}, callError(fmt.Errorf("cannot record the result of job %s: %w", c.ID, err)))
		return
	}
	f.finishCall(n, e, v, nil)
}

func (f function) copyResult(n uint64, c *job.Job) (job.Value, error) {
	doc, err := payload.OutputDoc(f.t, c)
	if err != nil {
		return job.Value{}, err
	}
	if h := f.header(); h.Bytes+uint64(len(doc)) > h.MaxBytes() {
		return job.Value{}, fmt.Errorf("a function can record at most %d MiB", job.MaxJournalBytes>>20)
	}
	v, r := payload.NewValue(f.t, f.j, doc, func() record.JobID {
		return job.DerivedID(f.t.Wall, "call", f.link(n).String(), string(c.ID[:]), fmt.Sprint(c.Round))
	})
	if r != nil {
		return v, r
	}
	return v, nil
}

// finishCall stores the outcome of a running call, and resumes the function if it can continue.
func (f function) finishCall(n uint64, e *job.Entry, v job.Value, failure *fsmpb.Error) {
	h := f.header()
	h.Running = slices.DeleteFunc(h.Running, func(other uint64) bool { return other == n })
	if e.Undoable {
		h.Undoable++
	}
	e.Seq = f.t.NextSeq()
	f.finish(h, n, e, v, failure)
	f.save(h)
	if failure != nil {
		uncertaineffect.CallEnded(f.t, f.j, f.link(n), h, e, failure)
	}
	if failure != nil && e.HandledBy != 0 {
		children.WriteOffCall(f.t, f.link(n), failure)
	}
	if len(h.Queued) > 0 {
		f.t.SetTimerSoon(record.TimerChildJobs, f.ref)
	}
	f.advance(h)
}

// markHandled records that the function has seen call n fail, and has continued with entry by. A
// retry of the job then leaves the call's child job alone, because later entries depend on its
// failure.
func (f function) markHandled(n, by uint64) {
	if e := f.entry(n); e.Kind == job.EntryCall && e.Err != nil && e.HandledBy == 0 {
		e.HandledBy = by
		f.put(n, e)
		children.WriteOffCall(f.t, f.link(n), e.Err)
	}
}

// cancelCall cancels the child job of call n, or question n, at the function's request. The journal
// has the given length.
func (f function) cancelCall(n, length uint64) {
	e := f.entry(n)
	switch {
	case e.Kind == job.EntryQuestion && !e.Finished():
		f.cancelQuestion(n, e)
	case e.Kind != job.EntryCall || e.HandledBy != 0:
	case e.Finished():
		f.markHandled(n, length)
	case e.Queued != nil:
		f.dropBlob(f.dequeue(n, e).Input)
		e.HandledBy = length
		failure := &fsmpb.Error{Type: errorCallCanceled, Message: "the call was canceled before it started"}
		f.finishCall(n, e, job.Value{}, failure)
	default:
		e.HandledBy = length
		f.put(n, e)
		f.cancelChild(n, "the function that called it has canceled it")
	}
}

func (f function) cancelChild(n uint64, reason string) {
	if c := workflow.Child(f.t, f.link(n)); c != nil && !c.State.Ended() {
		id := c.ID
		manage.CancelJob(f.t, &fsmpb.CancelJob{Job: id[:], Reason: reason})
	}
}

// StepEnded cancels the running calls of a function that has returned, failed or was canceled.
func StepEnded(t *txn.Tx, j *job.Job, i uint32) { function{t, j, j.Ref(i)}.stop() }

// JobEnded calls StepEnded for each function of a job.
func JobEnded(t *txn.Tx, j *job.Job) { each(t, j, function.stop) }

func (f function) stop() {
	h := f.header()
	if f.unlist(h) {
		f.save(h)
	}
	if h.Stopped || len(h.Running) == 0 {
		return
	}
	h.Stopped = true
	f.save(h)
	for _, n := range h.Running {
		f.cancelChild(n, "the function that called it, in job "+f.j.ID.String()+", has ended")
	}
}

// resumeCalls retries the calls that a retry of the job has left running or has reopened. That waits
// for the function's next write, because until the function runs its job may be queued for a key.
func (f function) resumeCalls(calls []uint64) {
	for _, n := range calls {
		if h := f.header(); h.Runs(n) && !h.Stopped && !isQueued(h, n) { // retrying one child can end another
			f.resumeCall(n)
		}
	}
}

func (f function) resumeCall(n uint64) {
	c := workflow.Child(f.t, f.link(n))
	switch {
	case c == nil:
		f.finishCall(n, f.entry(n), job.Value{}, callError(errors.New("its child job was purged")))
	case !c.State.Ended():
	case f.canceledAfterSuccess(f.entry(n), c):
		f.finishCompensated(n, f.entry(n), c)
	case c.State == record.JobSuccess && !workflow.Compensated(f.t, c):
		f.collect(n, c)
	case f.entry(n).HandledBy != 0: // the function has canceled it
		if !job.Unsettled(f.t, c.ID) {
			f.finishCall(n, f.entry(n), job.Value{}, children.CauseOf(f.t, c))
		}
	default:
		if r := manage.Reopen(f.t, c); r != nil {
			f.finishCall(n, f.entry(n), job.Value{}, callError(r))
		}
	}
}
