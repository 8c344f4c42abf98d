package view

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Candidate is a job that a filter examines. It reads only what is asked of it. It is valid during
// the callback that receives it, whose caller reports any fault of the store.
type Candidate struct {
	ID record.JobID

	z *Summarizer
	j *job.Job
}

// Candidates calls f for the jobs with IDs above the given one, lowest first, until f returns false.
func (z *Summarizer) Candidates(after record.JobID, f func(Candidate) bool) (err error) {
	_, err = z.Scan(JobScan{After: after, OldestFirst: true}, f)
	return err
}

// Test returns the result of f for a job, or ErrNotFound.
func (z *Summarizer) Test(id record.JobID, f func(Candidate) bool) (passed bool, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(z.v.Disk, id)
	if j == nil {
		return false, job.ErrNotFound
	}
	return f(z.candidate(j)), nil
}

func (z *Summarizer) candidate(j *job.Job) Candidate { return Candidate{ID: j.ID, z: z, j: j} }

// Fits reports whether a filter selects the job.
func (c Candidate) Fits(f *JobFilter) bool { return c.z.v.selects(f, c.j) }

// After reports whether the job was created or has ended after an elapsed time.
func (c Candidate) After(ms int64) bool { return max(c.j.CreatedMS, c.j.FinishedMS) > ms }

// Summary returns the job's summary, which is valid until that of another job is read.
func (c Candidate) Summary() *Summary {
	if c.z.summary.ID == c.ID {
		return &c.z.summary
	}
	return c.z.summarize(c.j)
}

// State returns the job's state.
func (c Candidate) State() record.JobState { return c.j.State }

// Workflow returns the name of the job's workflow.
func (c Candidate) Workflow() string { return c.z.shape(c.j).graph.Name }

// Waiting returns a step for which matches is true and that has a task waiting to start, or nil.
// Unlike a summary, it also looks into a paused job.
func (c Candidate) Waiting(matches func(*StepActivity) bool) *StepActivity {
	sh := c.z.shape(c.j)
	for i := range uint32(len(c.j.Steps)) {
		if c.j.State.Ended() || !c.waitsToStart(&sh.graph.Steps[i], i) {
			continue
		}
		if d := (&StepActivity{Route: sh.steps[i], Partition: c.z.v.partitionOf(c.j, sh.graph, i), Step: i}); matches(d) {
			return d
		}
	}
	return nil
}

// At reports whether matches is true for a step that can run, runs, backs off or is held, or for the one
// that has failed the job. A job that has succeeded or was canceled is at no step, so all of its tasks
// must match.
func (c Candidate) At(matches func(nodestats.Route) bool) bool {
	sh := c.z.shape(c.j)
	switch c.j.State {
	case record.JobFailure:
		return matches(sh.steps[c.j.FailedAt.Step])
	case record.JobSuccess, record.JobCanceled:
		return !slices.ContainsFunc(sh.steps, func(r nodestats.Route) bool { return r.Task != "" && !matches(r) })
	}
	for i := range uint32(len(c.j.Steps)) {
		step := &sh.graph.Steps[i]
		if !matches(sh.steps[i]) {
			continue
		}
		isHeld := step.Function() && c.z.v.holdOf(c.j, i) != nil
		isActive := c.j.Steps[i].State == record.TaskPending || c.j.Steps[i].State == record.TaskStarted
		if isActive || isHeld || c.waitsToStart(step, i) {
			return true
		}
	}
	return false
}

func (c Candidate) waitsToStart(step *dag.Step, i uint32) bool {
	if g := c.z.v.group(c.j, step, i); g != nil {
		return runnable(g) > 0 || g.Retry > 0
	}
	switch s := &c.j.Steps[i]; s.State {
	case record.TaskPending, record.TaskRetry:
		return true
	case record.TaskScheduled, record.TaskBlocked:
		return s.Waiting == 0 && !step.Finally
	}
	return false
}

// Attributes returns the job's search attributes. The map is read-only.
func (c Candidate) Attributes() map[string]string { return c.j.Opts.GetAttributes() }

// Input returns the job's input, which is read-only, and valid until that of another job is read. A
// blob is not read, so inline is false.
func (c Candidate) Input() (doc []byte, inline bool) {
	input := c.input()
	return unwrapInput(c.j, input.Inline), input.Blob == nil
}

func (c Candidate) input() job.Value { return c.z.inputs.read(c.z.v.Disk, c.j) }

// SearchText returns the job's Known.Text.
func (c Candidate) SearchText() []byte { return lower(c.z.v.appendSearchText(nil, c.j, c.input())) }

// Mentions reports whether Known.Text or GraphNames contains a text, which must be in lower case.
func (c Candidate) Mentions(text string) bool {
	return bytes.Contains(c.SearchText(), []byte(text)) || strings.Contains(graphNames(c.z.shape(c.j).graph), text)
}

// HasError reports whether an error of the job has a fingerprint or group (0 for any), and a text
// that matches. The text is "TYPE: MESSAGE". A failed job has the error that failed it. Any other has
// the last error of each task that has not succeeded, also while that task is queued or runs again.
func (c Candidate) HasError(fingerprint uint64, matches func(text string) bool) bool {
	test := func(e *fsmpb.Error) bool {
		if fingerprint != 0 && !job.InErrorGroup(e, fingerprint, c.z.v.State.Version) {
			return false
		}
		// An error group shows the stored wording of a message that it has masked or truncated.
		shown := wording.Failure(e)
		return matches(e.GetType()+": "+shown) || (shown != e.GetMessage() && matches(e.GetType()+": "+e.GetMessage()))
	}
	switch at := c.j.FailedAt; c.j.State {
	case record.JobSuccess:
		return false
	case record.JobFailure:
		return test(c.z.v.Disk.LastError(at, record.PrefixEnd(record.KeyAttempts(at))))
	}
	for i := range uint32(len(c.j.Steps)) {
		if c.j.Steps[i].State != record.TaskSuccess && c.stepHasError(i, test) {
			return true
		}
	}
	return false
}

func (c Candidate) stepHasError(i uint32, test func(*fsmpb.Error) bool) (found bool) {
	s := &c.z.shape(c.j).graph.Steps[i]
	has := func(ref record.TaskRef, tk *job.Task) bool {
		inBackoff := tk.State == record.TaskRetry
		if !inBackoff && !failing(tk) && (!s.Function() || !c.stuck(dag.StepID(i))) {
			return false
		}
		e := c.z.v.currentError(c.j, s, ref)
		return (e != nil || inBackoff) && test(e) // tasks that snooze are a group without an error
	}
	if s.Single() {
		return has(c.j.Ref(i), &c.j.Steps[i].Task)
	}
	prefix := record.BigEndian.AppendUint32(record.KeyData(c.ID, record.PartTask), i)
	c.z.v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		found = has(record.ParseTaskPart(k), job.DecodeTask(bytes.Clone(b)))
		return !found
	})
	return found
}

// failing reports whether a task has failed, and not succeeded since. A snooze is no attempt, and a
// function starts its attempts over with each step.
func failing(tk *job.Task) bool {
	return tk.Attempts > 0 && tk.State != record.TaskSuccess && tk.State != record.TaskWaiting
}

// stuck reports whether a function is held, or keeps failing.
func (c Candidate) stuck(function dag.StepID) bool {
	return failing(&c.j.Steps[function].Task) || c.z.v.holdOf(c.j, uint32(function)) != nil
}

// LeftToParent reports whether a failed child job cannot be retried alone, while its top-level job
// has been at work since an elapsed time, or has succeeded. That job has dealt with the failure.
func (c Candidate) LeftToParent(sinceMS int64) bool {
	if !c.j.Derived() {
		return false
	}
	family := c.z.v.Ancestry()
	j := family.Job(c.ID)
	top := manage.TopLevel(family, j)
	handled := !top.State.Ended() || top.State == record.JobSuccess || top.FinishedMS > sinceMS
	return handled && manage.MayRetryChild(family, j) != nil
}

// RetryRoot returns the highest job whose retry would resume this one, which may be this one. It returns
// zero if that job is still running.
func (c Candidate) RetryRoot() record.JobID {
	if !c.j.Derived() {
		return c.ID
	}
	family := c.z.v.Ancestry()
	root, running := manage.RetryRoot(family, family.Job(c.ID))
	if running {
		return record.JobID{}
	}
	return root.ID
}

// AtBreakpoint returns why a bulk operation needs force to resume the job, or "".
func (c Candidate) AtBreakpoint() string {
	if r := manage.RefuseBreakpoint(c.z.v.Disk, c.j); r != nil {
		return r.Message
	}
	return ""
}

// Above returns the job that this one is an attached child or the compensation of.
func (c Candidate) Above() (Candidate, bool) {
	if !c.j.Derived() {
		return Candidate{}, false
	}
	family := c.z.v.Ancestry()
	above := manage.Above(family, family.Job(c.ID))
	if above == nil {
		return Candidate{}, false
	}
	return c.z.candidate(above), true
}

// Compensates reports whether the job is the compensation of another.
func (c Candidate) Compensates() bool { return len(c.j.Opts.UndoOf) > 0 }

// FamilyActive reports whether the job's top-level job is unfinished or being compensated, or has a
// member that was retried and has not finished.
func (c Candidate) FamilyActive() bool {
	family := c.z.v.Ancestry()
	return manage.TopLevel(family, family.Job(c.ID)).Active(family)
}

// Rewind returns the cut for a rewind to an entry, or why that would be rejected. It returns neither
// for a job without a durable function, or one that is running and not stuck.
func (c Candidate) Rewind(from string) (cut *fsmpb.JournalCut, rejection string) {
	functions := c.z.shape(c.j).graph.FunctionSteps()
	if len(functions) == 0 {
		return nil, ""
	}
	if !c.j.State.Ended() && !slices.ContainsFunc(functions, c.stuck) {
		return nil, ""
	}
	cut, err := c.z.v.JournalCut(c.ID, from)
	if r, ok := errors.AsType[*refusal.Refusal](err); ok {
		return nil, r.Message
	}
	record.Must(err)
	return cut, ""
}

// Unanswered returns the refusal of a retry that could repeat or skip an effect, or "". cut is nil, or from
// Rewind.
func (c Candidate) Unanswered(cut *fsmpb.JournalCut, given *fsmpb.Answers) string {
	if r := c.z.v.retryEffects(c.ID, cut, nil, given).Refusal; r != nil {
		return r.Message
	}
	return ""
}

// RetryWarning returns the warnings of the job's RetryEffects, or "".
func (c Candidate) RetryWarning(cut *fsmpb.JournalCut) string {
	return strings.Join(c.z.v.retryEffects(c.ID, cut, nil, nil).Warnings, "; ")
}

// Selected describes the job for an AdvanceBulk command. If doing is not nil, the command will skip
// the job should that step have changed its state.
func (c Candidate) Selected(doing *StepActivity) *fsmpb.BulkJob {
	selected := &fsmpb.BulkJob{Job: c.ID[:], State: uint32(c.j.State)}
	if doing != nil {
		selected.Step = doing.Step
		selected.StepState = uint32(c.j.Steps[doing.Step].State)
	}
	return selected
}
