package kernel_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/big"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// naive is a reference implementation of docs/internals/scheduling.md that shares no code with the
// dispatcher. It scans every task for every grant, and keeps the start time of every attempt.
type naive struct {
	now      int64
	order    int
	queues   []*naiveQueue // in the order of their IDs
	tasks    []*naiveTask  // queued, running or in backoff
	sessions []*naiveSession
	limits   []*naiveLimit
	pauses   map[[2]string]int64 // end of a rate-limit pause, by task type and fairness key
}

type naiveQueue struct {
	name    string
	paused  bool
	ageing  int64
	weights map[string]uint64
	vtime   uint64
	tags    map[string]uint64 // virtual time of each fairness key in use, and of "" while any other is
}

type naiveTask struct {
	id         record.JobID
	q          *naiveQueue
	kind, part string
	prio       int64 // 0-9
	order      int   // sequence number of its place in the queue
	since      int64
	waiting    bool
	noPrefetch bool  // something depends on its start time, so it must not be prefetched
	due        int64 // end of its retry backoff, or 0
}

type naiveLease struct {
	task    *naiveTask
	g       txn.Grant
	revoked bool
}

type naiveSession struct {
	id       uint64
	kinds    []string
	queues   []string
	slots    []uint64 // slots per queue, or the queues' weights if slots are shared
	shared   uint64
	strict   bool
	draining bool
	away     bool
	pass     uint64
	passes   []uint64
	prefetch []uint64 // prefetch allowance per queue
	leases   []*naiveLease
}

type naiveLimit struct {
	l     *fsmpb.Limit
	tat   map[string]*big.Rat
	times map[string][]int64
}

func (l *naiveLimit) on(q, kind string) bool {
	if l.l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE {
		return l.l.Name == q
	}
	return l.l.Name == kind
}

func (l *naiveLimit) key(part string) string {
	if l.l.PerPartition {
		return part
	}
	return ""
}

func (l *naiveLimit) interval() *big.Rat { return big.NewRat(l.l.PeriodMs, int64(l.l.N)) }

// room reports whether a limit allows one more start for a fairness key.
func (n *naive) room(l *naiveLimit, part string) bool {
	key := l.key(part)
	switch l.l.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		held := uint64(0)
		for _, s := range n.sessions {
			for _, x := range s.leases {
				if l.on(x.task.q.name, x.task.kind) && l.key(x.task.part) == key {
					held++
				}
			}
		}
		return held < l.l.N
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		begun := uint64(0)
		for _, at := range l.times[key] {
			if at > n.now-l.l.PeriodMs {
				begun++
			}
		}
		return begun < l.l.N
	}
	tat := l.tat[key]
	if tat == nil {
		return true
	}
	early := new(big.Rat).Sub(tat, big.NewRat(n.now, 1))
	slack := new(big.Rat).Mul(l.interval(), big.NewRat(int64(max(1, l.l.Burst))-1, 1))
	return early.Cmp(slack) <= 0
}

// recordStart counts a start against a limit.
func (n *naive) recordStart(l *naiveLimit, part string) {
	key := l.key(part)
	l.times[key] = append(l.times[key], n.now)
	at := big.NewRat(n.now, 1)
	if t := l.tat[key]; t != nil && t.Cmp(at) > 0 {
		at = t
	}
	l.tat[key] = new(big.Rat).Add(at, l.interval())
}

// bringForward applies a changed rate: at worst, a key has just used up its whole burst.
func (l *naiveLimit) bringForward(now int64) {
	spent := new(big.Rat).Mul(l.interval(), big.NewRat(int64(max(1, l.l.Burst)), 1))
	spent.Add(spent, big.NewRat(now, 1))
	for key, tat := range l.tat {
		if tat.Cmp(spent) > 0 {
			l.tat[key] = spent
		}
	}
}

// open reports whether no pause or limit holds a task back.
func (n *naive) open(t *naiveTask) bool {
	if t.q.paused || n.pauses[[2]string{t.kind, t.part}] > n.now {
		return false
	}
	for _, l := range n.limits {
		if l.on(t.q.name, t.kind) && !n.room(l, t.part) {
			return false
		}
	}
	return true
}

func (t *naiveTask) rank() int64 { return t.since + t.prio*t.q.ageing }

// first returns the next task of a queue that any of the sessions can run, or nil.
func (n *naive) first(q *naiveQueue, sessions []*naiveSession) *naiveTask {
	var can []*naiveTask
	for _, t := range n.tasks {
		if t.q == q && t.waiting && n.open(t) && slices.ContainsFunc(sessions, t.suits) {
			can = append(can, t)
		}
	}
	level := make(map[int64]int64)
	for _, t := range can {
		own := int64(0)
		if d := t.rank() - n.now; d > 0 {
			own = min((d+q.ageing-1)/q.ageing, t.prio)
		}
		if old, ok := level[t.prio]; !ok || own < old {
			level[t.prio] = own
		}
	}
	if len(can) == 0 {
		return nil
	}
	return slices.MinFunc(can, func(x, y *naiveTask) int {
		return cmp.Or(cmp.Compare(level[x.prio], level[y.prio]), cmp.Compare(q.tags[x.part], q.tags[y.part]),
			cmp.Compare(x.rank(), y.rank()), cmp.Compare(x.order, y.order))
	})
}

func (n *naive) inUse(q *naiveQueue, part string) bool {
	return slices.ContainsFunc(n.tasks, func(t *naiveTask) bool { return t.q == q && t.part == part && t.waiting }) ||
		n.leased(q, part)
}

func (n *naive) leased(q *naiveQueue, part string) bool {
	return slices.ContainsFunc(n.sessions, func(s *naiveSession) bool {
		return slices.ContainsFunc(s.leases, func(l *naiveLease) bool { return l.task.q == q && l.task.part == part })
	})
}

// wait puts a task in its queue. A task that comes back from a worker keeps its old place.
func (n *naive) wait(t *naiveTask, back bool) {
	if !back {
		n.order++
		t.order, t.since = n.order, n.now
	}
	others := slices.ContainsFunc(n.tasks, func(o *naiveTask) bool { return o.q == t.q && o.part == t.part && o.waiting })
	if _, fair := t.q.tags[t.part]; !others && (t.part != "" || fair || len(t.q.tags) > 0) {
		t.q.tags[t.part] = max(t.q.tags[t.part], t.q.vtime)
	}
	t.waiting, t.due = true, 0
}

func (n *naive) grant(t *naiveTask, s *naiveSession) string {
	t.waiting = false
	named := false
	for part := range t.q.tags {
		named = named || part != ""
	}
	if named {
		t.q.vtime = max(t.q.vtime, t.q.tags[t.part])
		t.q.tags[t.part] += (1 << 20) / max(1, t.q.weights[t.part])
	}
	for _, l := range n.limits {
		if l.on(t.q.name, t.kind) {
			n.recordStart(l, t.part)
		}
	}
	s.leases = append(s.leases, &naiveLease{task: t})
	if i := slices.Index(s.queues, t.q.name); s.shared > 0 && !s.strict {
		s.pass = max(s.pass, s.passes[i])
		s.passes[i] = s.pass + (1<<20)/s.slots[i]
	}
	return fmt.Sprintf("%s to %d", t.id, s.id)
}

func (s *naiveSession) used(q string) (used uint64) {
	for _, l := range s.leases {
		if l.task.q.name == q {
			used++
		}
	}
	return used
}

// free returns how many more tasks of a queue the session can lease, including prefetch.
func (s *naiveSession) free(q string) uint64 {
	i := slices.Index(s.queues, q)
	switch {
	case s.draining || s.away || i < 0:
		return 0
	case s.shared > 0:
		return s.shared - min(s.shared, uint64(len(s.leases)))
	}
	return s.slots[i] + s.prefetch[i] - min(s.slots[i]+s.prefetch[i], s.used(q))
}

func (t *naiveTask) suits(s *naiveSession) bool { return slices.Contains(s.kinds, t.kind) }

// mayPrefetch reports whether a queue's tasks may wait in workers. They may not if a limit or a
// deadline depends on when one of them starts.
func (n *naive) mayPrefetch(q *naiveQueue) bool {
	return !slices.ContainsFunc(n.tasks, func(t *naiveTask) bool {
		return t.q == q && t.waiting && (t.noPrefetch || slices.ContainsFunc(n.limits,
			func(l *naiveLimit) bool { return l.on(q.name, t.kind) }))
	})
}

// idle returns how many more tasks of a queue the session could start at once.
func (s *naiveSession) idle(q string) uint64 {
	n := s.slots[slices.Index(s.queues, q)]
	return n - min(n, s.used(q))
}

// freer reports whether s is preferred to o for a task of the queue.
func (s *naiveSession) freer(o *naiveSession, q string) bool {
	return s.idle(q) > o.idle(q) || (s.idle(q) == o.idle(q) && s.free(q) > o.free(q))
}

// match makes all possible grants and returns them in order.
func (n *naive) match() (grants []string) {
	// A grant to shared slots can remove the task that prevented prefetching, so repeat.
	for {
		own, shared := n.matchOwn(), n.matchShared()
		grants = append(append(grants, own...), shared...)
		if len(shared) == 0 {
			return grants
		}
	}
}

// matchOwn makes the grants to sessions that have slots per queue.
func (n *naive) matchOwn() (grants []string) {
	for {
		var best *naiveTask
		var takers []*naiveSession
		for _, q := range n.queues {
			var own []*naiveSession
			for _, s := range n.sessions {
				if s.shared == 0 && s.free(q.name) > 0 && (s.idle(q.name) > 0 || n.mayPrefetch(q)) {
					own = append(own, s)
				}
			}
			t := n.first(q, own)
			if t != nil && (best == nil || (n.hasTaskLimit() && cmp.Or(cmp.Compare(t.rank(), best.rank()),
				cmp.Compare(t.order, best.order)) < 0)) {
				best, takers = t, own
			}
		}
		if best == nil {
			return grants
		}
		var taker *naiveSession
		for _, s := range takers {
			if best.suits(s) && (taker == nil || s.freer(taker, best.q.name)) {
				taker = s
			}
		}
		grants = append(grants, n.grant(best, taker))
	}
}

// matchShared makes the grants to sessions whose queues share their slots.
func (n *naive) matchShared() (grants []string) {
	done := make(map[*naiveSession]bool)
	for {
		var s *naiveSession
		for _, o := range n.sessions {
			if o.shared > 0 && !done[o] && o.free(o.queues[0]) > 0 && (s == nil || o.free(o.queues[0]) > s.free(s.queues[0])) {
				s = o
			}
		}
		if s == nil {
			return grants
		}
		if t := n.nextOf(s); t != nil {
			grants = append(grants, n.grant(t, s))
		} else {
			done[s] = true
		}
	}
}

// hasTaskLimit reports whether queues compete for a limit on a task type.
func (n *naive) hasTaskLimit() bool {
	return slices.ContainsFunc(n.limits, func(l *naiveLimit) bool { return l.l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_TASK })
}

func (n *naive) nextOf(s *naiveSession) *naiveTask {
	order := make([]int, len(s.queues))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(x, y int) int {
		if s.strict {
			return cmp.Compare(s.slots[y], s.slots[x])
		}
		return cmp.Compare(max(s.passes[x], s.pass), max(s.passes[y], s.pass))
	})
	for _, i := range order {
		if t := n.first(n.queue(s.queues[i]), []*naiveSession{s}); t != nil {
			return t
		}
	}
	return nil
}

func (n *naive) queue(name string) *naiveQueue {
	return n.queues[slices.IndexFunc(n.queues, func(q *naiveQueue) bool { return q.name == name })]
}

// fire requeues the tasks whose backoff has elapsed.
func (n *naive) fire() {
	var due []*naiveTask
	for _, t := range n.tasks {
		if t.due > 0 && t.due <= n.now {
			due = append(due, t)
		}
	}
	slices.SortFunc(due, func(x, y *naiveTask) int { return cmp.Or(cmp.Compare(x.due, y.due), bytes.Compare(x.id[:], y.id[:])) })
	for _, t := range due {
		n.wait(t, false)
	}
}

// forget drops the fairness keys that are unused at the end of an entry.
func (n *naive) forget() {
	for _, q := range n.queues {
		named := false
		for part := range q.tags {
			if part != "" && !n.inUse(q, part) {
				delete(q.tags, part)
			} else if part != "" {
				named = true
			}
		}
		if !named {
			q.vtime = 0
			clear(q.tags)
		}
	}
}
