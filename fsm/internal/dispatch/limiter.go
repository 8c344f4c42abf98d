package dispatch

import (
	"cmp"
	"math/bits"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/ordered"
	"github.com/fanfold/fanfold/fsm/record"
)

// Limiter is the state of a limit, overall or for one fairness key. It is removed when a new one
// would allow the same (expire).
type Limiter struct {
	limit *Limit
	Name  string // of the partition; "" also for the whole

	// RATE: the theoretical arrival time of the next attempt (GCRA), in units of 1/n ms, so that a rate
	// that does not divide the period is exact; n as it was when tat was computed.
	Tat, N uint64

	// WINDOW: when attempts began, oldest first, and how many in all.
	Times []WindowBucket
	Total uint64

	// CONCURRENCY: leases. Derived from them, not stored.
	Held   uint64
	parked []*wakeup // lanes that wait for one of them to end

	Expires int64 // RATE, WINDOW
}

type WindowBucket struct {
	Ms int64
	N  uint64
}

// blockage describes limits without room: until a time, or until a lease ends.
type blockage struct {
	blocked bool
	until   int64    // the latest time of those that end by time
	limiter *Limiter // one that ends with a lease
}

// Room reports whether one more attempt may begin now; else when, or 0 when a lease has to end.
func (s *Limiter) Room(now int64) (ok bool, until int64) {
	switch s.limit.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		return s.Held < s.limit.N, 0
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		return s.roomInWindow(now)
	}
	slack := (s.limit.Burst - 1) * uint64(s.limit.Period)
	tat := s.arrival(now)
	if tat-cappedTime(now)*s.limit.N <= slack {
		return true, 0
	}
	return false, int64(ceilDiv(tat-slack, s.limit.N))
}

// maxArrival caps a theoretical arrival time at the largest clock in units of the largest n. A used
// burst can lie centuries ahead, and further after n has changed.
const maxArrival = 1 << 63

// arrival is the theoretical arrival time in units of the limit's present n, not before now.
func (s *Limiter) arrival(now int64) uint64 {
	tat := s.Tat
	if s.N != s.limit.N && s.N > 0 {
		hi, lo := bits.Mul64(tat, s.limit.N)
		if hi >= s.N {
			return maxArrival
		}
		var rest uint64
		if tat, rest = bits.Div64(hi, lo, s.N); rest > 0 {
			tat++
		}
	}
	return max(min(tat, maxArrival), cappedTime(now)*s.limit.N)
}

// ApplyRaisedRate applies a raised rate at once, by capping the debt at one burst. Otherwise, after
// one an hour, the next attempt could be an hour away whatever the new rate.
func (d *Dispatcher) ApplyRaisedRate(s *Limiter) {
	spent := cappedTime(d.state.NowMS)*s.limit.N + s.limit.Burst*uint64(s.limit.Period)
	if s.arrival(d.state.NowMS) <= spent {
		return
	}
	s.Tat, s.N = spent, s.limit.N
	d.records.Set(record.KeyLimiter(s.limit.ID, s.Name), EncodeRate(s.Tat, s.N))
	d.SetExpiry(s)
}

// cappedTime caps the time at the year 2248, so that products with it do not overflow.
func cappedTime(now int64) uint64 { return uint64(min(max(now, 0), 1<<43)) }

func ceilDiv(a, b uint64) uint64 { return (a + b - 1) / b }

func (s *Limiter) roomInWindow(now int64) (ok bool, until int64) {
	live := s.Total
	for _, b := range s.Times {
		if b.Ms > now-s.limit.Period {
			if live < s.limit.N {
				return true, 0
			}
			if live-b.N < s.limit.N {
				return false, b.Ms + s.limit.Period
			}
		}
		live -= b.N
	}
	return true, 0
}

// countAttempt counts an attempt that begins now.
func (d *Dispatcher) countAttempt(s *Limiter) {
	switch s.limit.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		s.Held++
		return
	case fsmpb.LimitKind_LIMIT_KIND_RATE:
		s.Tat, s.N = s.arrival(d.state.NowMS)+uint64(s.limit.Period), s.limit.N
		d.records.Set(record.KeyLimiter(s.limit.ID, s.Name), EncodeRate(s.Tat, s.N))
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		gone := 0
		for gone < len(s.Times) && s.Times[gone].Ms <= d.state.NowMS-s.limit.Period {
			s.Total -= s.Times[gone].N
			d.records.Del(record.KeyBegan(s.limit.ID, s.Name, s.Times[gone].Ms))
			gone++
		}
		s.Times = s.Times[gone:]
		if n := len(s.Times); n == 0 || s.Times[n-1].Ms != d.state.NowMS {
			s.Times = append(s.Times, WindowBucket{Ms: d.state.NowMS})
		}
		last := &s.Times[len(s.Times)-1]
		last.N++
		s.Total++
		d.records.Set(record.KeyBegan(s.limit.ID, s.Name, d.state.NowMS), record.EncodeCount(last.N))
	}
	d.SetExpiry(s)
}

// Expiry is the time at which a limiter, or with Limit 0 the pause of a kind, is removed.
type Expiry struct {
	At          int64
	Limit, kind uint32
	Name        string
}

func newExpiries() ordered.Set[Expiry] {
	return ordered.New(16, func(x, y Expiry) bool {
		return cmp.Or(cmp.Compare(x.At, y.At), cmp.Compare(x.Limit, y.Limit), cmp.Compare(x.kind, y.kind), cmp.Compare(x.Name, y.Name)) < 0
	})
}

func (d *Dispatcher) SetExpiry(s *Limiter) {
	if s.Expires > 0 {
		d.Expiries.Delete(Expiry{At: s.Expires, Limit: s.limit.ID, Name: s.Name})
	}
	if s.limit.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE {
		s.Expires = int64(ceilDiv(s.Tat, s.N))
	} else {
		s.Expires = s.Times[len(s.Times)-1].Ms + s.limit.Period
	}
	d.Expiries.ReplaceOrInsert(Expiry{At: s.Expires, Limit: s.limit.ID, Name: s.Name})
}

// maxExpiries limits what one entry removes.
const maxExpiries = 1000

// ExpireLimiters removes limiters that would allow what a fresh one does, and pauses that are over.
func (d *Dispatcher) ExpireLimiters() {
	for n := 0; n < maxExpiries; n++ {
		e, ok := d.Expiries.Min()
		if !ok || e.At > d.state.NowMS {
			return
		}
		d.Expiries.DeleteMin()
		if e.Limit == 0 {
			delete(d.pauses, pauseKey{e.kind, e.Name})
			d.records.Del(record.KeyPause(e.kind, e.Name))
			continue
		}
		l := d.limitByID(e.Limit)
		s := l.States[e.Name]
		if l.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE {
			d.records.Del(record.KeyLimiter(l.ID, s.Name))
		}
		for _, b := range s.Times {
			d.records.Del(record.KeyBegan(l.ID, s.Name, b.Ms))
			n++
		}
		delete(l.States, e.Name)
	}
}

// State returns the limiter of a fairness key, which it creates if necessary.
func (l *Limit) State(partition string) *Limiter {
	if !l.Per {
		partition = ""
	}
	s := l.States[partition]
	if s == nil {
		s = &Limiter{limit: l, Name: partition}
		l.States[partition] = s
	}
	return s
}

// acquireLimits counts a grant in every limit that applies to it.
func (d *Dispatcher) acquireLimits(q *Queue, kind uint32, partition string) {
	for _, l := range q.limits {
		d.countAttempt(l.State(partition))
	}
	for _, l := range d.names.Kinds[kind].limits {
		d.countAttempt(l.State(partition))
	}
}

// releaseLimits counts the end of a lease, and wakes what waited for it.
func (d *Dispatcher) releaseLimits(q *Queue, l *Lease) {
	k := d.names.Kinds[l.Kind]
	if len(q.limits)+len(k.limits) == 0 {
		return
	}
	name := d.partitionName(l.Part)
	for _, all := range [][]*Limit{q.limits, k.limits} {
		for _, l := range all {
			if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				d.releaseConcurrency(l.State(name))
			}
		}
	}
}

func (d *Dispatcher) releaseConcurrency(s *Limiter) {
	s.Held--
	for len(s.parked) > 0 {
		lane := s.parked[len(s.parked)-1].lane
		d.unpark(lane)
		d.reposition(lane)
		d.Look(d.names.Queues[lane.queue])
	}
	if s.Held == 0 {
		delete(s.limit.States, s.Name)
	}
	// Plain lanes are never parked, so their queues are marked here. There may be very many queues:
	// only a limit that was full has throttled any, and only those with a task and a worker.
	if s.Name == "" && s.limit.Scope != fsmpb.LimitScope_LIMIT_SCOPE_QUEUE && s.Held+1 == s.limit.N {
		queues := d.queuesOf(s.limit)
		d.work.Visits += len(queues)
		for _, id := range queues {
			if q := d.names.Queues[id]; q.Pending > 0 && len(q.slotGroups) > 0 {
				d.Look(q)
			}
		}
	}
}

func (d *Dispatcher) partitionName(id uint64) string {
	if p := d.partitions[id]; p != nil {
		return p.Name
	}
	return ""
}

// overallLimits reports which overall limits of a queue and a kind are full.
func (d *Dispatcher) overallLimits(q *Queue, k *Kind) (f blockage) {
	f.add(q.limits, false, "", d.state.NowMS)
	f.add(k.limits, false, "", d.state.NowMS)
	return f
}

// partitionLimits reports which limits of one fairness key are full, including a handler's pause.
func (d *Dispatcher) partitionLimits(q *Queue, k *Kind, partition string) (f blockage) {
	f.add(q.limits, true, partition, d.state.NowMS)
	f.add(k.limits, true, partition, d.state.NowMS)
	if len(d.pauses) > 0 {
		if until := d.pauses[pauseKey{k.ID, partition}]; until > d.state.NowMS {
			f.blocked, f.until = true, max(f.until, until)
		}
	}
	return f
}

func (f *blockage) add(limits []*Limit, per bool, partition string, now int64) {
	for _, l := range limits {
		if l.Per != per {
			continue
		}
		s := l.States[partition]
		if s == nil {
			continue
		}
		if ok, until := s.Room(now); !ok {
			f.blocked, f.until = true, max(f.until, until)
			if until == 0 {
				f.limiter = s
			}
		}
	}
}

// pauseKey names a kind of task in one partition.
type pauseKey struct {
	kind      uint32
	partition string
}

// setPause replaces the end of a pause; old is 0 when there is none.
func (d *Dispatcher) setPause(key pauseKey, old, until int64) {
	if old > 0 {
		d.Expiries.Delete(Expiry{At: old, kind: key.kind, Name: key.partition})
	}
	d.pauses[key] = until
	d.Expiries.ReplaceOrInsert(Expiry{At: until, kind: key.kind, Name: key.partition})
}

// Throttled reports whether a limit or a pause holds back the tasks of a kind and a partition.
func (d *Dispatcher) Throttled(q *Queue, kind uint32, part uint64) bool {
	k := d.names.kindOfLane(kind)
	return d.overallLimits(q, k).blocked || d.partitionLimits(q, k, d.partitionName(part)).blocked
}

// HasLimits reports whether any limit applies to the tasks of a kind in a queue.
func (d *Dispatcher) HasLimits(queue, kind uint32) bool {
	return len(d.names.Queues[queue].limits)+len(d.names.kindOfLane(kind).limits) > 0
}

// DropExpiry cancels the expiry of a limiter whose limit is removed.
func (d *Dispatcher) DropExpiry(s *Limiter) {
	d.Expiries.Delete(Expiry{At: s.Expires, Limit: s.limit.ID, Name: s.Name})
}

// PauseKind stops the grants of a kind of task in a partition until a time, unless they are paused
// for longer already.
func (d *Dispatcher) PauseKind(kind uint32, part uint64, until int64) {
	key := pauseKey{kind, d.partitionName(part)}
	if old := d.pauses[key]; until > old {
		d.setPause(key, old, until)
		d.records.Set(record.KeyPause(key.kind, key.partition), EncodePause(until))
	}
}

// DropPauses ends the pauses that the handlers of a namespace have asked for.
func (d *Dispatcher) DropPauses(namespace string) {
	for key, until := range d.pauses { // Order-independent: each pause has its own key and expiry.
		if d.names.Kinds[key.kind].Namespace == namespace {
			delete(d.pauses, key)
			d.Expiries.Delete(Expiry{At: until, kind: key.kind, Name: key.partition})
			d.records.Del(record.KeyPause(key.kind, key.partition))
		}
	}
}
