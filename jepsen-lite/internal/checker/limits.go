package checker

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// limits checks every grant against the concurrency, rate and window limits, in log time.
func limits(all []event) []evidence.Verdict {
	slots := evidence.Verdict{ID: "T4", Rule: "running attempts never exceed a concurrency limit"}
	rates := evidence.Verdict{ID: "T4", Rule: "attempts never start faster than a rate or window limit allows"}
	b := limitModel{
		limits: map[limitID]*limitState{}, live: map[fsm.Fence]holder{}, partition: map[fsm.JobID]string{},
		namespace: map[fsm.JobID]string{}, graph: graphs(all),
	}
	for _, e := range all {
		switch e.kind {
		case submitted:
			b.submitted(e)
		case limitSet:
			b.set(e.limit)
		case limitDeleted:
			delete(b.limits, limitIDOf(e.limit))
		case completed, failed, released, revoked:
			delete(b.live, e.fence)
		case closed:
			for f, h := range b.live {
				if h.session == e.session {
					delete(b.live, f)
				}
			}
		case granted:
			h := b.holder(e)
			b.live[e.fence] = h
			for id, l := range b.limits {
				if !id.covers(h) {
					continue
				}
				if id.kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
					slots.Count++
					if n := b.held(id, h); n > l.n {
						slots.Violate(fmt.Sprintf("index %d: task %s is dispatched as concurrent attempt %d under %s", e.index, e.ref, n, id.text(h, l)))
					}
					continue
				}
				rates.Count++
				if text := l.take(id, h, e.nowMS); text != "" {
					rates.Violate(fmt.Sprintf("index %d: task %s is dispatched %s", e.index, e.ref, text))
				}
			}
		}
	}
	return []evidence.Verdict{slots, rates}
}

// limitID identifies a limit.
type limitID struct {
	namespace, name string
	scope           fsmpb.LimitScope
	per             bool
	kind            fsmpb.LimitKind
}

func limitIDOf(l *fsmpb.Limit) limitID {
	return limitID{l.GetNamespace(), l.GetName(), l.GetScope(), l.GetPerPartition(), l.GetKind()}
}

// covers reports whether the limit applies to a lease.
func (id limitID) covers(h holder) bool {
	of := h.queue
	if id.scope == fsmpb.LimitScope_LIMIT_SCOPE_TASK {
		of = h.kind
	}
	return id.name == of && id.namespace == h.namespace && (!id.per || h.known)
}

func (id limitID) text(h holder, l *limitState) string {
	text := fmt.Sprintf("the %s limit of %d on %s %s", id.kind, l.n, id.scope, id.name)
	if id.per {
		text += fmt.Sprintf(" for fairness key %q", h.partition)
	}
	return text
}

// holder holds the attributes of a lease that limits match on.
type holder struct {
	session                uint64
	namespace, queue, kind string
	partition              string
	known                  bool // whether partition is known
}

// limitState is a limit's parameters and its usage.
type limitState struct {
	n, burst uint64
	period   int64
	counted  map[string]*limitUsage // by partition; the key is "" if the limit is not per partition
}

// limitUsage records the past grants under a window limit or a rate limit.
type limitUsage struct {
	times []int64 // window: times of the grants within the period, oldest first
	// For a rate, k counts the grants, and lowest is the minimum so far of k*period - t*n, where t
	// is the time of grant k. The grant at that minimum starts the interval with the largest
	// excess.
	k, lowest int64
}

type limitModel struct {
	limits    map[limitID]*limitState
	live      map[fsm.Fence]holder
	partition map[fsm.JobID]string
	namespace map[fsm.JobID]string
	graph     map[fsm.JobID]*dag.Graph
}

func (b *limitModel) submitted(e event) {
	var o fsmpb.JobOptions
	if proto.Unmarshal(e.submit.Options, &o) == nil {
		b.partition[e.job], b.namespace[e.job] = o.Partition, e.submit.Namespace
	}
}

// set creates or changes a limit. A window keeps its usage. A rate with new parameters starts from
// a full bucket, which is more lenient than the state machine.
func (b *limitModel) set(l *fsmpb.Limit) {
	id := limitIDOf(l)
	was := b.limits[id]
	now := &limitState{n: l.N, burst: max(1, l.Burst), period: l.PeriodMs, counted: map[string]*limitUsage{}}
	if was != nil && (id.kind == fsmpb.LimitKind_LIMIT_KIND_WINDOW || (was.n == now.n && was.burst == now.burst && was.period == now.period)) {
		now.counted = was.counted
	}
	b.limits[id] = now
}

// holder returns the attributes of a granted lease. The partition is unknown for scheduled jobs,
// and for steps that derive it from their input.
func (b *limitModel) holder(e event) holder {
	h := holder{session: e.session, namespace: "default", queue: e.grant.Queue, kind: e.grant.Kind}
	if ns, ok := b.namespace[e.job]; ok {
		h.namespace = ns
		h.partition = b.partition[e.job]
		h.known = true
	}
	if g := b.graph[e.job]; g != nil && g.Step(dag.StepID(e.ref.Step)).Options.PartitionBy != "" {
		h.known = false
	}
	return h
}

// held counts the leases that share a concurrency limit with h. It omits revoked leases, although
// the state machine keeps their slots until the worker releases them.
func (b *limitModel) held(id limitID, h holder) (n uint64) {
	for _, other := range b.live {
		if id.covers(other) && (!id.per || other.partition == h.partition) {
			n++
		}
	}
	return n
}

// take counts a grant. It returns a description of the violation, or "" if there is none.
func (l *limitState) take(id limitID, h holder, now int64) string {
	name := ""
	if id.per {
		name = h.partition
	}
	c := l.counted[name]
	if c == nil {
		c = &limitUsage{}
		l.counted[name] = c
	}
	if id.kind == fsmpb.LimitKind_LIMIT_KIND_WINDOW {
		for len(c.times) > 0 && c.times[0] <= now-l.period {
			c.times = c.times[1:]
		}
		c.times = append(c.times, now)
		if uint64(len(c.times)) > l.n {
			return fmt.Sprintf("as attempt %d within %d ms under %s", len(c.times), l.period, id.text(h, l))
		}
		return ""
	}
	// Between grants i and k, the limit allows the burst plus n per period:
	//
	//	(k-i)*period - (t_k-t_i)*n <= (burst-1)*period
	v := c.k*l.period - now*int64(l.n)
	if c.k == 0 || v < c.lowest {
		c.lowest = v
	}
	c.k++
	if over := v - c.lowest - int64(l.burst-1)*l.period; over > 0 {
		return fmt.Sprintf("%.1f ms too early under %s per %d ms with a burst of %d", float64(over)/float64(l.n), id.text(h, l), l.period, l.burst)
	}
	return ""
}
