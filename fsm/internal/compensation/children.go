package compensation

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Sagas nest. A step of kind dag.StepCompensate makes each child job of a parent's step start its
// own compensation job, and waits for them. Copying the children's steps into the parent's
// compensation job would not scale to 100,000 children, and could not wait for a child that is
// already being compensated.
//
// In this file, the parameter by is the parent's compensation job.

// maxParallelChildren is how many child jobs of one step are compensated at a time.
const maxParallelChildren = 1_000

// addChildren appends to doc the IDs of a step's child jobs that may need compensation.
func addChildren(t *txn.Tx, j *job.Job, i uint32, doc *jsonList) (added bool, err error) {
	if !t.Since(meta.VersionNestedSagas) {
		return false, nil
	}
	ids := &jsonList{}
	t.Scan(record.KeyChild(j.Ref(i)), func(_, value []byte) bool {
		t.Spend(txn.KeyCost)
		if id := record.JobID(value); mayNeedCompensation(t, j, i, id) {
			ids.open()
			ids.WriteString(`"` + id.String() + `"`)
		}
		return true
	})
	switch {
	case ids.n == 0:
		return false, nil
	case doc.Len()+ids.Len()+2 > job.MaxBlob:
		return true, errTooLarge
	}
	doc.open()
	doc.Write(ids.Bytes())
	doc.WriteByte(']')
	return true, nil
}

// mayNeedCompensation reports false if a cheap check shows that a child job needs no compensation.
// It does not check the children of a list's items, which are too many to load in one entry.
func mayNeedCompensation(t *txn.Tx, j *job.Job, i uint32, id record.JobID) bool {
	kind := j.Plan.Steps[i].Step.Kind
	if kind == dag.StepJobs {
		return true
	}
	child := loadChild(t, j.ID, id)
	switch {
	case child == nil: // purged; only a dag.StepJob step says which graph its child had
		return kind == dag.StepJob && j.Steps[i].State == record.TaskSuccess && t.Get(keyPurgedChild(j.ID, id)) == nil
	case !child.Plan.Graph.Compensable():
		return false
	case child.State == record.JobSuccess || !child.State.Ended() || uncertaineffect.KeepsEffects(t, child):
		return true
	}
	state := recordOf(t, child).State
	return state == job.CompensationRunning || state == job.CompensationStuck
}

// loadChild loads a child job, unless it was purged or its id now belongs to another job.
func loadChild(t *txn.Tx, parent, id record.JobID) *job.Job {
	if c := t.Job(id); c != nil && bytes.Equal(c.Opts.Parent, parent[:]) {
		return c
	}
	return nil
}

func keyPurgedChild(parent, child record.JobID) []byte {
	return append(append(record.KeyData(parent, record.PartUndo), 'c'), child[:]...)
}

// rememberPurgedChild notes in the parent that a purged child job left nothing to compensate.
// Without the note, the parent's compensation reports the child as missing.
func rememberPurgedChild(t *txn.Tx, child *job.Job, u *job.Compensation) {
	clean := (u.State == 0 && child.State != record.JobSuccess) || u.State == job.CompensationDone
	if p := workflow.ParentOf(t, child); clean && p != nil {
		key := record.KeyChild(record.TaskRef{Job: p.ID, Step: child.Opts.ParentStep, Shard: child.Opts.ParentItem})
		if bytes.HasPrefix(t.Get(key), child.ID[:]) {
			t.Set(keyPurgedChild(p.ID, child.ID), []byte{boolByte(child.State == record.JobSuccess && u.Reverted)})
		}
	}
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// progress is the state of a step that compensates child jobs.
type progress struct {
	started, finished     uint64       // how many children's compensations were requested, and how many have ended
	startedAt, finishedAt dag.Cursor   // the matching positions in the step's input
	reverted              bool         // a child that had succeeded was compensated
	stuck, lost           uint64       // children whose failed compensation can, and cannot, be retried
	why                   string       // error message for one of those children
	awaited               record.JobID // the compensation job that the step waits for
	lostReported          bool         // an earlier run of the step has already failed because of lost children
}

func keyProgress(step record.TaskRef) []byte {
	return record.BigEndian.AppendUint32(append(record.KeyData(step.Job, record.PartUndo), 'p'), step.Step)
}

type reader interface{ Get(key []byte) []byte }

// AwaitedBy returns the child's compensation job that a step waits for, or the zero ID.
func AwaitedBy(r reader, step record.TaskRef) record.JobID { return progressOf(r, step).awaited }

func progressOf(r reader, step record.TaskRef) (p progress) {
	if b := r.Get(keyProgress(step)); b != nil {
		d := record.NewDecoder("compensation of child jobs", bytes.Clone(b))
		p = progress{
			started: d.Uint(), finished: d.Uint(), startedAt: d.Uints(), finishedAt: d.Uints(),
			reverted: d.Bool(), stuck: d.Uint(), lost: d.Uint(), why: d.Str(), lostReported: d.Bool(),
		}
		copy(p.awaited[:], d.Raw(len(p.awaited)))
		d.End()
	}
	return p
}

func setProgress(t *txn.Tx, step record.TaskRef, p progress) {
	e := record.NewEncoder(48 + len(p.why))
	e.Uint(p.started)
	e.Uint(p.finished)
	e.Uints(p.startedAt)
	e.Uints(p.finishedAt)
	e.Bool(p.reverted)
	e.Uint(p.stuck)
	e.Uint(p.lost)
	e.Str(p.why)
	e.Bool(p.lostReported)
	e.Raw(p.awaited[:])
	t.Set(keyProgress(step), e)
}

// revertedChildren reports whether a finished step has compensated a child job that had succeeded.
func revertedChildren(t *txn.Tx, by *job.Job, i uint32) bool {
	return progressOf(t, by.Ref(i)).reverted
}

// StepWaits starts a step that compensates child jobs, or restarts it after a retry.
func StepWaits(t *txn.Tx, by *job.Job, i uint32) {
	setProgress(t, by.Ref(i), progress{lostReported: progressOf(t, by.Ref(i)).lostReported})
	setTimerSoon(t, by.Ref(i), timerChildren)
}

// compensateChildren advances a step that compensates child jobs as far as it can. It waits only
// for the first unfinished child, so that a step with many children is not woken by each of them.
func compensateChildren(t *txn.Tx, by *job.Job, i uint32) {
	if int(i) >= len(by.Steps) || by.Plan.Steps[i].Step.Kind != dag.StepCompensate || by.Steps[i].State != record.TaskWaiting {
		return
	}
	ref, p := by.Ref(i), progressOf(t, by.Ref(i))
	for !t.Spent() {
		if p.started-p.finished < maxParallelChildren {
			if id, next, ok := childAt(t, by, i, p.startedAt); ok {
				compensateChild(t, by, id)
				p.started, p.startedAt = p.started+1, next
				continue
			}
		}
		id, next, ok := childAt(t, by, i, p.finishedAt)
		if !ok {
			finishChildren(t, by, i, p)
			return
		}
		if !collect(t, by, i, id, &p) {
			setProgress(t, ref, p)
			return
		}
		p.finished, p.finishedAt = p.finished+1, next
	}
	setProgress(t, ref, p)
	setTimerSoon(t, ref, timerChildren)
}

// childAt reads a job ID from the step's input, which addChildren wrote.
func childAt(t *txn.Tx, by *job.Job, i uint32, at dag.Cursor) (id record.JobID, next dag.Cursor, ok bool) {
	item, next, ok, err := payload.ItemAt(t, by, i, at)
	var text string
	if err == nil && ok {
		if err = json.Unmarshal(item, &text); err == nil {
			id, err = record.ParseJobID(text)
		}
	}
	if err != nil {
		panic(fmt.Sprintf("fsm: step %s has a damaged list of child jobs: %v", by.Ref(i), err))
	}
	return id, next, ok
}

// compensateChild cancels a child job if it is running, and starts its compensation. A retry of the
// parent's compensation job also retries the child's.
func compensateChild(t *txn.Tx, by *job.Job, id record.JobID) {
	child := loadChild(t, record.JobID(by.Opts.UndoOf), id)
	if child == nil {
		return
	}
	if !child.State.Ended() {
		reason := "its parent job " + record.JobID(by.Opts.UndoOf).String() + " is being compensated"
		manage.CancelJob(t, &fsmpb.CancelJob{Job: id[:], Reason: reason})
	}
	if u := revert(t, child); u.State == job.CompensationStuck && by.Round > 0 && !u.By.IsZero() {
		retry := &fsmpb.RetryJob{Job: u.By[:]}
		if t.Since(meta.VersionAnswers) && manage.RepeatsAll(job.ReadAnswers(t, by.ID)) {
			retry.Answers = &fsmpb.Answers{Repeat: []string{"*"}} // the other answers name steps of the parent
		}
		manage.RetryJob(t, retry) // if this is rejected, collect counts the child as stuck
	}
}

// revert starts the compensation of a child job that has succeeded or has kept its effects, and
// returns the child's record.
func revert(t *txn.Tx, child *job.Job) *job.Compensation {
	u := recordOf(t, child)
	if child.State == record.JobSuccess && !u.Requested {
		u.Requested = true
		save(t, child, u)
		advance(t, child, u)
	}
	revertKeptEffects(t, child, u)
	return u
}

// StepCleared compensates the child jobs that a retry is about to replace, if their parent was
// compensated before VersionNestedSagas, when children were left out. Otherwise their effects would
// remain in addition to those of their replacements.
func StepCleared(t *txn.Tx, j *job.Job, i uint32) {
	if !j.Plan.Steps[i].Step.Compensable() || recordOf(t, j).Count > 0 {
		return
	}
	t.Scan(record.KeyChild(j.Ref(i)), func(_, value []byte) bool {
		t.Spend(txn.KeyCost)
		if child := loadChild(t, j.ID, record.JobID(value)); child != nil && child.Plan.Graph.Compensable() {
			revert(t, child)
		}
		return true
	})
}

// collect adds the outcome of a child's compensation to p. If that is still running, collect
// reports false and arranges for the step to be woken when it ends.
func collect(t *txn.Tx, by *job.Job, i uint32, id record.JobID, p *progress) (over bool) {
	parent := record.JobID(by.Opts.UndoOf)
	child := loadChild(t, parent, id)
	if child == nil {
		if note := t.Get(keyPurgedChild(parent, id)); note != nil {
			p.reverted = p.reverted || note[0] != 0
		} else {
			p.addLost("child job " + id.String() + " was purged before it was compensated")
		}
		return true
	}
	// It may have been retried after its parent was purged, or have been busy with its finally steps.
	if !child.State.Ended() || uncertaineffect.KeepsEffects(t, child) {
		compensateChild(t, by, id)
	}
	switch u := recordOf(t, child); {
	case u.State == job.CompensationRunning:
		u.Waiter, p.awaited = by.Ref(i), u.By
		save(t, child, u)
		return false
	case u.State != job.CompensationStuck:
		p.reverted = p.reverted || (child.State == record.JobSuccess && u.Reverted)
	case u.By.IsZero() || t.Job(u.By) == nil:
		p.addLost("child job " + id.String() + " cannot be compensated: " + u.Why)
	default:
		p.stuck++
		if p.stuck == 1 {
			p.why = "the compensation of child job " + id.String() + " is stuck: " + u.Why
		}
	}
	return true
}

// addLost counts a child job that must be compensated by hand. The step fails once to report that,
// and its retry treats the child as compensated.
func (p *progress) addLost(why string) {
	p.reverted = true
	if p.lostReported {
		return
	}
	p.lost++
	if p.why == "" {
		p.why = why + ". Compensate it by hand, then retry this job to continue with the earlier steps"
	}
}

// finishChildren ends the step when the outcomes of all its child jobs are known.
func finishChildren(t *txn.Tx, by *job.Job, i uint32, p progress) {
	p.reverted = p.reverted || p.started == 0 // it stands for a spent compensation; see addFunction
	p.lostReported = p.lostReported || (p.lost > 0 && p.stuck == 0)
	setProgress(t, by.Ref(i), p)
	failed := p.stuck + p.lost
	if failed == 0 {
		workflow.CompleteWait(t, by, i, []byte("null"))
		return
	}
	if failed > 1 {
		p.why = fmt.Sprintf("%d child jobs were not compensated; the first: %s", failed, p.why)
	}
	workflow.FailWait(t, by, i, &fsmpb.Error{Type: "fanfold.CompensationStuck", Message: p.why})
}
