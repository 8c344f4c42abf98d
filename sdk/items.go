package sdk

import (
	"context"
	"errors"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// items are consecutive items of a map that came as one assignment, because they are short (prefetch.go). They have one slot, run one after
// another, and are reported together. Each is a task of its own: what happens to one of them is reported of that one alone.
//
// The naive way, each as an assignment of its own, costs more than what short tasks do: a context, a place among the running, a report.
type items struct {
	all    *attempt // has the slot, and the context that those of the items are made of
	inputs [][]byte

	// What follows is guarded by session.mu.

	at      int      // the next to end
	end     int      // those from here on are not for this worker any more
	results [][]byte // of those before at that are not reported
	size    int      // of the results, in bytes
	now     *attempt // the one that runs
	since   time.Time
	began   time.Time
	lost    map[int]bool // their leases are over
	timer   *time.Timer
}

const (
	// itemMost is the largest result that travels with others.
	itemMost = 16 << 10
	// itemsMost is how many bytes of results wait for each other.
	itemsMost = 64 << 10
)

// item is an attempt of one of them, with its messages and its context in one allocation.
type item struct {
	attempt
	in    itemContext
	msg   apiv1.Assignment
	fence apiv1.Fence
	task  apiv1.Task
}

// itemContext ends with that of all.
type itemContext struct {
	context.Context
	a *attempt
}

func (c *itemContext) Value(key any) any {
	if key == (attemptKey{}) {
		return c.a
	}
	return c.Context.Value(key)
}

func newItems(a *attempt) *items {
	inputs := append(make([][]byte, 0, 1+len(a.msg.Items)), a.msg.Input)
	inputs = append(inputs, a.msg.Items...)
	a.msg.Input, a.msg.Items = nil, nil
	return &items{all: a, inputs: inputs, end: len(inputs)}
}

func (b *items) bytes() (n int) {
	for _, in := range b.inputs {
		n += len(in)
	}
	return n
}

func (b *items) fence(i int) fence { return b.all.fence.after(i) }

func (f fence) after(i int) fence { return fence{f.index, f.pos + uint32(i)} }

func taskAfter(t *apiv1.Task, i int) *apiv1.Task {
	return &apiv1.Task{Job: t.Job, Step: t.Step, Shard: t.Shard + uint64(i)}
}

func (b *items) released(i int) *apiv1.Report {
	return released(b.fence(i).proto(), taskAfter(b.all.msg.Task, i))
}

// attempt makes that of one item.
func (b *items) attempt(i int) *attempt {
	m, o := b.all.msg, new(item)
	f := b.fence(i)
	o.fence.Index, o.fence.Pos = f.index, f.pos
	o.task.Job, o.task.Step, o.task.Shard = m.Task.Job, m.Task.Step, m.Task.Shard+uint64(i)
	o.msg.Fence, o.msg.Task, o.msg.Input = &o.fence, &o.task, b.inputs[i]
	o.msg.Kind, o.msg.Step, o.msg.Job, o.msg.Workflow, o.msg.Queue = m.Kind, m.Step, m.Job, m.Workflow, m.Queue
	o.msg.Attempt, o.msg.Headers, o.msg.Schedule, o.msg.TickMs, o.msg.Open, o.msg.Undone = m.Attempt, m.Headers, m.Schedule, m.TickMs, m.Open, m.Undone
	a := &o.attempt
	o.in = itemContext{b.all.ctx, a}
	a.session, a.msg, a.fence, a.ctx, a.cancel, a.of = b.all.session, &o.msg, f, &o.in, b.all.cancel, b
	return a
}

// run works on all items.
func (b *items) run() {
	var a *attempt
	defer func() {
		if a != nil { // runtime.Goexit in the function, as t.FailNow does
			b.turn(a, nil, a.outcome(nil, errGoexit), 0)
			b.all.session.begin(b.all)
		}
	}()
	began := time.Now()
	for a = b.turn(nil, nil, nil, 0); a != nil; {
		result, report := a.short(a.do())
		now := time.Now()
		a = b.turn(a, result, report, now.Sub(began))
		began = now
	}
	b.all.then = b.finish()
}

// short is outcome for a result that can travel with others: then there is no report.
func (a *attempt) short(result []byte, err error) ([]byte, *apiv1.Report) {
	if err != nil || len(result) == 0 || len(result) > itemMost {
		return nil, a.outcome(result, err)
	}
	if !a.msg.Open {
		if result, err = a.session.worker.client.seal(result); err != nil {
			return nil, a.outcome(nil, err)
		}
	}
	return result, nil
}

// turn takes how an item has ended, by its result or a report, and gives the next one; nil: there is none.
func (b *items) turn(a *attempt, result []byte, r *apiv1.Report, took time.Duration) *attempt {
	s := b.all.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if a != nil {
		b.over(a, result, r, took)
	} else if b.timer == nil {
		b.began = time.Now()
		b.timer = time.AfterFunc(prefetchHold, b.look)
	}
	b.now = nil
	if b.all.ctx.Err() != nil {
		b.giveBack()
	}
	if b.at < b.end {
		b.now, b.since = b.attempt(b.at), time.Now()
	}
	return b.now
}

// over takes the end of the item that has run. Precondition: mu is held.
func (b *items) over(a *attempt, result []byte, r *apiv1.Report, took time.Duration) {
	s := b.all.session
	if result != nil && s.out.all[a.fence] != nil { // its lines count before its report
		r = &apiv1.Report{Fence: a.msg.Fence, Task: a.msg.Task, Outcome: &apiv1.Report_Result{Result: &apiv1.Value{Inline: result}}}
		result = nil
	}
	o := succeeded
	if result == nil {
		o = outcomeOf(r)
	}
	if c := s.tallies[a.msg.Kind]; c != nil {
		c.add(o, took)
	}
	delete(s.progress, a.fence)
	if !a.over.CompareAndSwap(false, true) { // handed back meanwhile
		b.flush()
		b.at++
		return
	}
	if result != nil {
		b.results = append(b.results, result)
		b.size += len(result)
		if b.at++; b.size > itemsMost {
			b.flush()
		}
		return
	}
	b.flush()
	b.at++
	if r != nil {
		s.post(a.fence, r)
	}
}

// flush reports the results that there are. Precondition: mu is held.
func (b *items) flush() {
	if n := len(b.results); n > 0 {
		from := b.at - n
		b.all.session.post(b.fence(from), &apiv1.Report{Fence: b.fence(from).proto(), Task: taskAfter(b.all.msg.Task, from), Items: b.results})
		b.results, b.size = nil, 0
	}
}

// held lists the leases of which the leader has heard nothing. Precondition: mu is held.
func (b *items) held() (all []*apiv1.Fence) {
	for i := b.at - len(b.results); i < b.end; i++ {
		if !b.lost[i] && !(i == b.at && b.now != nil && b.now.over.Load()) {
			all = append(all, b.fence(i).proto())
		}
	}
	return all
}

// rest is the first item that has not begun. Precondition: mu is held.
func (b *items) rest() int {
	if b.now != nil {
		return b.at + 1
	}
	return b.at
}

// giveBack hands back what has not begun. Precondition: mu is held.
func (b *items) giveBack() {
	for i := b.rest(); i < b.end; i++ {
		if !b.lost[i] {
			b.all.session.post(b.fence(i), b.released(i))
		}
	}
	b.forget()
}

// forget drops it without a word. Precondition: mu is held.
func (b *items) forget() { b.end = min(b.end, b.rest()) }

// release hands back what has no result, without the function's consent. Precondition: mu is held.
func (b *items) release() {
	b.flush()
	if b.now != nil && b.now.over.CompareAndSwap(false, true) {
		b.all.session.post(b.now.fence, b.released(b.at))
	}
	b.giveBack()
}

// look is for items that take longer than expected: neither results nor other items wait for them for long.
func (b *items) look() {
	s := b.all.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if b.now == nil {
		return
	}
	b.flush()
	if time.Since(b.since) < prefetchHold {
		b.timer.Reset(prefetchHold)
	} else if b.rest() < b.end {
		b.giveBack()
		if l := b.all.lane; l != nil {
			l.slower()
		}
	}
}

// finish frees the slot. It returns the attempt that gets it.
func (b *items) finish() (next *attempt) {
	s := b.all.session
	s.mu.Lock()
	defer s.mu.Unlock()
	b.timer.Stop()
	b.flush()
	delete(s.running, b.all.fence)
	if l := b.all.lane; l != nil && b.all.begun {
		l.n += b.at - 1 // next counts one
	}
	next = s.next(b.all, time.Since(b.began))
	s.checkQuiet()
	b.all.cancel(nil)
	return next
}

// revoke is session.revoke for an item. Precondition: mu is held.
func (b *items) revoke(f fence, cause error) {
	s, i := b.all.session, int(f.pos-b.all.fence.pos)
	lost := errors.Is(cause, ErrLeaseLost)
	if lost {
		if b.lost == nil {
			b.lost = map[int]bool{}
		}
		b.lost[i] = true
	}
	switch {
	case s.withdraw(b.all):
		s.handBack(b.all)
	case i < b.at: // it has a result, and the leader says what becomes of that
	default:
		if lost && b.now != nil && i == b.at {
			b.now.gone.Store(true)
			s.vacate(b.all)
		}
		b.all.cancel(cause)
		s.watch(b.all)
	}
}

// itemsOf finds the items that one belongs to; nil: it came alone. Precondition: mu is held.
func (s *session) itemsOf(f fence) *items {
	for _, a := range s.running {
		if b := a.items; b != nil && f.index == a.fence.index && f.pos >= a.fence.pos && f.pos < a.fence.pos+uint32(len(b.inputs)) {
			return b
		}
	}
	return nil
}

// runs reports whether an attempt has not ended. Precondition: mu is held.
func (s *session) runs(a *attempt) bool {
	if a.of != nil {
		return a.of.now == a
	}
	return s.running[a.fence] == a
}

// apart reports each result by itself. Precondition: mu is held.
func (s *session) apart(r *apiv1.Report) {
	f := fenceOf(r.Fence)
	for i, result := range r.Items {
		s.post(f.after(i), &apiv1.Report{Fence: f.after(i).proto(), Task: taskAfter(r.Task, i), Outcome: &apiv1.Report_Result{Result: &apiv1.Value{Inline: result}}})
	}
}
