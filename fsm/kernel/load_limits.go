package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// loadLimits reads the limits and what they have counted; what concurrency limits have, the leases say
// (loadHeld).
func (m *Machine) loadLimits() {
	m.Disk.Scan([]byte{record.TagLimit}, []byte{record.TagLimit + 1}, func(k, v []byte) bool {
		m.AddLimit(DecodeLimit(record.BigEndian.Uint32(k[1:]), v))
		return true
	})
	m.Disk.Scan([]byte{record.TagLimiter}, []byte{record.TagLimiter + 1}, func(k, v []byte) bool {
		if id := record.BigEndian.Uint32(k[1:]); id > 0 {
			s := m.limit(id).State(string(k[5:]))
			s.Tat, s.N = DecodeRate(v)
			m.SetExpiry(s)
			return true
		}
		m.setPause(pauseKey{record.BigEndian.Uint32(k[5:]), string(k[9:])}, 0, DecodePause(v))
		return true
	})
	m.Disk.Scan([]byte{record.TagBegan}, []byte{record.TagBegan + 1}, func(k, v []byte) bool {
		id, name, ms := record.ParseBegan(k)
		s := m.limit(id).State(name)
		b := Began{Ms: ms, N: DecodeBegan(v)}
		s.Times = append(s.Times, b)
		s.Total += b.N
		m.SetExpiry(s)
		return true
	})
}

// loadHeld counts a lease in the concurrency limits that bound it.
func (m *Machine) loadHeld(l *Lease) {
	for _, all := range [][]*Limit{m.Names.Queues[l.Queue].limits, m.Names.Kinds[l.Kind].limits} {
		for _, x := range all {
			if x.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				x.State(m.partName(l.Part)).Held++
			}
		}
	}
}

func encodeRate(tat, n uint64) []byte {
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

func DecodeBegan(b []byte) uint64 { return record.DecodeCount("window", b) }

func encodePause(until int64) []byte {
	e := record.NewEncoder(10)
	e.Int(until)
	return e
}

func DecodePause(b []byte) int64 {
	d := record.NewDecoder("pause", b)
	until := d.Int()
	d.End()
	return until
}

// CountHeld counts the leases that a new concurrency limit bounds, from now on each by itself.
func (t *Tx) CountHeld(l *Limit) {
	t.loosenAll(func(*stretch) bool { return true })
	t.M.CountHeld(l)
}

// CountHeld counts the leases that a new concurrency limit bounds.
func (m *Machine) CountHeld(l *Limit) {
	for _, s := range m.sessions { // Order-independent: only counts.
		for _, x := range s.leases { // Order-independent: only counts.
			q, k := m.Names.Queues[x.Queue], m.Names.Kinds[x.Kind]
			if slices.Contains(q.limits, l) || slices.Contains(k.limits, l) {
				l.State(m.partName(x.Part)).Held++
			}
		}
	}
}
