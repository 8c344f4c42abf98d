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
	d.loadPins(from)
	d.loadPartitions(from)
	d.loadLimits(from)
	d.loadSettings(from)
	d.loadSessions(from)
	d.loadLanes(from)
}

func (d *Dispatcher) loadNames(from storedState) {
	for k, v := range from.ScanTag(record.TagQueue) {
		d.names.addQueue(DecodeQueue(record.BigEndian.Uint32(k[1:]), v))
	}
	for k, v := range from.ScanTag(record.TagKind) {
		d.names.addKind(DecodeKind(record.BigEndian.Uint32(k[1:]), v))
	}
}

func (d *Dispatcher) loadPins(from storedState) {
	for k, v := range from.ScanTag(record.TagBound) {
		d.names.addPin(DecodePinnedVersion(record.BigEndian.Uint32(k[1:]), v))
	}
}

// loadSettings reads all of them; there are at most as many as queues.
func (d *Dispatcher) loadSettings(from storedState) {
	for k, v := range from.ScanTag(record.TagControl) {
		c := DecodeQueueSettings(append([]byte(nil), v...))
		if id := record.BigEndian.Uint32(k[1:]); id == 0 {
			d.names.ClusterSettings = c
		} else {
			d.names.Queues[id].Control = c
			d.names.withSettings++
		}
	}
}

// loadLimits reads the limits and their limiters. Concurrency is derived from the leases
// (countLoadedLease).
func (d *Dispatcher) loadLimits(from storedState) {
	for k, v := range from.ScanTag(record.TagLimit) {
		d.AddLimit(DecodeLimit(record.BigEndian.Uint32(k[1:]), v))
	}
	for k, v := range from.ScanTag(record.TagLimiter) {
		if id := record.BigEndian.Uint32(k[1:]); id > 0 {
			s := d.limitByID(id).State(string(k[5:]))
			s.Tat, s.N = DecodeRate(v)
			d.SetExpiry(s)
			continue
		}
		d.setPause(pauseKey{record.BigEndian.Uint32(k[5:]), string(k[9:])}, 0, DecodePause(v))
	}
	for k, v := range from.ScanTag(record.TagBegan) {
		id, name, ms := record.ParseBegan(k)
		s := d.limitByID(id).State(name)
		b := WindowBucket{Ms: ms, N: DecodeWindowCount(v)}
		s.Times = append(s.Times, b)
		s.Total += b.N
		d.SetExpiry(s)
	}
}

// countLoadedLease counts a lease in the concurrency limits that apply to it.
func (d *Dispatcher) countLoadedLease(l *Lease) {
	for _, all := range [][]*Limit{d.names.Queues[l.Queue].limits, d.names.Kinds[l.Kind].limits} {
		for _, x := range all {
			if x.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				x.State(d.partitionName(l.Part)).Held++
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

func DecodeWindowCount(b []byte) uint64 { return record.DecodeCount("window", b) }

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
	for _, s := range d.sessions { // Order-independent: only counts.
		for _, x := range s.leases { // Order-independent: only counts.
			q, k := d.names.Queues[x.Queue], d.names.Kinds[x.Kind]
			if slices.Contains(q.limits, l) || slices.Contains(k.limits, l) {
				l.State(d.partitionName(x.Part)).Held++
			}
		}
	}
}

func (d *Dispatcher) loadSessions(from storedState) {
	for k, v := range from.ScanTag(record.TagSession) {
		d.attach(DecodeSession(record.BigEndian.Uint64(k[1:]), append([]byte(nil), v...)))
	}
	for k, v := range from.ScanTag(record.TagLease) {
		id, f := record.ParseLease(k)
		s, l := d.sessions[id], DecodeLease(v)
		l.stored = true
		s.leases[f] = l
		d.leaseCount++
		g := s.Group(l.Queue)
		g.used++
		s.used++
		d.countLoadedLease(l)
	}
}

// loadLanes finds the lanes by jumping from the head of each to the next.
func (d *Dispatcher) loadLanes(from storedState) {
	it := from.Iter([]byte{record.TagRunnable}, []byte{record.TagRunnable + 1})
	defer func() { record.Must(it.Close()) }()
	for ok := it.First(); ok; {
		p := record.ParseRunnable(it.Key())
		v, err := it.ValueAndErr()
		record.Must(err)
		ref, _ := record.ParseRef(v)
		l := d.ensureClass(d.names.Queues[p.Queue], p.Kind, p.Prio).ensureLane(d.partitions[p.Part])
		l.window.Last = window.Item{Major: uint64(p.Prio), Minor: p.Seq, Ref: ref}
		l.window.HasMore = true
		if p.Kind&laneTrial != 0 {
			d.markForTrials(p.Queue)
		}
		l.window.Tree.ReplaceOrInsert(l.window.Last)
		if l.part != nil {
			l.addToTrees(l.window.Last)
		}
		ok = it.SeekGE(record.PrefixEnd(record.KeyLane(p.Queue, p.Kind, p.Part, p.Prio)))
	}
	record.Must(it.Error())
}

func (d *Dispatcher) loadPartitions(from storedState) {
	for k, v := range from.ScanTag(record.TagPartition) {
		d.addPartition(DecodePartition(record.BigEndian.Uint64(k[1:]), v))
	}
}
