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

func EncodeRate(tat, n uint64) []byte {
	e := record.NewEncoder(24)
	e.Uint(tat)
	e.Uint(n)
	return e
}

func DecodeRate(b []byte) (tat, n uint64) {
	d := record.NewDecoder("rate", b)
	tat, n = d.Uint(), d.Uint()
	d.End()
	return tat, n
}

func DecodeWindowCount(b []byte) uint64 { return record.DecodeCount("window", b) }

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
		tat, rest = bits.Div64(hi, lo, s.N)
		if rest > 0 {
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

// DropExpiry cancels the expiry of a limiter whose limit is removed.
func (d *Dispatcher) DropExpiry(s *Limiter) {
	d.Expiries.Delete(Expiry{At: s.Expires, Limit: s.limit.ID, Name: s.Name})
}
