package worker

import (
	"context"
	"errors"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// itemBatch is a run of consecutive map items that the leader sent as one assignment because they
// are short. The items share a slot, run in sequence, and report their results together. Each is
// still a separate task with its own lease, and any other outcome is reported individually.
//
// One assignment per item would cost more than a short task does: a context, an entry in
// session.running and a report.
type itemBatch struct {
	owner  *Attempt // holds the slot and the items' parent context
	inputs [][]byte

	// What follows is guarded by session.mu.

	at      int      // index of the next item to finish
	end     int      // items from here on have been released or dropped
	results [][]byte // unreported results of the items just before index at
	size    int      // of the results, in bytes
	current *Attempt // the running item, or nil
	since   time.Time
	began   time.Time
	lost    map[int]bool // items whose leases were revoked
	timer   *time.Timer
}

const (
	// itemResultBytes is the size up to which a result is reported together with others.
	itemResultBytes = 16 << 10
	// itemFlushBytes is the total size above which buffered results are reported.
	itemFlushBytes = 64 << 10
)

// item holds the attempt, messages and context of one item in a single allocation.
type item struct {
	Attempt
	in    itemContext
	msg   apiv1.Assignment
	fence apiv1.Fence
	task  apiv1.Task
}

// itemContext is the batch's context with an item's attempt as its value.
type itemContext struct {
	context.Context
	a *Attempt
}

func (c *itemContext) Value(key any) any {
	if key == (attemptKey{}) {
		return c.a
	}
	return c.Context.Value(key)
}

func newItemBatch(a *Attempt) *itemBatch {
	inputs := append(make([][]byte, 0, 1+len(a.msg.Items)), a.msg.Input)
	inputs = append(inputs, a.msg.Items...)
	a.msg.Input, a.msg.Items = nil, nil
	return &itemBatch{owner: a, inputs: inputs, end: len(inputs)}
}

func (b *itemBatch) bytes() (n int) {
	for _, in := range b.inputs {
		n += len(in)
	}
	return n
}

func (b *itemBatch) fence(i int) fence { return b.owner.fence.after(i) }

func (b *itemBatch) released(i int) *apiv1.Report {
	return released(b.fence(i).proto(), taskAfter(b.owner.msg.Task, i))
}

// attempt creates the attempt of item i.
func (b *itemBatch) attempt(i int) *Attempt {
	m, o := b.owner.msg, new(item)
	f := b.fence(i)
	o.fence.Index, o.fence.Pos = f.index, f.pos
	o.task.Job, o.task.Step, o.task.Shard = m.Task.Job, m.Task.Step, m.Task.Shard+uint64(i)
	o.msg.Fence = &o.fence
	o.msg.Task = &o.task
	o.msg.Input = b.inputs[i]
	o.msg.Kind = m.Kind
	o.msg.Step = m.Step
	o.msg.Job = m.Job
	o.msg.Workflow = m.Workflow
	o.msg.Queue = m.Queue
	o.msg.Attempt = m.Attempt
	o.msg.Headers = m.Headers
	o.msg.Schedule = m.Schedule
	o.msg.TickMs = m.TickMs
	o.msg.TickZone = m.TickZone
	o.msg.Open = m.Open
	o.msg.Undone = m.Undone
	o.msg.V12Rules = m.V12Rules
	o.msg.Paired = m.Paired
	o.msg.OtherTypes = m.OtherTypes
	o.msg.Outcome = m.Outcome
	a := &o.Attempt
	o.in = itemContext{b.owner.ctx, a}
	a.session = b.owner.session
	a.msg = &o.msg
	a.fence = f
	a.ctx = &o.in
	a.cancel = b.owner.cancel
	a.partOf = b
	return a
}

// run executes the remaining items.
func (b *itemBatch) run() {
	var a *Attempt
	defer func() {
		if a != nil { // the handler called runtime.Goexit, as t.FailNow does
			b.advance(a, nil, a.outcome(nil, errGoexit), 0)
			b.owner.session.pool.start(b.owner)
		}
	}()
	began := time.Now()
	for a = b.advance(nil, nil, nil, 0); a != nil; {
		result, report := a.itemOutcome(a.do())
		now := time.Now()
		a = b.advance(a, result, report, now.Sub(began))
		began = now
	}
	b.owner.next = b.finish()
}

// itemOutcome returns the encoded result if it can be reported with others, and otherwise the
// item's own report, as outcome does.
func (a *Attempt) itemOutcome(result []byte, err error) ([]byte, *apiv1.Report) {
	if err != nil || len(result) == 0 || len(result) > itemResultBytes || a.replies.newest.Load() != nil {
		return nil, a.outcome(result, err)
	}
	if !a.msg.Open {
		if result, err = a.session.client.Seal(result); err != nil {
			return nil, a.outcome(nil, err)
		}
		a.session.client.Retain(a.msg.Job, result)
	}
	return result, nil
}

// advance records the result or report of item a, which is nil at the start, and returns the next
// item to run, or nil.
func (b *itemBatch) advance(a *Attempt, result []byte, r *apiv1.Report, took time.Duration) *Attempt {
	s := b.owner.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if a != nil {
		b.record(a, result, r, took)
	} else if b.timer == nil {
		b.began = time.Now()
		b.timer = time.AfterFunc(prefetchHold, b.checkSlow)
	}
	b.current = nil
	if b.owner.ctx.Err() != nil {
		b.releaseUnstarted()
	}
	if b.at < b.end {
		b.current = b.attempt(b.at)
		b.since = time.Now()
	}
	return b.current
}

// record handles the end of the running item. Precondition: mu is held.
func (b *itemBatch) record(a *Attempt, result []byte, r *apiv1.Report, took time.Duration) {
	s := b.owner.session
	if result != nil && s.logs.all[a.fence] != nil { // buffered log lines travel with an individual report
		r = &apiv1.Report{Fence: a.msg.Fence, Task: a.msg.Task, Outcome: &apiv1.Report_Result{Result: &apiv1.Value{Inline: result}}}
		result = nil
	}
	o := succeeded
	if result == nil {
		o = outcomeOf(r)
	}
	if c := s.stats[a.msg.Kind]; c != nil {
		c.add(o, took)
	}
	delete(s.sender.progress, a.fence)
	if !a.reported.CompareAndSwap(false, true) { // already released
		b.flush()
		b.at++
		return
	}
	if result != nil {
		b.results = append(b.results, result)
		b.size += len(result)
		b.at++
		if b.size > itemFlushBytes {
			b.flush()
		}
		return
	}
	b.flush()
	b.at++
	// The revocation of another item may have interrupted this one just before its own arrived.
	if r != nil && !(r.GetRelease() && a.leaseLost.Load()) {
		s.reports.post(a.fence, r)
	}
}

// flush reports the buffered results. Precondition: mu is held.
func (b *itemBatch) flush() {
	if n := len(b.results); n > 0 {
		from := b.at - n
		r := &apiv1.Report{Fence: b.fence(from).proto(), Task: taskAfter(b.owner.msg.Task, from), Items: b.results}
		b.owner.session.reports.post(b.fence(from), r)
		b.results, b.size = nil, 0
	}
}

// held lists the leases for which no report has been queued. Precondition: mu is held.
func (b *itemBatch) held() (all []*apiv1.Fence) {
	for i := b.at - len(b.results); i < b.end; i++ {
		isCurrent := i == b.at && b.current != nil
		if !b.lost[i] && !(isCurrent && b.current.reported.Load()) {
			all = append(all, b.fence(i).proto())
		}
	}
	return all
}

// firstUnstarted returns the index of the first item that has not started. Precondition: mu is
// held.
func (b *itemBatch) firstUnstarted() int {
	if b.current != nil {
		return b.at + 1
	}
	return b.at
}

// releaseUnstarted releases the items that have not started. Precondition: mu is held.
func (b *itemBatch) releaseUnstarted() {
	for i := b.firstUnstarted(); i < b.end; i++ {
		if !b.lost[i] {
			b.owner.session.reports.post(b.fence(i), b.released(i))
		}
	}
	b.dropUnstarted()
}

// dropUnstarted drops those items without a report. Precondition: mu is held.
func (b *itemBatch) dropUnstarted() { b.end = min(b.end, b.firstUnstarted()) }

// release releases every item without a result, including the running one. Precondition: mu is
// held.
func (b *itemBatch) release() {
	b.flush()
	if b.current != nil && b.current.reported.CompareAndSwap(false, true) {
		b.owner.session.reports.post(b.current.fence, b.released(b.at))
	}
	b.releaseUnstarted()
}

// checkSlow runs on a timer, so that a slow item does not delay the others for long. It flushes
// buffered results, and releases the unstarted items if the running one has taken prefetchHold.
func (b *itemBatch) checkSlow() {
	s := b.owner.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if b.current == nil {
		return
	}
	b.flush()
	if time.Since(b.since) < prefetchHold {
		b.timer.Reset(prefetchHold)
	} else if b.firstUnstarted() < b.end {
		b.releaseUnstarted()
		if l := b.owner.lane; l != nil {
			l.suspend()
		}
	}
}

// finish frees the slot and returns the attempt that inherits it, if any.
func (b *itemBatch) finish() (next *Attempt) {
	s := b.owner.session
	s.mu.Lock()
	defer s.mu.Unlock()
	b.timer.Stop()
	b.flush()
	delete(s.running, b.owner.fence)
	if l := b.owner.lane; l != nil && b.owner.hasSlot {
		l.n += b.at - 1 // scheduler.freeSlot counts one more
	}
	next = s.scheduler.freeSlot(b.owner, time.Since(b.began))
	s.shutdown.noteChange()
	b.owner.cancel(nil)
	return next
}

// revoke is session.revoke for an item. Precondition: mu is held.
func (b *itemBatch) revoke(f fence, cause error) {
	s, i := b.owner.session, int(f.pos-b.owner.fence.pos)
	lost := errors.Is(cause, sdkerr.ErrLeaseLost)
	if lost {
		if b.lost == nil {
			b.lost = map[int]bool{}
		}
		b.lost[i] = true
	}
	switch {
	case s.scheduler.withdraw(b.owner):
		s.scheduler.releaseUnstarted(b.owner)
	case i < b.at, i >= b.end: // the item has finished or was released; the leader decides about its report
	default:
		isRunning := b.current != nil && i == b.at
		if isRunning {
			b.current.revoked.Store(true)
		}
		if lost && isRunning {
			b.current.leaseLost.Store(true)
			s.scheduler.vacate(b.owner)
		}
		b.owner.cancel(cause)
		s.watchdog.watch(b.owner)
	}
}
