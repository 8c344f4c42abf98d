package dispatch

import "github.com/fanfold/fanfold/fsm/internal/meta"

// MaxNames limits the number of queues, and separately of task kinds, because all of them stay in
// memory. A namespace with few names may exceed it a little; see FitReserve.
var MaxNames = 100_000 // a variable for tests

// nameReservePercent is the size of the reserve. With it, kind IDs must still fit into KindBits.
const nameReservePercent = 30

// NameCounts counts the queues or the task kinds of each namespace.
type NameCounts struct {
	total   int
	of      map[string]int
	largest string // the namespace with the most
}

func (c *NameCounts) add(namespace string) {
	if c.of == nil {
		c.of = make(map[string]int)
	}
	c.total++
	c.of[namespace]++
	if c.of[namespace] > c.of[c.largest] {
		c.largest = namespace
	}
}

// FitReserve reports whether a namespace may add n names although the cluster has MaxNames. It may
// while it has no more names than it leaves free. So no namespace can use up the reserve, and the
// one that has reached the limit gets none of it.
func (c *NameCounts) FitReserve(namespace string, n int) bool {
	free := MaxNames + MaxNames*nameReservePercent/100 - c.total - n
	return c.of[namespace]+n <= free
}

func (c *NameCounts) use(name string) meta.LimitUse {
	return meta.LimitUse{Name: name, Used: uint64(c.total), Limit: uint64(MaxNames), Namespace: c.largest}
}

// LimitUses is the use of the dispatcher's cluster-wide limits.
type LimitUses [4]meta.LimitUse

// LimitUses returns the current use, in constant time.
func (d *Dispatcher) LimitUses() LimitUses {
	return LimitUses{
		d.names.KindCounts.use("task names"),
		d.names.QueueCounts.use("queues"),
		{Name: "fairness keys", Used: uint64(d.TrackedPartitions()), Limit: uint64(MaxPartitions)},
		{Name: "pinned versions", Used: uint64(d.names.PinCount()), Limit: MaxPinnedVersions},
	}
}
