package journal

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// The cluster does not know which code a worker has, so it finds out by offering it the function.
// Two kinds of functions may need other code, and are listed so that a new worker finds them:
//
//   - A held one does not fit its journal. Its task is in RETRY, with a backoff of its own, so
//     cancellation, pause and job timeouts apply as usual.
//   - One that waits for signals while its job has others. Newer code may have a case for them,
//     and nothing else would dispatch it.
//
// A third list has the steps whose workers could not decode a signal; see signals.SetAside.

var holdBackoff = dag.Retry{FirstMS: 500, FactorMilli: 1500, CapMS: 5 * 60_000, JitterPercent: 30}

const (
	// offerDelayMS lets workers that start together share one pass over a list, and lets most waits
	// end by themselves.
	offerDelayMS      = 1000
	maxOfferDoublings = 8
	// A pass handles offerPage functions every offerPauseMS.
	offerPage    = 100
	offerPauseMS = 20
	// sessionsPerCost is how many sessions a search examines for one unit of the entry's budget.
	sessionsPerCost = 64
)

func (f function) keyIn(list byte) []byte {
	return job.KeyOffer(list, f.j.Plan.Steps[f.ref.Step].Kind, f.ref)
}

// unlist removes the function from both lists, and reports whether the header needs saving.
func (f function) unlist(h *job.Journal) (changed bool) {
	if h.Hold != nil {
		f.t.Del(f.keyIn(job.OfferHeld))
		h.Hold, changed = nil, true
	}
	if h.Unexpected {
		f.t.Del(f.keyIn(job.OfferUnexpected))
		h.Unexpected, changed = false, true
	}
	return changed
}

// hold ends the lease without counting an attempt, and offers the function again later. If the
// attempt has run a step, only a new worker or an operator causes another offer.
func (a attempt) hold(h *job.Journal, entry uint64, reason string, inStep bool) {
	t := a.t
	if h.Hold == nil {
		a.unlist(h)
		h.Hold = &job.Hold{SinceMS: t.Now}
		t.Set(a.keyIn(job.OfferHeld), nil)
	}
	x := h.Hold
	x.Entry, x.Reason, x.Worker, x.Session, x.OfferedMS = min(entry, h.Count+1), reason, a.session.Worker, a.session.ID, a.lease.GrantedMS
	x.Offers++
	x.InStep = x.InStep || inStep
	x.MeantFor = 0
	a.save(h)
	a.end()
	a.task().Crashes = 0 // a long hold must not add up the losses of unrelated workers
	delay := holdBackoff.DelayMS(min(x.Offers, 32), record.BigEndian.Uint64(a.ref.Job[8:])+t.Index)
	if x.InStep {
		delay = dag.MaxDurationMS
	}
	lease.EndStreak(t, a.j, a.ref, a.task())
	lease.EnterRetry(t, a.j, a.ref, a.task(), t.Now+delay)
}

// offerUnexpected handles a suspended function whose job has buffered signals that it does not wait
// for. Newer code may have a case for them, so the function is dispatched, with a growing delay,
// until the newest worker has run it. The result is the time of the next dispatch, or 0 if none is
// needed.
func (f function) offerUnexpected(h *job.Journal) (due int64) {
	if e := f.soleAwaited(h); e == nil || !f.mayGainCases(h, e) || !signals.HasBuffered(f.t, f.j) {
		return 0
	}
	if due = meta.SeqTimeMS(f.task().Seq) + offerDelayMS<<h.Offers; due > f.t.Now {
		return due
	}
	newest := f.newestWorker()
	h.Unexpected, h.Offers = true, min(h.Offers+1, maxOfferDoublings)
	if newest == 0 || newest == h.Seen {
		due, h.Offers = 0, 0
	}
	f.t.Set(f.keyIn(job.OfferUnexpected), nil)
	f.save(h)
	return due
}

// OpenSession is worker.OpenSession, and also offers the listed functions to the new worker.
func OpenSession(t *txn.Tx, c *fsmpb.OpenSession) txn.Answer {
	a := worker.OpenSession(t, c)
	startPasses(t, t.Env.Session(a.Session), job.OfferHeld)
	return a
}

// CloseSession is worker.CloseSession, after which another worker may be the newest.
func CloseSession(t *txn.Tx, c *fsmpb.CloseSession) txn.Answer {
	startPasses(t, t.Env.Session(c.Session), job.OfferUnexpected)
	return worker.CloseSession(t, c)
}

// startPasses starts a pass over the functions of a session, in the lists from the given one on.
func startPasses(t *txn.Tx, s *dispatch.Session, from byte) {
	if s == nil || !t.Since(meta.VersionHolds) {
		return
	}
	for low := job.KeyOffers(from, 0); ; {
		var first []byte
		t.Ascend(low, []byte{record.TagOffer + 1}, 1, func(k, _ []byte) { first = bytes.Clone(k) })
		if first == nil {
			return
		}
		t.Spend(txn.KeyCost)
		list, kind, _ := job.ParseOffer(first)
		if s.Runs(kind) {
			continuePass(t, (t.Now/offerDelayMS+1)*offerDelayMS, record.TaskRef{Step: kind, Shard: uint64(list)})
		}
		low = record.PrefixEnd(job.KeyOffers(list, kind))
	}
}

func continuePass(t *txn.Tx, due int64, at record.TaskRef) {
	if t.Get(record.KeyTimer(due, record.TimerOfferFunctions, at)) == nil {
		t.SetTimer(due, record.TimerOfferFunctions, at)
	}
}

// FireOffers continues a pass over a list; record.TimerOfferFunctions describes its position.
func FireOffers(t *txn.Tx, at record.TaskRef) {
	list := byte(at.Shard)
	prefix := job.KeyOffers(list, at.Step)
	var page []record.TaskRef
	t.Ascend(record.PrefixEnd(append(prefix, at.Job[:]...)), record.PrefixEnd(prefix), offerPage, func(k, _ []byte) {
		_, _, ref := job.ParseOffer(k)
		page = append(page, ref)
	})
	for _, ref := range page {
		t.Spend(3 * txn.KeyCost)
		switch j := t.Job(ref.Job); {
		case j == nil || j.State.Ended(): // a quarantine may have left it behind
			t.Del(job.KeyOffer(list, at.Step, ref))
		case list == job.OfferSetAside:
			if (function{t, j, ref}).newestWorker() != 0 {
				signals.OfferAgain(t, j)
			}
		case list == job.OfferUnexpected:
			t.SetTimerSoon(record.TimerChildJobs, ref)
		case j.Steps[ref.Step].State == record.TaskRetry && function{t, j, ref}.aimAtNewWorker():
			t.ClearTimer(j.Steps[ref.Step].Due, record.TimerBackoff, ref)
			lease.FireRetry(t, ref)
		}
		at.Job = ref.Job
		if list == job.OfferSetAside && t.Spent() { // it moves values
			continuePass(t, t.Now+offerPauseMS, at)
			return
		}
	}
	if len(page) == offerPage {
		continuePass(t, t.Now+offerPauseMS, at)
	}
}

// aimAtNewWorker reports whether a pass should offer a held function. One that was held within a step
// is offered only if a worker has started since, and then only to such a worker.
func (f function) aimAtNewWorker() bool {
	if !f.t.Since(meta.VersionBegunSteps) {
		return true
	}
	h := f.header()
	if h.Hold == nil || !h.Hold.InStep {
		return true
	}
	newest := f.t.Env.Session(f.newestWorker())
	if newest == nil || !h.Hold.IsNew(newest.ID, newest.OpenedMS) {
		return false
	}
	h.Hold.MeantFor = newest.ID
	f.save(h)
	return true
}

// newestWorker returns the latest live session that could run the function, or 0.
func (f function) newestWorker() uint64 {
	sp := &f.j.Plan.Steps[f.ref.Step]
	newest, examined := f.t.Env.NewestWorker(sp.Queue, sp.Kind, f.j.Opts.GetVersion())
	f.t.Spend(examined / sessionsPerCost)
	return newest
}
