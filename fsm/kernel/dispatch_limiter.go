package kernel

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
	l    *Limit
	Name string // of the partition; "" also for the whole

	// RATE: the theoretical arrival time of the next attempt (GCRA), in units of 1/n ms, so that a rate
	// that does not divide the period is exact; n as it was when tat was computed.
	Tat, N uint64

	// WINDOW: when attempts began, oldest first, and how many in all.
	Times []Began
	Total uint64

	// CONCURRENCY: leases. Derived from them, not stored.
	Held   uint64
	parked []*wake // lanes that wait for one of them to end

	Expires int64 // RATE, WINDOW
}

type Began struct {
	Ms int64
	N  uint64
}

// full describes limits without room: until a time, or until a lease ends.
type full struct {
	yes   bool
	until int64    // the latest time of those that end by time
	on    *Limiter // one that ends with a lease
}

// Room reports whether one more attempt may begin now; else when, or 0 when a lease has to end.
func (s *Limiter) Room(now int64) (ok bool, until int64) {
	switch s.l.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		return s.Held < s.l.N, 0
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		return s.roomInWindow(now)
	}
	slack := (s.l.Burst - 1) * uint64(s.l.Period)
	tat := s.arrival(now)
	if tat-clock(now)*s.l.N <= slack {
		return true, 0
	}
	return false, int64(ceilDiv(tat-slack, s.l.N))
}

// arrivalMax caps a theoretical arrival time at the largest clock in units of the largest n. A used
// burst can lie centuries ahead, and further after n has changed.
const arrivalMax = 1 << 63

// arrival is the theoretical arrival time in units of the limit's present n, not before now.
func (s *Limiter) arrival(now int64) uint64 {
	tat := s.Tat
	if s.N != s.l.N && s.N > 0 {
		hi, lo := bits.Mul64(tat, s.l.N)
		if hi >= s.N {
			return arrivalMax
		}
		var rest uint64
		if tat, rest = bits.Div64(hi, lo, s.N); rest > 0 {
			tat++
		}
	}
	return max(min(tat, arrivalMax), clock(now)*s.l.N)
}

// bringForward applies a raised rate at once, by capping the debt at one burst. Otherwise, after
// one an hour, the next attempt could be an hour away whatever the new rate.
func (d *dispatcher) bringForward(s *Limiter) {
	spent := clock(d.state.NowMS)*s.l.N + s.l.Burst*uint64(s.l.Period)
	if s.arrival(d.state.NowMS) <= spent {
		return
	}
	s.Tat, s.N = spent, s.l.N
	d.records.Set(record.KeyLimiter(s.l.ID, s.Name), encodeRate(s.Tat, s.N))
	d.SetExpiry(s)
}

// clock caps the time at the year 2248, so that products with it do not overflow.
func clock(now int64) uint64 { return uint64(min(max(now, 0), 1<<43)) }

func ceilDiv(a, b uint64) uint64 { return (a + b - 1) / b }

func (s *Limiter) roomInWindow(now int64) (ok bool, until int64) {
	live := s.Total
	for _, b := range s.Times {
		if b.Ms > now-s.l.Period {
			if live < s.l.N {
				return true, 0
			}
			if live-b.N < s.l.N {
				return false, b.Ms + s.l.Period
			}
		}
		live -= b.N
	}
	return true, 0
}

// take counts an attempt that begins now.
func (d *dispatcher) take(s *Limiter) {
	switch s.l.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		s.Held++
		return
	case fsmpb.LimitKind_LIMIT_KIND_RATE:
		s.Tat, s.N = s.arrival(d.state.NowMS)+uint64(s.l.Period), s.l.N
		d.records.Set(record.KeyLimiter(s.l.ID, s.Name), encodeRate(s.Tat, s.N))
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		gone := 0
		for gone < len(s.Times) && s.Times[gone].Ms <= d.state.NowMS-s.l.Period {
			s.Total -= s.Times[gone].N
			d.records.Del(record.KeyBegan(s.l.ID, s.Name, s.Times[gone].Ms))
			gone++
		}
		s.Times = s.Times[gone:]
		if n := len(s.Times); n == 0 || s.Times[n-1].Ms != d.state.NowMS {
			s.Times = append(s.Times, Began{Ms: d.state.NowMS})
		}
		last := &s.Times[len(s.Times)-1]
		last.N++
		s.Total++
		d.records.Set(record.KeyBegan(s.l.ID, s.Name, d.state.NowMS), record.EncodeCount(last.N))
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

func (d *dispatcher) SetExpiry(s *Limiter) {
	if s.Expires > 0 {
		d.Expiries.Delete(Expiry{At: s.Expires, Limit: s.l.ID, Name: s.Name})
	}
	if s.l.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE {
		s.Expires = int64(ceilDiv(s.Tat, s.N))
	} else {
		s.Expires = s.Times[len(s.Times)-1].Ms + s.l.Period
	}
	d.Expiries.ReplaceOrInsert(Expiry{At: s.Expires, Limit: s.l.ID, Name: s.Name})
}

// expireMax limits what one entry removes.
const expireMax = 1000

// expire removes limiters that would allow what a fresh one does, and pauses that are over.
func (d *dispatcher) expire() {
	for n := 0; n < expireMax; n++ {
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
		l := d.limit(e.Limit)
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
		s = &Limiter{l: l, Name: partition}
		l.States[partition] = s
	}
	return s
}

// took counts a grant in every limit that applies to it.
func (d *dispatcher) took(q *Queue, kind uint32, partition string) {
	for _, l := range q.limits {
		d.take(l.State(partition))
	}
	for _, l := range d.names.Kinds[kind].limits {
		d.take(l.State(partition))
	}
}

// gaveBack counts the end of a lease, and wakes what waited for it.
func (d *dispatcher) gaveBack(q *Queue, l *Lease) {
	k := d.names.Kinds[l.Kind]
	if len(q.limits)+len(k.limits) == 0 {
		return
	}
	name := d.partName(l.Part)
	for _, all := range [][]*Limit{q.limits, k.limits} {
		for _, l := range all {
			if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				d.freed(l.State(name))
			}
		}
	}
}

func (d *dispatcher) freed(s *Limiter) {
	s.Held--
	for len(s.parked) > 0 {
		lane := s.parked[len(s.parked)-1].lane
		d.unpark(lane)
		d.settle(lane)
		d.Look(d.names.Queues[lane.queue])
	}
	if s.Held == 0 {
		delete(s.l.States, s.Name)
	}
	// Plain lanes are never parked, so their queues are marked here. There may be very many queues:
	// only a limit that was full has throttled any, and only those with a task and a worker.
	if s.Name == "" && s.l.Scope != fsmpb.LimitScope_LIMIT_SCOPE_QUEUE && s.Held+1 == s.l.N {
		queues := d.queuesOf(s.l)
		d.work.Visits += len(queues)
		for _, id := range queues {
			if q := d.names.Queues[id]; q.Pending > 0 && len(q.slots) > 0 {
				d.Look(q)
			}
		}
	}
}

func (d *dispatcher) partName(id uint64) string {
	if p := d.parts[id]; p != nil {
		return p.Name
	}
	return ""
}

// whole reports which overall limits of a queue and a kind are full.
func (d *dispatcher) whole(q *Queue, k *Kind) (f full) {
	f.add(q.limits, false, "", d.state.NowMS)
	f.add(k.limits, false, "", d.state.NowMS)
	return f
}

// narrow reports which limits of one fairness key are full, including a handler's pause.
func (d *dispatcher) narrow(q *Queue, k *Kind, partition string) (f full) {
	f.add(q.limits, true, partition, d.state.NowMS)
	f.add(k.limits, true, partition, d.state.NowMS)
	if len(d.pauses) > 0 {
		if until := d.pauses[pauseKey{k.ID, partition}]; until > d.state.NowMS {
			f.yes, f.until = true, max(f.until, until)
		}
	}
	return f
}

func (f *full) add(limits []*Limit, per bool, partition string, now int64) {
	for _, l := range limits {
		if l.Per != per {
			continue
		}
		s := l.States[partition]
		if s == nil {
			continue
		}
		if ok, until := s.Room(now); !ok {
			f.yes, f.until = true, max(f.until, until)
			if until == 0 {
				f.on = s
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
func (d *dispatcher) setPause(key pauseKey, old, until int64) {
	if old > 0 {
		d.Expiries.Delete(Expiry{At: old, kind: key.kind, Name: key.partition})
	}
	d.pauses[key] = until
	d.Expiries.ReplaceOrInsert(Expiry{At: until, kind: key.kind, Name: key.partition})
}
