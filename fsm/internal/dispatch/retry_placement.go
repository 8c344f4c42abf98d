package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/workerrank"
)

// A worker that fails quickly always has the most free slots, so the usual choice would give it
// every retry. Ejecting it would also eject healthy workers when a task fails everywhere. Instead,
// retries prefer the worker with the fewest consecutive failures, and wait a while for a busy one
// that has none. First attempts still go anywhere, which is how a repaired worker clears its record.
//
// A worker that never gets the task has no failures either, and may be busy for hours.
// So a retry waits only for one that is running the task or has just completed it.

const (
	// maxRetryCandidates is how many free workers of a pool a retry considers.
	maxRetryCandidates = 32
	// A worker is avoided for a second per failure, up to maxAvoidSeconds. After that it gets a retry
	// again, so that a task which fails everywhere uses up its attempts.
	maxAvoidSeconds = 60
	// recentSuccessMS is how long after a success a worker is worth waiting for.
	recentSuccessMS = 60_000
	// successStepMS is how often the time of a worker's repeated successes is stored.
	successStepMS = 1000
	// recheckMS is how soon a retry that waits for a busy worker looks for a free one again.
	recheckMS = 2000
	// recheckSpacingMS limits the rechecks of one kind of task to 500 a second.
	recheckSpacingMS = 2
)

// Failures describes a session's consecutive failed attempts of one kind of task.
type Failures struct {
	Kind            uint32
	Count           uint64
	FirstMS, LastMS int64
}

func (s *Session) findFailures(kind uint32) (int, bool) {
	return slices.BinarySearchFunc(s.Failures, kind, func(f Failures, kind uint32) int { return cmp.Compare(f.Kind, kind) })
}

func (s *Session) failuresOf(kind uint32) Failures {
	if i, ok := s.findFailures(kind); ok {
		return s.Failures[i]
	}
	return Failures{}
}

// NoteFailure counts a failed attempt against its session.
func (d *Dispatcher) NoteFailure(s *Session, kind uint32) {
	if d.state.Version < meta.VersionRetryPlacement {
		return
	}
	i, ok := s.findFailures(kind)
	if !ok {
		s.Failures = slices.Insert(s.Failures, i, Failures{Kind: kind, FirstMS: d.state.NowMS})
		s.countAsFailing(kind, 1)
	}
	s.Failures[i].Count++
	s.Failures[i].LastMS = d.state.NowMS
	d.touchSession(s)
}

// NoteSuccess clears a session's failures of a kind, and remembers that it has completed one.
func (d *Dispatcher) NoteSuccess(s *Session, queue, kind uint32) {
	if d.state.Version >= meta.VersionTurns {
		r := d.names.ensureRoute(queue, kind)
		if r.SucceededOn != s.ID || d.state.NowMS >= r.SucceededMS+successStepMS {
			r.SucceededOn = s.ID
			r.SucceededMS = d.state.NowMS
			d.names.TouchKind(d.names.Kinds[kind])
		}
	}
	if i, ok := s.findFailures(kind); ok {
		s.Failures = slices.Delete(s.Failures, i, i+1)
		s.countAsFailing(kind, -1)
		d.touchSession(s)
	}
}

func (s *Session) countAsFailing(kind uint32, delta int) {
	if s.counted {
		for _, g := range s.pooled() {
			g.member.Pool().Health.AddFailing(kind, delta)
		}
	}
}

// PlaceRetry chooses the worker for the retry at the head of a lane. usual is the slot group that a
// first attempt would get. If waitMS is not 0, the retry should rather wait up to that long for a
// better worker.
//
// workerAtFault says that the task's last worker could not reach a service. Then any other is worth
// waiting for, even if it has never run the task, as with a job's single steps.
func (d *Dispatcher) PlaceRetry(from *Lane, usual *SlotGroup, workerAtFault bool) (best *SlotGroup, waitMS int64) {
	kind := from.kind & kindMask
	if usual.Session.failuresOf(kind).Count == 0 {
		return usual, 0
	}
	q := d.names.Queues[from.queue]
	search := retrySearch{d: d, queue: q.ID, kind: kind, prefetch: d.mayPrefetch(q), best: usual}
	healthy := false
	// A bad release is a pool of its own, so all pools count. Their order is not replicated.
	for _, pools := range []workerrank.List[*SlotGroup]{q.pools, q.sharedPools} {
		d.work.Visits += len(pools)
		for _, p := range pools {
			if p.Model.Session.offersLane(from.kind) {
				search.visit(p)
				healthy = healthy || p.Health.HasHealthy(kind)
			}
		}
	}
	f := search.best.Session.failuresOf(kind)
	avoided := f.Count > 0 && healthy && !search.incomplete && d.state.NowMS < f.LastMS+avoidMS(f.Count-1)
	if avoided && (d.state.Version < meta.VersionTurns || workerAtFault || d.runsElsewhere(from)) {
		return search.best, d.scheduleRecheck(d.names.Kinds[kind], avoidMS(f.Count))
	}
	return search.best, 0
}

// scheduleRecheck returns how long a deferred retry waits, at most limitMS. Nothing wakes it when a
// worker becomes free, which would need an index of such retries, so it looks again soon. Thousands
// of them would keep the leader busy that way. They take turns instead, and one of them still finds
// a free slot within milliseconds.
func (d *Dispatcher) scheduleRecheck(k *Kind, limitMS int64) (waitMS int64) {
	if d.state.Version < meta.VersionRetryRecheck {
		return limitMS
	}
	backlogMS := min(max(k.RecheckMS-d.state.NowMS, 0)+recheckSpacingMS, avoidMS(maxAvoidSeconds))
	k.RecheckMS = d.state.NowMS + backlogMS
	d.names.TouchKind(k)
	return min(max(backlogMS, recheckMS), limitMS)
}

// runsElsewhere reports whether a worker that could take a lane's tasks, and is not failing them,
// is running one or has just completed one.
func (d *Dispatcher) runsElsewhere(from *Lane) bool {
	k := d.names.kindOfLane(from.kind)
	healthy := func(s *Session) bool {
		return s != nil && s.Live() && s.offersLane(from.kind) && s.failuresOf(k.ID).Count == 0
	}
	r := k.findRoute(from.queue, k.ID)
	if r != nil && d.state.NowMS < r.SucceededMS+recentSuccessMS && healthy(d.sessions[r.SucceededOn]) {
		return true
	}
	for g := range k.running { // Order-independent: tests whether any worker matches.
		d.work.Visits++
		if g.Queue == from.queue && healthy(g.Session) {
			return true
		}
	}
	return false
}

func avoidMS(failures uint64) int64 { return 1000 * int64(min(failures, maxAvoidSeconds)) }

// retrySearch finds the free worker with the fewest failures, and among equals the first in rank.
type retrySearch struct {
	d           *Dispatcher
	queue, kind uint32
	prefetch    bool
	best        *SlotGroup
	incomplete  bool // a pool may have more free workers than were considered
}

func (r *retrySearch) visit(p *workerrank.Pool[*SlotGroup]) {
	seen := 0
	for member := range p.Free {
		r.d.work.Visits++
		g := member.Session.Group(r.queue)
		if !g.accepts(r.prefetch) { // nor do the rest, which have no more idle slots
			return
		}
		n, least := g.Session.failuresOf(r.kind).Count, r.best.Session.failuresOf(r.kind).Count
		if n < least || (n == least && g.poolRank().Before(r.best.poolRank())) {
			r.best = g
		}
		if n == 0 {
			return
		}
		seen++
		if seen == maxRetryCandidates {
			r.incomplete = true
			return
		}
	}
}

// maxOfferCandidates is how many free workers of a pool PlaceBy considers.
const maxOfferCandidates = 1000

// PlaceBy chooses the worker for the task at the head of a lane: the one with the highest score
// among those with a free slot. usual is the slot group that the task would otherwise get.
func (d *Dispatcher) PlaceBy(from *Lane, usual *SlotGroup, score func(*Session) uint64) *SlotGroup {
	q := d.names.Queues[from.queue]
	best, prefetch := usual, d.mayPrefetch(q)
	for _, p := range slices.Concat(q.pools, q.sharedPools) {
		d.work.Visits++
		if !p.Model.Session.offersLane(from.kind) {
			continue
		}
		seen := 0
		for member := range p.Free {
			g := member.Session.Group(q.ID)
			if seen == maxOfferCandidates || !g.accepts(prefetch) {
				break
			}
			seen++
			if cmp.Or(cmp.Compare(score(g.Session), score(best.Session)), cmp.Compare(g.Session.ID, best.Session.ID)) > 0 {
				best = g
			}
		}
		d.work.Visits += seen
	}
	return best
}
