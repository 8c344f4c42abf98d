package dispatch

import (
	"maps"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/workerrank"
)

// CheckLanes checks the partitions against the store and against waiting and leased, which count
// tasks by partition ID. It also checks that each keyed lane is either in its class's trees, or
// parked and throttled.
func (d *Dispatcher) CheckLanes(from storedState, waiting, leased map[uint64]uint64, bad func(string, ...any)) {
	for id, p := range d.partitions { // Order-independent: only checks.
		if p.Waiting != waiting[id] || p.Leased != leased[id] || p.Waiting+p.Leased == 0 {
			bad("partition %q has %d waiting and %d leased tasks and says %d and %d", p.Name, waiting[id], leased[id], p.Waiting, p.Leased)
		}
		if p.Waiting > 0 && len(p.lanes) == 0 {
			bad("partition %q waits in no lane", p.Name)
		}
		for _, l := range p.lanes {
			q, k := d.names.Queues[l.queue], d.names.kindOfLane(l.kind)
			switch {
			case l.inTrees == (l.parked != nil):
				bad("a lane of partition %q: ready %v, parked %v", p.Name, l.inTrees, l.parked != nil)
			case l.inTrees && (l.tag != p.Tag || !l.byTag.Has(l) || !l.byHead.Has(l)):
				bad("a lane of partition %q is not in its trees", p.Name)
			case l.parked != nil && !d.partitionLimits(q, k, p.Name).blocked:
				bad("a lane of partition %q is parked and no limit holds it back", p.Name)
			}
		}
	}
	stored := 0
	for range from.ScanTag(record.TagPartition) {
		stored++
	}
	if stored != len(d.partitions) {
		bad("%d partitions are stored and %d in memory", stored, len(d.partitions))
	}
}

// CheckLimits checks that concurrency limiters agree with the leases, and that all other limiters
// have an expiry.
func (d *Dispatcher) CheckLimits(bad func(string, ...any)) {
	for _, l := range d.Limits {
		held := make(map[string]uint64)
		for _, s := range d.sessions { // Order-independent: only checks.
			for _, x := range s.leases { // Order-independent: only checks.
				q, k := d.names.Queues[x.Queue], d.names.Kinds[x.Kind]
				on := q.Name
				if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_TASK {
					on = k.Name
				}
				if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE {
					on = l.Name
				}
				if q.Namespace == l.Namespace && on == l.Name {
					name := ""
					if l.Per {
						name = d.partitionName(x.Part)
					}
					held[name]++
				}
			}
		}
		for name, s := range l.States { // Order-independent: only checks.
			if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				if s.Held != held[name] || s.Held == 0 {
					bad("limit %d has %d leases in %q and says %d", l.ID, held[name], name, s.Held)
				}
				delete(held, name)
				continue
			}
			if !d.Expiries.Has(Expiry{At: s.Expires, Limit: l.ID, Name: name}) {
				bad("what limit %d counts of %q has no end", l.ID, name)
			}
		}
		if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY && len(held) > 0 {
			bad("limit %d does not count %v", l.ID, held)
		}
	}
}

// CheckClassIndexes checks that every class is either marked as changed, or indexed by its first
// task.
func (d *Dispatcher) CheckClassIndexes(bad func(string, ...any)) {
	for _, q := range d.names.Queues[1:] {
		for _, class := range q.classes {
			in := class.indexed
			if in == nil || in.changed {
				continue
			}
			head, waits := class.plain.window.Items.Min()
			if e := in.entries[plainByHead]; e.head != head || (waits && !in.unoffered && !q.index.trees[class.priority][plainByHead].Has(e)) {
				bad("queue %s has kind %d in its index under %v, and the first task is %v", q.Name, class.kind, e.head, head)
			}
		}
	}
}

// CheckSessions checks that every session counts its slots correctly, and returns the number of
// leases in memory. inRanges returns a new map of a session's leases in ranges, by queue.
func (d *Dispatcher) CheckSessions(inRanges func(*Session) map[uint32]uint32, bad func(string, ...any)) (leases int) {
	revoked := make(map[record.JobID]int)
	for _, s := range d.sessions { // Order-independent: only checks.
		if s.claimed != 0 { // a replica that has restarted would reserve other sessions
			bad("session %d keeps a claim for trials between entries", s.ID)
		}
		used := inRanges(s)
		for _, l := range s.leases { // Order-independent: only counts.
			used[l.Queue]++
			if l.Revoked {
				revoked[l.Ref.Job]++
			}
		}
		for _, n := range used { // Order-independent: only counts.
			leases += int(n)
		}
		maxShared := s.Shared
		if d.state.Version >= meta.VersionExtraSlots { // the slots may have been lowered
			maxShared = MaxSlots
		}
		for _, g := range s.Slots {
			badOwn := s.Shared == 0 && g.used > MaxSlots
			badShared := s.Shared > 0 && (g.Prefetch > 0 || int(s.used) != len(s.leases) || s.used > maxShared)
			if used[g.Queue] != g.used || badOwn || badShared {
				bad("session %d uses %d slots of queue %d, has %d, and says %d", s.ID, used[g.Queue], g.Queue, g.Slots, g.used)
			}
		}
		for _, g := range s.pooled() {
			if g.member.Rank() != g.poolRank() {
				bad("session %d has the rank %v in queue %d, and %v in its pool", s.ID, g.poolRank(), g.Queue, g.member.Rank())
			}
		}
	}
	d.checkPoolHealth(bad)
	if !maps.Equal(revoked, d.revoked) {
		bad("the revoked leases by job are %v, and the dispatcher counts %v", revoked, d.revoked)
	}
	return leases
}

// CheckRunning compares each kind's count of leases by worker with the stored leases.
func (d *Dispatcher) CheckRunning(from storedState, bad func(string, ...any)) {
	counted := make([]Kind, len(d.names.Kinds))
	for k, v := range from.ScanTag(record.TagLease) {
		id, _ := record.ParseLease(k)
		if s := d.sessions[id]; s != nil {
			l := DecodeLease(v)
			counted[l.Kind].addRunning(s.Group(l.Queue), 1)
		}
	}
	for _, k := range d.names.Kinds[1:] {
		if want := counted[k.ID].running; !maps.Equal(k.running, want) {
			bad("task %s has the leases %v, and says %v", k.Name, want, k.running)
		}
	}
}

// checkPoolHealth recounts the live and failing members of every pool.
func (d *Dispatcher) checkPoolHealth(bad func(string, ...any)) {
	counted := make(map[*workerrank.Pool[*SlotGroup]]workerrank.Health)
	for _, s := range d.sessions { // Order-independent: only counts.
		for _, g := range s.pooled() {
			h := counted[g.member.Pool()]
			if s.Live() {
				h.Live++
				for _, f := range s.Failures {
					h.AddFailing(f.Kind, 1)
				}
			}
			counted[g.member.Pool()] = h
		}
	}
	for p, h := range counted { // Order-independent: only checks.
		if h.Live != p.Health.Live || !maps.Equal(h.Failing, p.Health.Failing) {
			bad("the pool of session %d has the health %v, and says %v", p.Model.Session.ID, h, p.Health)
		}
	}
}

// CheckFreeSlots checks that no waiting task could run in a free slot. mayPrefetch reports whether
// the prefetch capacity of a queue's workers counts as free.
func (d *Dispatcher) CheckFreeSlots(from storedState, mayPrefetch func(queue uint32) bool, bad func(string, ...any)) {
	for k := range from.ScanTag(record.TagRunnable) {
		p := record.ParseRunnable(k)
		q := d.names.Queues[p.Queue]
		if q.Paused || d.Throttled(q, p.Kind, p.Part) {
			continue
		}
		prefetch := mayPrefetch(q.ID)
		for _, g := range q.slotGroups {
			if ((g.Session.Shared == 0 && g.Free() > 0 && (prefetch || g.idle() > 0)) || g.Session.freeShared() > 0) && g.Session.offersLane(p.Kind) {
				bad("session %d has a free slot and %x waits", g.Session.ID, k)
			}
		}
	}
}

// CheckPins compares the pinned versions in the store and in memory with jobs, which counts the
// unfinished jobs by version ID. It modifies jobs.
func (d *Dispatcher) CheckPins(from storedState, jobs map[uint32]uint64, bad func(string, ...any)) {
	delete(jobs, 0)
	pins := d.names.pins
	for k, v := range from.ScanTag(record.TagBound) {
		b := DecodePinnedVersion(record.BigEndian.Uint32(k[1:]), v)
		if b.Jobs != jobs[b.ID] || int(b.ID) >= len(pins) || pins[b.ID] == nil || pins[b.ID].Jobs != b.Jobs {
			bad("%d jobs are bound to version %s, and it says %d", jobs[b.ID], b.Name, b.Jobs)
		}
		delete(jobs, b.ID)
	}
	for id := range jobs { // Order-independent: only checks.
		bad("jobs are bound to version %d, which is not there", id)
	}
}

// EachRecord calls visit with the key and the encoding of each record in memory, except for leases.
func (d *Dispatcher) EachRecord(visit func(what string, key, encoded []byte)) {
	for _, q := range d.names.Queues[1:] {
		visit("queue", record.KeyQueue(q.ID), q.Encode())
	}
	for _, k := range d.names.Kinds[1:] {
		visit("task kind", record.KeyKind(k.ID), k.Encode())
	}
	for _, b := range d.names.pins {
		if b != nil {
			visit("pinned version", keyPinnedVersion(b.ID), b.encode())
		}
	}
	for _, l := range d.Limits {
		visit("limit", record.KeyLimit(l.ID), l.Encode())
	}
	for _, s := range d.sessions { // Order-independent: only checks.
		visit("session", record.KeySession(s.ID), s.Encode())
	}
	for _, p := range d.partitions { // Order-independent: only checks.
		visit("partition", record.KeyPartition(p.ID), p.Encode())
	}
}
