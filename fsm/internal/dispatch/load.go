package dispatch

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/record"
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
	d.loadKept(from)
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

func (d *Dispatcher) loadPartitions(from storedState) {
	for k, v := range from.ScanTag(record.TagPartition) {
		d.addPartition(DecodePartition(record.BigEndian.Uint64(k[1:]), v))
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
		kind, partition := ParsePauseKey(k)
		d.setPause(pauseKey{kind, partition}, 0, DecodePause(v))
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

// loadSettings reads the settings of the cluster and of all queues.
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
		if l.Revoked {
			d.revoked[l.Ref.Job]++
		}
		s.Group(l.Queue).addUsed(1)
		d.names.Kinds[l.Kind].addRunning(s.Group(l.Queue), 1)
		d.countLoadedLease(l)
	}
}

// loadLanes rebuilds the lanes. It reads only the first task of each, and then seeks to the next
// lane. Suspects are counted as well.
func (d *Dispatcher) loadLanes(from storedState) {
	it := from.Iter([]byte{record.TagRunnable}, []byte{record.TagRunnable + 1})
	defer func() { record.Must(it.Close()) }()
	for ok := it.First(); ok; {
		p := record.ParseRunnable(it.Key())
		v, err := it.ValueAndErr()
		record.Must(err)
		ref, _ := record.ParseRef(v)
		l := d.ensureClass(d.names.Queues[p.Queue], p.Kind, p.Prio).ensureLane(d.partitions[p.Part])
		l.window.Last = headcache.Item{Major: uint64(p.Prio), Minor: p.Seq, Ref: ref}
		l.window.HasMore = true
		l.window.Items.Insert(l.window.Last)
		if l.part != nil {
			l.addToTrees(l.window.Last)
		}
		prefix := record.KeyLane(p.Queue, p.Kind, p.Part, p.Prio)
		if p.Kind&laneTrial == 0 {
			ok = it.SeekGE(record.PrefixEnd(prefix))
			continue
		}
		d.markForTrials(p.Queue)
		for ; ok && bytes.HasPrefix(it.Key(), prefix); ok = it.Next() {
			l.suspects++
		}
	}
	record.Must(it.Error())
}
