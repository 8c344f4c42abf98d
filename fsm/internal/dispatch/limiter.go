package dispatch

import (
	"cmp"
	"math/bits"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/btree"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Limiter is the state of a limit, overall or for one fairness key. It is deleted once it is
// equivalent to a new one (see ExpireLimiters and releaseConcurrency).
type Limiter struct {
	limit *Limit
	Name  string // the fairness key; "" also for an overall limit

	// For a RATE limit, Tat is the theoretical arrival time of the next attempt (GCRA). Its unit is
	// 1/N ms, which is exact even if the rate does not divide the period. N is Limit.N at the time
	// when Tat was computed.
	Tat, N uint64

	// For a WINDOW limit, Times counts attempts by their start time, oldest first, and Total is
	// their sum.
	Times []WindowBucket
	Total uint64

	// For a CONCURRENCY limit, Held is the number of leases. It is derived from them, not stored.
	Held   uint64
	parked []*wakeup // lanes that wait for one of those leases to end

	Expires int64 // when a RATE or WINDOW limiter is deleted
}

// WindowBucket counts the attempts that started in one millisecond.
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

// Room reports whether one more attempt may start now. If not, until is the time when it may, or 0
// if a lease has to end first.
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

// maxArrival caps a theoretical arrival time, to prevent overflow. It is the largest cappedTime
// multiplied by the largest Limit.N. After a burst the arrival time can lie centuries ahead, and
// further still if N changes.
const maxArrival = 1 << 63

// arrival returns the theoretical arrival time, converted to the limit's current N. It is never
// earlier than now.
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

// ApplyRaisedRate applies a raised rate at once, by capping the limiter's debt at one burst.
// Otherwise, after a rate of one per hour, the next attempt could be an hour away whatever the new
// rate.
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

// countAttempt counts an attempt in a limiter. start is now, unless the attempt is prefetched.
func (d *Dispatcher) countAttempt(s *Limiter, start int64) {
	switch s.limit.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		s.Held++
		return
	case fsmpb.LimitKind_LIMIT_KIND_RATE:
		s.Tat, s.N = s.arrival(start)+uint64(s.limit.Period), s.limit.N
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

// Expiry schedules the deletion of a limiter or, if Limit is 0, of the pause of a kind. Name is the
// fairness key.
type Expiry struct {
	At          int64
	Limit, kind uint32
	Name        string
}

func newExpiries() btree.Set[Expiry] {
	return btree.New(16, func(x, y Expiry) bool {
		return cmp.Or(cmp.Compare(x.At, y.At), cmp.Compare(x.Limit, y.Limit), cmp.Compare(x.kind, y.kind), cmp.Compare(x.Name, y.Name)) < 0
	})
}

// SetExpiry schedules the deletion of a RATE or WINDOW limiter for when it stops having any effect.
func (d *Dispatcher) SetExpiry(s *Limiter) {
	before := s.Expires
	if s.limit.Kind == fsmpb.LimitKind_LIMIT_KIND_RATE {
		s.Expires = int64(ceilDiv(s.Tat, s.N))
	} else {
		s.Expires = s.Times[len(s.Times)-1].Ms + s.limit.Period
	}
	if s.Expires == before {
		return
	}
	if before > 0 {
		d.Expiries.Delete(Expiry{At: before, Limit: s.limit.ID, Name: s.Name})
	}
	d.Expiries.ReplaceOrInsert(Expiry{At: s.Expires, Limit: s.limit.ID, Name: s.Name})
}

// maxExpiries limits how many expired records one entry deletes.
const maxExpiries = 1000

// ExpireLimiters deletes the limiters that have become equivalent to new ones, and the pauses that
// have ended.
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
