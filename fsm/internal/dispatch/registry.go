package dispatch

import (
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Registry assigns IDs to queues, task kinds and pinned versions, and finds them by name and by ID.
// Keys and records contain the IDs. The maps are keyed by namespace and name.
type Registry struct {
	Queues      []*Queue // by ID; ID 0 is not used
	Kinds       []*Kind
	QueueIDs    map[[2]string]uint32
	KindIDs     map[[2]string]uint32
	QueueCounts NameCounts
	KindCounts  NameCounts
	namespaces  map[string]*NamespaceUsage
	dirtyQueues []*Queue
	dirtyKinds  []*Kind
	dirtyPins   []*PinnedVersion

	pins   []*PinnedVersion // by ID; ID 0 is not used, and nil marks a free ID
	pinIDs map[[2]string]uint32

	Total           Usage          // unfinished jobs and the bytes of all jobs, over all queues
	ClusterSettings *QueueSettings // nil if none are set
	withSettings    int            // number of queues that have settings

	state *meta.State // for the cluster version, which decides the order of a new queue
}

func NewRegistry(state *meta.State) Registry {
	return Registry{
		state:  state,
		Queues: make([]*Queue, 1), Kinds: make([]*Kind, 1),
		QueueIDs: make(map[[2]string]uint32), KindIDs: make(map[[2]string]uint32),
		namespaces: make(map[string]*NamespaceUsage), pins: make([]*PinnedVersion, 1), pinIDs: make(map[[2]string]uint32),
	}
}

// EnsureQueue returns a queue, which it creates if necessary.
func (n *Registry) EnsureQueue(namespace, name string) *Queue {
	if id, ok := n.QueueIDs[[2]string{namespace, name}]; ok {
		return n.Queues[id]
	}
	q := &Queue{ID: uint32(len(n.Queues)), Namespace: namespace, Name: name}
	q.StartedFirst = n.state.Version >= meta.VersionDefaultOrder
	n.addQueue(q)
	n.TouchQueue(q)
	return q
}

// UseQueue brings back a deleted queue. EnsureQueue must not, because it is also called to fill
// caches, at times that differ between replicas.
func (n *Registry) UseQueue(q *Queue) {
	if q.Deleted {
		q.Deleted = false
		n.TouchQueue(q)
	}
}

// EnsureKind returns a kind, which it creates if necessary.
func (n *Registry) EnsureKind(namespace, name string) *Kind {
	if id, ok := n.KindIDs[[2]string{namespace, name}]; ok {
		return n.Kinds[id]
	}
	k := &Kind{ID: uint32(len(n.Kinds)), Namespace: namespace, Name: name}
	n.addKind(k)
	n.TouchKind(k)
	return k
}

func (n *Registry) addQueue(q *Queue) {
	n.Queues = append(n.Queues, q)
	n.QueueIDs[[2]string{q.Namespace, q.Name}] = q.ID
	n.QueueCounts.add(q.Namespace)
	n.Total.Jobs += q.Live.Jobs
	n.Total.Bytes += q.Stored()
	q.Space = n.ensureNamespace(q.Namespace)
	q.Space.Queues = append(q.Space.Queues, q.ID)
	q.Space.Total.Jobs += q.Live.Jobs
	q.Space.Total.Bytes += q.Stored()
	if l := q.Space.leaseLimit; l != nil {
		q.limits = []*Limit{l}
	}
}

func (n *Registry) addKind(k *Kind) {
	n.Kinds = append(n.Kinds, k)
	n.KindIDs[[2]string{k.Namespace, k.Name}] = k.ID
	n.KindCounts.add(k.Namespace)
}

// TouchQueue marks a queue as dirty, so that Flush writes it.
func (n *Registry) TouchQueue(q *Queue) {
	if !q.dirty {
		q.dirty = true
		n.dirtyQueues = append(n.dirtyQueues, q)
	}
}

// TouchKind marks a kind as dirty, so that Flush writes it.
func (n *Registry) TouchKind(k *Kind) {
	if !k.dirty {
		k.dirty = true
		n.dirtyKinds = append(n.dirtyKinds, k)
	}
}

// Flush writes the changed queues, kinds and pinned versions.
func (n *Registry) Flush(t recordWriter) {
	for _, q := range n.dirtyQueues {
		q.dirty = false
		t.Set(record.KeyQueue(q.ID), q.Encode())
	}
	for _, k := range n.dirtyKinds {
		k.dirty = false
		t.Set(record.KeyKind(k.ID), k.Encode())
	}
	n.flushPins(t)
	n.dirtyQueues = n.dirtyQueues[:0]
	n.dirtyKinds = n.dirtyKinds[:0]
}
