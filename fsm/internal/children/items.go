package children

import (
	"errors"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A step may run a child job for each item of a list. The results are stored under the step and are
// combined into one list at the end. A timer drives the work, so that it can stop when an entry's
// budget is spent and continue in the next entry.

const (
	// itemsMax limits the length of the list.
	itemsMax = 100_000
	// parallelMax limits how many children of a step run at a time.
	parallelMax = 1_000
)

// startItems starts a step that runs a child for each item. After a retry it starts over at the
// first item.
func startItems(t *txn.Tx, j *job.Job, i uint32) {
	total, err := payload.CountItems(t, j, i)
	if err == nil && total > itemsMax {
		err = fmt.Errorf(t.StoredText(
			"the list has %d items, and at most %d can be child jobs: use Each, or give each child several items",
			"the list has %d items, and at most %d can be jobs of their own: use Each, or lists of items"), total, itemsMax)
	}
	if err != nil {
		failStep(t, j, i, err.Error())
		return
	}
	restart(t, j.Ref(i), total)
}

// restart makes a step visit all of its items again, which recounts the live ones.
func restart(t *txn.Tx, ref record.TaskRef, total uint64) {
	m := &Many{Total: total}
	if old := ManyOf(t, ref); old != nil {
		m.Dead = old.Dead
	}
	setMany(t, ref, m)
	workflow.AdvanceChildren(t, ref)
}

// FireMany handles the timer that advances a step with child jobs.
func FireMany(t *txn.Tx, ref record.TaskRef) {
	j, m := t.Job(ref.Job), ManyOf(t, ref)
	switch {
	case j == nil || int(ref.Step) >= len(j.Steps): // the ID may belong to another job by now
	case m != nil && m.Over:
		sweep(t, j, ref, m)
	case j.Steps[ref.Step].State != record.TaskWaiting || paused(t, j):
	case m != nil:
		advance(t, j, ref, m)
	case t.Since(meta.VersionFamily):
		switch kind := j.Plan.Steps[ref.Step].Step.Kind; {
		case kind != dag.StepJob && kind != dag.StepExpand:
		case t.Since(meta.VersionDiskPause) && waits(j, ref.Step) && t.Get(record.KeyChild(ref)) == nil:
			StepWaits(t, j, ref.Step) // the disk pause has kept it from creating its child
		default:
			collect(t, j, ref.Step)
		}
	}
}

// advance handles the deferred items, starts as many others as may run, and ends the step when no
// item is left.
func advance(t *txn.Tx, j *job.Job, ref record.TaskRef, m *Many) {
	maxLive := min(parallelMax, uint64(j.Plan.Steps[ref.Step].Opts.MaxParallel))
	mayStartNext := func() bool { return m.Next < m.Total && m.Live < maxLive && MayStart(t, j, m.Live) }
	for len(m.deferred) > 0 || mayStartNext() {
		if t.Spent() {
			workflow.AdvanceChildren(t, ref)
			return
		}
		var err error
		if len(m.deferred) > 0 {
			at := item(ref, m.deferred[0]-1)
			m.deferred = m.deferred[1:]
			setMany(t, ref, m)
			err = collectItem(t, j, at)
		} else {
			err = beginNext(t, j, ref, m)
		}
		if err != nil {
			failStep(t, j, ref.Step, err.Error())
			return
		}
		m = ManyOf(t, ref) // a child that has ended at once may have ended the step
		if m == nil || m.Over || (t.Since(meta.VersionFamily) && !waits(j, ref.Step)) {
			return
		}
	}
	if m.Next == m.Total && m.Live == 0 {
		finish(t, j, ref, m)
	} else if m.Next < m.Total && t.DiskPaused() {
		t.HoldTimer(record.TimerChildJobs, ref)
	}
}

func finish(t *txn.Tx, j *job.Job, ref record.TaskRef, m *Many) {
	doc, err := payload.TakeItems(t, j, ref.Step, m.Total)
	switch {
	case errors.Is(err, payload.ErrItemMissing): // before version 5 Live could be too low
		restart(t, ref, m.Total)
	case err != nil:
		failStep(t, j, ref.Step, t.StoredText("cannot combine the results into a list: ", "the results make no list: ")+err.Error())
	default:
		if m.Dead == 0 { // otherwise keep the record: a retry after compensation needs the count
			t.Del(keyMany(ref))
		}
		workflow.CompleteWait(t, j, ref.Step, doc)
	}
}

// beginNext counts the next item as live and starts it.
func beginNext(t *txn.Tx, j *job.Job, ref record.TaskRef, m *Many) error {
	n := m.Next
	doc, next, ok, err := payload.ItemAt(t, j, ref.Step, m.cursor)
	if err != nil || !ok {
		return fmt.Errorf("item %d cannot be read: %v", n, err)
	}
	m.cursor = next
	m.Next = n + 1
	m.Live = m.Live + 1
	setMany(t, ref, m) // store first, because the child may end as soon as it starts
	if err := begin(t, j, item(ref, n), doc); err != nil {
		return fmt.Errorf("item %d: %w", n, err)
	}
	return nil
}

// begin creates or retries the child of an item, unless the item is already done.
func begin(t *txn.Tx, j *job.Job, at record.TaskRef, doc []byte) error {
	if WrittenOff(t, at) {
		return collectItem(t, j, at)
	}
	c := workflow.Child(t, at)
	if c != nil && t.Since(meta.VersionFamily) {
		t.SpendJob(c)
	}
	if payload.HasItem(t, at) {
		if c == nil || !workflow.Compensated(t, c) {
			itemDone(t, at)
			return nil
		}
		payload.DropItem(t, j, at)
	}
	switch {
	case c == nil:
		return createChild(t, j, at, j.Plan.Steps[at.Step].Step.Graph, doc)
	case !mustReopen(t, c):
		return collectItem(t, j, at)
	}
	if r := manage.Reopen(t, c); r != nil {
		return r
	}
	return nil
}

// itemEnded handles the end of an item's child.
func itemEnded(t *txn.Tx, c, j *job.Job, at record.TaskRef) {
	m := ManyOf(t, at)
	if t.Since(meta.VersionFamily) {
		// Ignore an item at or beyond Next: its child dates from before a retry, and begin will see
		// that it has ended. Also ignore an item that is already done, whose child was retried
		// directly.
		if at.Shard > m.Next || payload.HasItem(t, at) || WrittenOff(t, at) || slices.Contains(m.deferred, at.Shard) {
			return
		}
	}
	if paused(t, j) {
		if c.State != record.JobSuccess || storeResult(t, c, j, at) != nil {
			m.deferred = append(m.deferred, at.Shard)
			setMany(t, at, m)
		}
		return
	}
	if err := collectItem(t, j, at); err != nil {
		failStep(t, j, at.Step, err.Error())
	}
}

// collectItem finishes a live item if its child has finished. The caller fails the step on an
// error.
func collectItem(t *txn.Tx, j *job.Job, at record.TaskRef) error {
	c := workflow.Child(t, at)
	m := ManyOf(t, at)
	opts := &j.Plan.Steps[at.Step].Opts
	switch {
	case WrittenOff(t, at):
		if opts.Settled && !payload.HasItem(t, at) {
			payload.StoreError(t, j, at, record.Fence{Index: t.Index}, caughtError(t, at))
		}
		if c != nil && job.Unsettled(t, c.ID) {
			m.compensating = append(m.compensating, at.Shard)
			setMany(t, at, m)
		} else {
			itemDone(t, at)
		}
		return nil
	case c == nil:
		return fmt.Errorf("the child job of item %d was purged", at.Shard-1)
	case !c.State.Ended():
		return nil
	case c.State == record.JobSuccess:
		return storeResult(t, c, j, at)
	case opts.Settled || m.Dead < opts.TolerateOf(m.Total):
		m.Dead++
		setMany(t, at, m)
		writeOff(t, c, at)
		return collectItem(t, j, at)
	}
	if t.Since(meta.VersionFamily) {
		m.failedBy = at.Shard
		setMany(t, at, m)
	}
	return fmt.Errorf("job %s, of item %d, %s", c.ID, at.Shard-1, describeEnd(t, c))
}

// storeResult stores the result of an item's child and finishes the item.
func storeResult(t *txn.Tx, c, j *job.Job, at record.TaskRef) error {
	doc, err := payload.OutputDoc(t, c)
	if err != nil {
		return fmt.Errorf(t.StoredText(
			"cannot read the result of job %s: %w",
			"the result of job %s cannot be had: %w"), c.ID, err)
	}
	if r := payload.StoreItem(t, j, at, doc); r != nil {
		return r
	}
	itemDone(t, at)
	return nil
}

// itemDone frees the concurrency slot of a finished item and wakes its step.
func itemDone(t *txn.Tx, at record.TaskRef) {
	at.Shard = 0
	m := ManyOf(t, at)
	m.Live--
	setMany(t, at, m)
	workflow.AdvanceChildren(t, at)
}
