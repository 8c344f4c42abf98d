package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// waits notes a runnable key that the records imply.
func (c *Checker) waits(j *Job, sp *StepPlan, kind uint32, ref record.TaskRef, seq, part uint64) {
	c.runnable[string(record.KeyRunnable(sp.Queue, kind, part, j.Priority(sp), seq, ref.Shard))] = true
	c.waiting[part]++
	if j.beginsAtGrant(sp) {
		c.exact[sp.Queue]++
	}
	if len(c.M.Names.Queues[sp.Queue].limits)+len(c.M.Names.kindAt(kind).limits) > 0 {
		c.limited[sp.Queue] = true
	}
	if p := c.M.parts[part]; part != 0 && (p == nil || p.queue != sp.Queue) {
		c.Bad("task %s waits in partition %d of queue %d, which is not there", ref, part, sp.Queue)
	}
}

// lanes checks that partitions count their tasks, and that a lane with a task is in its class's trees, or
// parked because a limit holds it back.
func (c *Checker) lanes() {
	m := c.M
	for id, p := range m.parts {
		if p.waiting != c.waiting[id] || p.leased != c.leased[id] || p.waiting+p.leased == 0 {
			c.Bad("partition %q has %d waiting and %d leased tasks and says %d and %d", p.Name, c.waiting[id], c.leased[id], p.waiting, p.leased)
		}
		b := m.Disk.Get(record.KeyPartition(id))
		if b == nil {
			c.Bad("partition %q is in memory and not stored", p.Name)
		} else if s := DecodePartition(id, b); s.tag != p.tag || s.waiting != p.waiting || s.leased != p.leased {
			c.Bad("partition %q is stored otherwise", p.Name)
		}
		if p.waiting > 0 && len(p.lanes) == 0 {
			c.Bad("partition %q waits in no lane", p.Name)
		}
		for _, l := range p.lanes {
			q, k := m.Names.Queues[l.queue], m.Names.kindAt(l.kind)
			switch {
			case l.ready == (l.parked != nil):
				c.Bad("a lane of partition %q: ready %v, parked %v", p.Name, l.ready, l.parked != nil)
			case l.ready && (l.tag != p.tag || !l.byTag.Has(l) || !l.byPlace.Has(l)):
				c.Bad("a lane of partition %q is not in its trees", p.Name)
			case l.parked != nil && !m.narrow(q, k, p.Name).yes:
				c.Bad("a lane of partition %q is parked and no limit holds it back", p.Name)
			}
		}
	}
	stored := 0
	m.Disk.Scan([]byte{record.TagPartition}, []byte{record.TagPartition + 1}, func(k, _ []byte) bool { stored++; return true })
	if stored != len(m.parts) {
		c.Bad("%d partitions are stored and %d in memory", stored, len(m.parts))
	}
}

// limits checks what limits have counted against the leases and the store.
func (c *Checker) limits() {
	m := c.M
	for _, l := range m.Limits {
		held := make(map[string]uint64)
		for _, s := range m.sessions {
			for _, x := range s.leases {
				q, k := m.Names.Queues[x.Queue], m.Names.Kinds[x.Kind]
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
						name = m.partName(x.Part)
					}
					held[name]++
				}
			}
		}
		for name, s := range l.States {
			if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				if s.Held != held[name] || s.Held == 0 {
					c.Bad("limit %d has %d leases in %q and says %d", l.ID, held[name], name, s.Held)
				}
				delete(held, name)
				continue
			}
			if !m.Expiries.Has(Expiry{At: s.Expires, Limit: l.ID, Name: name}) {
				c.Bad("what limit %d counts of %q has no end", l.ID, name)
			}
		}
		if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY && len(held) > 0 {
			c.Bad("limit %d does not count %v", l.ID, held)
		}
	}
}

// classIndexes checks that every class is either marked as changed, or indexed by its first task.
func (c *Checker) classIndexes() {
	for _, q := range c.M.Names.Queues[1:] {
		for _, class := range q.classes {
			in := class.indexed
			if in == nil || in.changed {
				continue
			}
			head, waits := class.plain.w.tree.Min()
			if e := in.entries[plainByPlace]; e.head != head || waits && !in.aside && !q.index.trees[class.prio][plainByPlace].Has(e) {
				c.Bad("queue %s has kind %d in its index under %v, and the first task is %v", q.Name, class.kind, e.head, head)
			}
		}
	}
}
