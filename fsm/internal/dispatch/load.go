package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/window"
	"github.com/fanfold/fanfold/fsm/record"
)

// Load rebuilds the dispatcher and its registry from the stored state.
func (d *Dispatcher) Load(from storedState) {
	d.loadNames(from)
	d.loadBounds(from)
	d.LoadPartitions(from)
	d.LoadLimits(from)
	d.loadControls(from)
	d.LoadSessions(from)
	d.LoadLanes(from)
}

func (d *Dispatcher) loadNames(from storedState) {
	for k, v := range from.ScanTag(record.TagQueue) {
		d.names.AddQueue(DecodeQueue(record.BigEndian.Uint32(k[1:]), v))
	}
	for k, v := range from.ScanTag(record.TagKind) {
		d.names.AddKind(DecodeKind(record.BigEndian.Uint32(k[1:]), v))
	}
}

func (d *Dispatcher) loadBounds(from storedState) {
	for k, v := range from.ScanTag(record.TagBound) {
		d.names.AddBound(DecodeBound(record.BigEndian.Uint32(k[1:]), v))
	}
}

// loadControls reads all of them; there are at most as many as queues.
func (d *Dispatcher) loadControls(from storedState) {
	for k, v := range from.ScanTag(record.TagControl) {
		c := DecodeControl(append([]byte(nil), v...))
		if id := record.BigEndian.Uint32(k[1:]); id == 0 {
			d.names.Budget = c
		} else {
			d.names.Queues[id].Control = c
			d.names.Controlled++
		}
	}
}

// LoadLimits reads the limits and their limiters. Concurrency is derived from the leases
// (loadHeld).
func (d *Dispatcher) LoadLimits(from storedState) {
	for k, v := range from.ScanTag(record.TagLimit) {
		d.AddLimit(DecodeLimit(record.BigEndian.Uint32(k[1:]), v))
	}
	for k, v := range from.ScanTag(record.TagLimiter) {
		if id := record.BigEndian.Uint32(k[1:]); id > 0 {
			s := d.limit(id).State(string(k[5:]))
			s.Tat, s.N = DecodeRate(v)
			d.SetExpiry(s)
			continue
		}
		d.SetPause(PauseKey{record.BigEndian.Uint32(k[5:]), string(k[9:])}, 0, DecodePause(v))
	}
	for k, v := range from.ScanTag(record.TagBegan) {
		id, name, ms := record.ParseBegan(k)
		s := d.limit(id).State(name)
		b := Began{Ms: ms, N: DecodeBegan(v)}
		s.Times = append(s.Times, b)
		s.Total += b.N
		d.SetExpiry(s)
	}
}

// loadHeld counts a lease in the concurrency limits that apply to it.
func (d *Dispatcher) loadHeld(l *Lease) {
	for _, all := range [][]*Limit{d.names.Queues[l.Queue].Limits, d.names.Kinds[l.Kind].Limits} {
		for _, x := range all {
			if x.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				x.State(d.PartName(l.Part)).Held++
			}
		}
	}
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

func DecodeBegan(b []byte) uint64 { return record.DecodeCount("window", b) }

func EncodePause(until int64) []byte {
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

// CountHeld counts the existing leases in a new concurrency limit.
func (d *Dispatcher) CountHeld(l *Limit) {
	for _, s := range d.Sessions { // Order-independent: only counts.
		for _, x := range s.Leases { // Order-independent: only counts.
			q, k := d.names.Queues[x.Queue], d.names.Kinds[x.Kind]
			if slices.Contains(q.Limits, l) || slices.Contains(k.Limits, l) {
				l.State(d.PartName(x.Part)).Held++
			}
		}
	}
}

func (d *Dispatcher) LoadSessions(from storedState) {
	for k, v := range from.ScanTag(record.TagSession) {
		d.Attach(DecodeSession(record.BigEndian.Uint64(k[1:]), append([]byte(nil), v...)))
	}
	for k, v := range from.ScanTag(record.TagLease) {
		id, f := record.ParseLease(k)
		s, l := d.Sessions[id], DecodeLease(v)
		l.stored = true
		s.Leases[f] = l
		d.Leases++
		g := s.Group(l.Queue)
		g.Used++
		s.Used++
		d.loadHeld(l)
	}
}

// LoadLanes finds the lanes by jumping from the head of each to the next.
func (d *Dispatcher) LoadLanes(from storedState) {
	it := from.Iter([]byte{record.TagRunnable}, []byte{record.TagRunnable + 1})
	defer func() { record.Must(it.Close()) }()
	for ok := it.First(); ok; {
		p := record.ParseRunnable(it.Key())
		v, err := it.ValueAndErr()
		record.Must(err)
		ref, _ := record.ParseRef(v)
		l := d.Class(d.names.Queues[p.Queue], p.Kind, p.Prio).Lane(d.Parts[p.Part])
		l.W.Last = window.Item{A: uint64(p.Prio), B: p.Seq, Ref: ref}
		l.W.More = true
		if p.Kind&laneTrial != 0 {
			d.noteTrials(p.Queue)
		}
		l.W.Tree.ReplaceOrInsert(l.W.Last)
		if l.Part != nil {
			l.in(l.W.Last)
		}
		ok = it.SeekGE(record.PrefixEnd(record.KeyLane(p.Queue, p.Kind, p.Part, p.Prio)))
	}
	record.Must(it.Error())
}

func (d *Dispatcher) LoadPartitions(from storedState) {
	for k, v := range from.ScanTag(record.TagPartition) {
		d.addPartition(DecodePartition(record.BigEndian.Uint64(k[1:]), v))
	}
}
