package namespaces

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/queues"
)

const (
	// namespacesMax limits the number of namespace records, all of which are kept in memory.
	namespacesMax = 10_000
	// quotaMax limits a quota of jobs or bytes, so that sums of quotas cannot overflow.
	quotaMax = 1 << 60
	rateMax  = 1_000_000
	// periodMax limits the period of a rate, so that the limiter's arithmetic cannot overflow.
	periodMax = 24 * 3600 * 1000
)

// SetNamespace sets the quotas of a namespace, for Client.SetNamespace. Quotas that the command
// omits keep their values.
//
// Refusals: INVALID, TOO_LARGE (too many namespaces have quotas), CONFLICT (the namespace is being
// deleted).
func (t Tx) SetNamespace(c *fsmpb.SetNamespace) kernel.Answer {
	n := t.all()[c.Name]
	switch {
	case !t.Since(kernel.VersionNamespaces):
		return kernel.No(kernel.CodeInvalid, "namespace quotas need cluster version %d: run `fanfold cluster upgrade finish`", kernel.VersionNamespaces)
	case !kernel.ValidName(c.Name):
		return kernel.No(kernel.CodeInvalid, "a namespace name must be 1 to 255 bytes, without control characters")
	case c.GetJobs() > quotaMax || c.GetBytes() > quotaMax || c.GetSlots() > queues.LimitNMax:
		return kernel.No(kernel.CodeInvalid, "a namespace quota can be at most 2^60 jobs or bytes, and %d slots; 0 means no quota", queues.LimitNMax)
	case c.Rate != nil && (c.Rate.N > rateMax || c.Rate.N > 0 && (c.Rate.PeriodMs <= 0 || c.Rate.PeriodMs > periodMax)):
		return kernel.No(kernel.CodeInvalid, "a rate must be 1 to %d submissions per period of 1 ms to a day", rateMax)
	case n != nil && n.stage != 0:
		return kernel.Answer{Refusal: n.beingDeleted()}
	case n == nil && len(t.all()) >= namespacesMax:
		return kernel.No(kernel.CodeTooLarge, "%d namespaces have quotas, the maximum: remove one with `fanfold namespace set NAME --jobs none`", namespacesMax)
	}
	if n == nil {
		n = t.add(c.Name)
	}
	if c.Jobs != nil {
		n.Jobs = c.GetJobs()
	}
	if c.Bytes != nil {
		n.Bytes = c.GetBytes()
	}
	if c.Rate != nil {
		n.Rate, n.PeriodMS, n.arrival = c.Rate.N, c.Rate.PeriodMs, 0
		if n.Rate == 0 {
			n.PeriodMS = 0
		}
	}
	if c.Slots != nil {
		n.Slots = c.GetSlots()
		queues.In(t.Tx).SetSlots(n.name, n.Slots)
	}
	if n.Quota == (Quota{}) {
		t.deleteRecord(n)
		return kernel.Answer{}
	}
	t.Set(keyNamespace(n.name), n.encode())
	return kernel.Answer{}
}

func (t Tx) add(name string) *namespace {
	n := &namespace{name: name, id: t.Index}
	if t.Since(kernel.VersionNamespaceIDs) { // the log index is not unique: one entry can create several
		n.id = t.NextSeq()
	}
	t.all()[name] = n
	return n
}

func (t Tx) deleteRecord(n *namespace) {
	delete(t.all(), n.name)
	t.Del(keyNamespace(n.name))
}
