package journal

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A call that a quota does not allow is queued in its entry. The function continues, so that it can
// still time out, cancel the call, or signal the children that it already has.

// quotaPollMS is how often a function with queued calls looks for room that other jobs have freed.
const quotaPollMS = 5_000

func isQueued(h *job.Journal, n uint64) bool {
	_, ok := slices.BinarySearch(h.Queued, n)
	return ok
}

// admitCalls starts or queues the calls that a write has appended. It reports whether any call of
// the function may be queued now.
func (f function) admitCalls(h *job.Journal, calls []call) (queued bool) {
	started := uint64(len(h.Running) - len(h.Queued) - len(calls))
	queued = len(h.Queued) > 0
	for _, c := range calls {
		queued = queued || (f.t.Since(meta.VersionAccounts) && !children.MayStart(f.t, f.j, started))
		if queued {
			f.enqueue(c)
		} else {
			f.startCall(h, c)
			started++
		}
	}
	return queued
}

func (f function) enqueue(c call) {
	h, e := f.header(), f.entry(c.number)
	e.Queued = &c.QueuedCall
	h.Queued, h.QueuedBytes = append(h.Queued, c.number), h.QueuedBytes+c.Size()
	payload.Claim(f.t, c.Input, f.j)
	f.t.Resize(f.j, int64(c.Size()))
	f.put(c.number, e)
	f.save(h)
}

// dequeue undoes enqueue for entry n. The caller drops the blob of the call's input.
func (f function) dequeue(n uint64, e *job.Entry) call {
	h, c := f.header(), call{n, *e.Queued}
	e.Queued = nil
	h.Queued, h.QueuedBytes = slices.DeleteFunc(h.Queued, func(other uint64) bool { return other == n }), h.QueuedBytes-c.Size()
	f.t.Resize(f.j, -int64(c.Size()))
	f.put(n, e)
	f.save(h)
	return c
}

// startQueued starts the queued calls that may start, and sets a timer for the others.
func (f function) startQueued() {
	for h := f.header(); len(h.Queued) > 0 && !h.Stopped && f.j.State != record.JobPaused; h = f.header() {
		n, unfinished := f.nextQueued(h)
		if !children.MayStart(f.t, f.j, unfinished) {
			f.lookAgainLater()
			return
		}
		c := f.dequeue(n, f.entry(n))
		f.startCall(h, c)
		f.dropBlob(c.Input)
		if f.t.Spent() {
			f.t.SetTimerSoon(record.TimerChildJobs, f.ref)
			return
		}
	}
}

func (f function) lookAgainLater() {
	if f.t.DiskPaused() {
		f.t.HoldTimer(record.TimerChildJobs, f.ref)
	} else if due := (f.t.Now/quotaPollMS + 1) * quotaPollMS; f.t.Get(record.KeyTimer(due, record.TimerChildJobs, f.ref)) == nil {
		f.t.SetTimer(due, record.TimerChildJobs, f.ref)
	}
}

// nextQueued returns the queued call to start next, and the number of unfinished children to report
// to the quota check. That number is 0 if the function waits only for queued calls. Its running
// children may then be waiting for the function, so the call must not wait for them to end.
func (f function) nextQueued(h *job.Journal) (n, unfinished uint64) {
	awaited := f.awaitedCalls(h)
	if len(awaited) == 0 || slices.ContainsFunc(awaited, func(n uint64) bool { return !isQueued(h, n) }) {
		return h.Queued[0], uint64(len(h.Running) - len(h.Queued))
	}
	n = slices.Min(awaited)
	if o, err := job.ParseOptions(f.entry(n).Queued.Options); err == nil && o.Unique != nil {
		return h.Queued[0], 0 // calls take a key in the order of the journal
	}
	return n, 0
}

// awaitedCalls returns the unfinished calls that a suspended function waits for.
func (f function) awaitedCalls(h *job.Journal) []uint64 {
	if f.task().State != record.TaskWaiting {
		return nil
	}
	all := slices.Clone(h.Awaited)
	if e := f.soleAwaited(h); e != nil {
		for _, c := range e.Cases {
			all = append(all, c.Entry)
		}
	}
	return slices.DeleteFunc(all, func(n uint64) bool { return !h.Runs(n) })
}
