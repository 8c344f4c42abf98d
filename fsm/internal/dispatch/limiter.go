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
	L    *Limit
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

// blockage describes limits without room: until a time, or until a lease ends.
type blockage struct {
	Yes   bool
	until int64    // the latest time of those that end by time
	on    *Limiter // one that ends with a lease
}

// Room reports whether one more attempt may begin now; else when, or 0 when a lease has to end.
func (s *Limiter) Room(now int64) (ok bool, until int64) {
	switch s.L.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		return s.Held < s.L.N, 0
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		return s.roomInWindow(now)
	}
	slack := (s.L.Burst - 1) * uint64(s.L.Period)
	tat := s.arrival(now)
	if tat-clock(now)*s.L.N <= slack {
		return true, 0
	}
	return false, int64(ceilDiv(tat-slack, s.L.N))
}

// arrivalMax caps a theoretical arrival time at the largest clock in units of the largest n. A used
// burst can lie centuries ahead, and further after n has changed.
const arrivalMax = 1 << 63

// arrival is the theoretical arrival time in units of the limit's present n, not before now.
func (s *Limiter) arrival(now int64) uint64 {
	tat := s.Tat
	if s.N != s.L.N && s.N > 0 {
		hi, lo := bits.Mul64(tat, s.L.N)
		if hi >= s.N {
			return arrivalMax
		}
		var rest uint64
		if tat, rest = bits.Div64(hi, lo, s.N); rest > 0 {
			tat++
		}
	}
	return max(min(tat, arrivalMax), clock(now)*s.L.N)
}

// BringForward applies a raised rate at once, by capping the debt at one burst. Otherwise, after
// one an hour, the next attempt could be an hour away whatever the new rate.
func (d *Dispatcher) BringForward(s *Limiter) {
	spent := clock(d.state.NowMS)*s.L.N + s.L.Burst*uint64(s.L.Period)
	if s.arrival(d.state.NowMS) <= spent {
		return
	}
	s.Tat, s.N = spent, s.L.N
	d.Records.Set(record.KeyLimiter(s.L.ID, s.Name), EncodeRate(s.Tat, s.N))
	d.SetExpiry(s)
}

// clock caps the time at the year 2248, so that products with it do not overflow.
func clock(now int64) uint64 { return uint64(min(max(now, 0), 1<<43)) }

func ceilDiv(a, b uint64) uint64 { return (a + b - 1) / b }

func (s *Limiter) roomInWindow(now int64) (ok bool, until int64) {
	live := s.Total
	for _, b := range s.Times {
		if b.Ms > now-s.L.Period {
			if live < s.L.N {
				return true, 0
			}
			if live-b.N < s.L.N {
				return false, b.Ms + s.L.Period
			}
		}
		live -= b.N
	}
	return true, 0
}

// take counts an attempt that begins now.
func (d *Dispatcher) take(s *Limiter) {
	switch s.L.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		s.Held++
		return
	case fsmpb.LimitKind_LIMIT_KIND_RATE:
		s.Tat, s.N = s.arrival(d.state.NowMS)+uint64(s.L.Period), s.L.N
		d.Records.Set(record.KeyLimiter(s.L.ID, s.Name), EncodeRate(s.Tat, s.N))
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		gone := 0
		for gone < len(s.Times) && s.Times[gone].Ms <= d.state.NowMS-s.L.Period {
			s.Total -= s.Times[gone].N
			d.Records.Del(record.KeyBegan(s.L.ID, s.Name, s.Times[gone].Ms))
			gone++
		}
		s.Times = s.Times[gone:]
		if n := len(s.Times); n == 0 || s.Times[n-1].Ms != d.state.NowMS {
			s.Times = append(s.Times, Began{Ms: d.state.NowMS})
		}
		last := &s.Times[len(s.Times)-1]
		last.N++
		s.Total++
		d.Records.Set(record.KeyBegan(s.L.ID, s.Name, d.state.NowMS), record.EncodeCount(last.N))
	}
	d.SetExpiry(s)
}

// Expiry is the time at which a limiter, or with Limit 0 the pause of a kind, is removed.
type Expiry struct {
	At          int64
	Limit, Kind uint32
	Name        string
}

func newExpiries() ordered.Set[Expiry] {
	return ordered.New(16, func(x, y Expiry) bool {
		return cmp.Or(cmp.Compare(x.At, y.At), cmp.Compare(x.Limit, y.Limit), cmp.Compare(x.Kind, y.Kind), cmp.Compare(x.Name, y.Name)) < 0
	})
}

func (d *Dispatcher) SetExpiry(s *Limiter) {
	if s.Expires > 0 {
		d.Expiries.Delete(Expiry{At: s.Expires, Limit: s.L.ID, Name: s.Name})
	}
	if s.L.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE {
		s.Expires = int64(ceilDiv(s.Tat, s.N))
	} else {
		s.Expires = s.Times[len(s.Times)-1].Ms + s.L.Period
	}
	d.Expiries.ReplaceOrInsert(Expiry{At: s.Expires, Limit: s.L.ID, Name: s.Name})
}

// expireMax limits what one entry removes.
const expireMax = 1000

// Expire removes limiters that would allow what a fresh one does, and pauses that are over.
func (d *Dispatcher) Expire() {
	for n := 0; n < expireMax; n++ {
		e, ok := d.Expiries.Min()
		if !ok || e.At > d.state.NowMS {
			return
		}
		d.Expiries.DeleteMin()
		if e.Limit == 0 {
			delete(d.Pauses, PauseKey{e.Kind, e.Name})
			d.Records.Del(record.KeyPause(e.Kind, e.Name))
			continue
		}
		l := d.limit(e.Limit)
		s := l.States[e.Name]
		if l.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE {
			d.Records.Del(record.KeyLimiter(l.ID, s.Name))
		}
		for _, b := range s.Times {
			d.Records.Del(record.KeyBegan(l.ID, s.Name, b.Ms))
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
		s = &Limiter{L: l, Name: partition}
		l.States[partition] = s
	}
	return s
}

// acquireLimits counts a grant in every limit that applies to it.
func (d *Dispatcher) acquireLimits(q *Queue, kind uint32, partition string) {
	for _, l := range q.Limits {
		d.take(l.State(partition))
	}
	for _, l := range d.names.Kinds[kind].Limits {
		d.take(l.State(partition))
	}
}

// releaseLimits counts the end of a lease, and wakes what waited for it.
func (d *Dispatcher) releaseLimits(q *Queue, l *Lease) {
	k := d.names.Kinds[l.Kind]
	if len(q.Limits)+len(k.Limits) == 0 {
		return
	}
	name := d.PartName(l.Part)
	for _, all := range [][]*Limit{q.Limits, k.Limits} {
		for _, l := range all {
			if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				d.freed(l.State(name))
			}
		}
	}
}

func (d *Dispatcher) freed(s *Limiter) {
	s.Held--
	for len(s.parked) > 0 {
		lane := s.parked[len(s.parked)-1].lane
		d.unpark(lane)
		d.Settle(lane)
		d.Look(d.names.Queues[lane.Queue])
	}
	if s.Held == 0 {
		delete(s.L.States, s.Name)
	}
	// Plain lanes are never parked, so their queues are marked here. There may be very many queues:
	// only a limit that was full has throttled any, and only those with a task and a worker.
	if s.Name == "" && s.L.Scope != fsmpb.LimitScope_LIMIT_SCOPE_QUEUE && s.Held+1 == s.L.N {
		queues := d.queuesOf(s.L)
		d.work.Visits += len(queues)
		for _, id := range queues {
			if q := d.names.Queues[id]; q.Pending > 0 && len(q.Slots) > 0 {
				d.Look(q)
			}
		}
	}
}

func (d *Dispatcher) PartName(id uint64) string {
	if p := d.Parts[id]; p != nil {
		return p.Name
	}
	return ""
}

// OverallLimits reports which overall limits of a queue and a kind are full.
func (d *Dispatcher) OverallLimits(q *Queue, k *Kind) (f blockage) {
	f.add(q.Limits, false, "", d.state.NowMS)
	f.add(k.Limits, false, "", d.state.NowMS)
	return f
}

// PartitionLimits reports which limits of one fairness key are full, including a handler's pause.
func (d *Dispatcher) PartitionLimits(q *Queue, k *Kind, partition string) (f blockage) {
	f.add(q.Limits, true, partition, d.state.NowMS)
	f.add(k.Limits, true, partition, d.state.NowMS)
	if len(d.Pauses) > 0 {
		if until := d.Pauses[PauseKey{k.ID, partition}]; until > d.state.NowMS {
			f.Yes, f.until = true, max(f.until, until)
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
			f.Yes, f.until = true, max(f.until, until)
			if until == 0 {
				f.on = s
			}
		}
	}
}

// PauseKey names a kind of task in one partition.
type PauseKey struct {
	Kind      uint32
	Partition string
}

// SetPause replaces the end of a pause; old is 0 when there is none.
func (d *Dispatcher) SetPause(key PauseKey, old, until int64) {
	if old > 0 {
		d.Expiries.Delete(Expiry{At: old, Kind: key.Kind, Name: key.Partition})
	}
	d.Pauses[key] = until
	d.Expiries.ReplaceOrInsert(Expiry{At: until, Kind: key.Kind, Name: key.Partition})
}

// Throttled reports whether a limit or a pause holds back the tasks of a kind and a partition.
func (d *Dispatcher) Throttled(q *Queue, kind uint32, part uint64) bool {
	k := d.names.KindAt(kind)
	return d.OverallLimits(q, k).Yes || d.PartitionLimits(q, k, d.PartName(part)).Yes
}

// HasLimits reports whether any limit applies to the tasks of a kind in a queue.
func (d *Dispatcher) HasLimits(queue, kind uint32) bool {
	return len(d.names.Queues[queue].Limits)+len(d.names.KindAt(kind).Limits) > 0
}

// DropExpiry cancels the expiry of a limiter whose limit is removed.
func (d *Dispatcher) DropExpiry(s *Limiter) {
	d.Expiries.Delete(Expiry{At: s.Expires, Limit: s.L.ID, Name: s.Name})
}

// PauseKind stops the grants of a kind of task in a partition until a time, unless they are paused
// for longer already.
func (d *Dispatcher) PauseKind(kind uint32, part uint64, until int64) {
	key := PauseKey{kind, d.PartName(part)}
	if old := d.Pauses[key]; until > old {
		d.SetPause(key, old, until)
		d.Records.Set(record.KeyPause(key.Kind, key.Partition), EncodePause(until))
	}
}

// DropPauses ends the pauses that the handlers of a namespace have asked for.
func (d *Dispatcher) DropPauses(namespace string) {
	for key, until := range d.Pauses { // Order-independent: each pause has its own key and expiry.
		if d.names.Kinds[key.Kind].Namespace == namespace {
			delete(d.Pauses, key)
			d.Expiries.Delete(Expiry{At: until, Kind: key.Kind, Name: key.Partition})
			d.Records.Del(record.KeyPause(key.Kind, key.Partition))
		}
	}
}
