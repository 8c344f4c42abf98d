package dispatch

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// Describe names a queue in an incident.
func (q *Queue) Describe() string { return "queue " + q.Name + " of namespace " + q.Namespace }

// Queues and kinds of tasks are named by users and numbered here: keys and records hold the number.
// All of them are in memory; there are at most maxNames of each.
var MaxNames = new(100_000) // a variable for tests

// Queue is a named lane in a namespace. A task waits in exactly one.
type Queue struct {
	ID              uint32
	Namespace       string
	Space           *NamespaceUsage // of the namespace; derived
	Name            string
	Pending         uint64            // runnable tasks, the waiting shards of groups included
	Started         uint64            // leases
	NoPrefetchTasks uint64            // of the runnable tasks and groups, those that have to begin when they are granted (ahead.go)
	Paused          bool              // grants nothing
	AgeingMS        int64             // 0 = default, -1 = off
	Weights         map[string]uint32 // of partitions; absent = 1
	Vtime           uint64            // the virtual time of its partitions' fairness (dispatch_fairness.go)
	Tag             uint64            // the tag of the partition ""
	Live            Tally             // unfinished jobs
	Ended           [len(EndedStates)]Tally
	dirty           bool

	Control *QueueSettings // a record of its own; nil: nothing is set

	// What follows is derived.

	Limits  []*Limit              // of scope QUEUE, by id
	classes []*class              // by kind and priority, ascending
	index   *classIndex           // nil while there are few classes
	Parts   map[string]*Partition // named ones that have tasks
	Slots   []*SlotGroup          // of live sessions, by session id, ascending
	check   bool                  // something may be granted
	parked  []*wake               // lanes that limits hold back
	wakeMS  int64                 // when limits that hold back whole classes have room, as far as match has seen; 0 = none does
	wake    *wake                 // that, once match is done with the queue
	Begun   uint64                // leases since the machine was opened
}

// Kind is a task's name, with the types that it is used with.
type Kind struct {
	ID        uint32
	Namespace string
	Name      string
	Types     string // fingerprint, up to version 1; "" = not known
	Live      uint64 // steps of unfinished jobs
	Defaults  []byte // dag.EncodeDefaults of what workers have declared; nil: nothing
	dirty     bool

	// What follows is derived.

	Sessions uint64   // live sessions that offer it
	Limits   []*Limit // of scope TASK, by id
	queues   []uint32 // that have a class of it, ascending
}

func (q *Queue) Encode() []byte {
	e := record.NewEncoder(32 + len(q.Name))
	e.Str(q.Namespace)
	e.Str(q.Name)
	e.Uint(q.Pending)
	e.Uint(q.Started)
	e.Bool(q.Paused)
	e.Int(q.AgeingMS)
	e.Uint(q.Vtime)
	e.Uint(q.Tag)
	e.Uint(uint64(len(q.Weights)))
	for _, name := range slices.Sorted(maps.Keys(q.Weights)) {
		e.Str(name)
		e.Uint(uint64(q.Weights[name]))
	}
	e.Uint(q.Live.Jobs)
	e.Uint(q.Live.Bytes)
	for _, n := range q.Ended {
		e.Uint(n.Jobs)
		e.Uint(n.Bytes)
	}
	if q.NoPrefetchTasks > 0 { // rare, and later than the rest
		e.Uint(q.NoPrefetchTasks)
	}
	return e
}

func DecodeQueue(id uint32, b []byte) *Queue {
	d := record.NewDecoder("queue", b)
	q := &Queue{ID: id, Namespace: d.Str(), Name: d.Str(), Pending: d.Uint(), Started: d.Uint()}
	q.Paused, q.AgeingMS, q.Vtime, q.Tag = d.Bool(), d.Int(), d.Uint(), d.Uint()
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		if q.Weights == nil {
			q.Weights = make(map[string]uint32)
		}
		name := d.Str()
		q.Weights[name] = d.U32()
	}
	q.Live = Tally{d.Uint(), d.Uint()}
	for i := range q.Ended {
		q.Ended[i] = Tally{d.Uint(), d.Uint()}
	}
	if len(d.B) > 0 {
		q.NoPrefetchTasks = d.Uint()
	}
	d.End()
	return q
}

func (k *Kind) Encode() []byte {
	e := record.NewEncoder(32 + len(k.Name) + len(k.Types))
	e.Str(k.Namespace)
	e.Str(k.Name)
	e.Str(k.Types)
	e.Uint(k.Live)
	if k.Defaults != nil {
		e.Bytes(k.Defaults)
	}
	return e
}

func DecodeKind(id uint32, b []byte) *Kind {
	d := record.NewDecoder("kind", b)
	k := &Kind{ID: id, Namespace: d.Str(), Name: d.Str(), Types: d.Str(), Live: d.Uint()}
	if len(d.B) > 0 {
		k.Defaults = slices.Clone(d.Bytes())
	}
	d.End()
	return k
}

// Names finds queues and kinds by name and by number.
type Names struct {
	Queues     []*Queue // by id; id 0 is not used
	Kinds      []*Kind
	QueueIDs   map[[2]string]uint32
	KindIDs    map[[2]string]uint32
	Spaces     map[string]*NamespaceUsage
	dirtyQueue []*Queue
	dirtyKind  []*Kind
	dirtyBound []*PinnedVersion

	Bounds   []*PinnedVersion // by id; id 0 is not used, nil: free
	BoundIDs map[[2]string]uint32

	Total      Tally          // unfinished jobs, and the bytes of all jobs: the sum over the queues
	Budget     *QueueSettings // of the cluster; nil: none
	Controlled int            // queues with a control
}

func NewNames() Names {
	return Names{
		Queues: make([]*Queue, 1), Kinds: make([]*Kind, 1),
		QueueIDs: make(map[[2]string]uint32), KindIDs: make(map[[2]string]uint32),
		Spaces: make(map[string]*NamespaceUsage), Bounds: make([]*PinnedVersion, 1), BoundIDs: make(map[[2]string]uint32),
	}
}

// Queue finds a queue or makes it.
func (n *Names) Queue(namespace, name string) *Queue {
	if id, ok := n.QueueIDs[[2]string{namespace, name}]; ok {
		return n.Queues[id]
	}
	q := &Queue{ID: uint32(len(n.Queues)), Namespace: namespace, Name: name}
	n.AddQueue(q)
	n.TouchQueue(q)
	return q
}

// Kind finds a kind or makes it.
func (n *Names) Kind(namespace, name string) *Kind {
	if id, ok := n.KindIDs[[2]string{namespace, name}]; ok {
		return n.Kinds[id]
	}
	k := &Kind{ID: uint32(len(n.Kinds)), Namespace: namespace, Name: name}
	n.AddKind(k)
	n.TouchKind(k)
	return k
}

func (n *Names) AddQueue(q *Queue) {
	n.Queues = append(n.Queues, q)
	n.QueueIDs[[2]string{q.Namespace, q.Name}] = q.ID
	n.Total.Jobs += q.Live.Jobs
	n.Total.Bytes += q.Stored()
	q.Space = n.Space(q.Namespace)
	q.Space.Queues = append(q.Space.Queues, q.ID)
	q.Space.Total.Jobs += q.Live.Jobs
	q.Space.Total.Bytes += q.Stored()
	if l := q.Space.leases; l != nil {
		q.Limits = []*Limit{l}
	}
}

func (n *Names) AddKind(k *Kind) {
	n.Kinds = append(n.Kinds, k)
	n.KindIDs[[2]string{k.Namespace, k.Name}] = k.ID
}

func (n *Names) TouchQueue(q *Queue) {
	if !q.dirty {
		q.dirty = true
		n.dirtyQueue = append(n.dirtyQueue, q)
	}
}

func (n *Names) TouchKind(k *Kind) {
	if !k.dirty {
		k.dirty = true
		n.dirtyKind = append(n.dirtyKind, k)
	}
}

const (
	// DefaultAgeingMS: a waiting task gains one level of priority a minute.
	DefaultAgeingMS = 60_000
	// AgeingOff stands for no ageing: a level takes 34 years.
	AgeingOff = 1 << 40

	WeightMax  = 1_000 // of a partition
	WeightsMax = 1_000 // partitions of a queue that have a weight
)

// Ageing is how long a task waits for one level of priority, in milliseconds.
func (q *Queue) Ageing() int64 {
	switch {
	case q.AgeingMS < 0:
		return AgeingOff
	case q.AgeingMS == 0:
		return DefaultAgeingMS
	}
	return q.AgeingMS
}

// FlushNames writes the changed queues and kinds.
func (n *Names) FlushNames(t recordWriter) {
	for _, q := range n.dirtyQueue {
		q.dirty = false
		t.Set(record.KeyQueue(q.ID), q.Encode())
	}
	for _, k := range n.dirtyKind {
		k.dirty = false
		t.Set(record.KeyKind(k.ID), k.Encode())
	}
	n.flushBounds(t)
	n.dirtyQueue = n.dirtyQueue[:0]
	n.dirtyKind = n.dirtyKind[:0]
}

// NamespaceUsage is a namespace: what its queues have together. There is one for each that a queue was ever in.
type NamespaceUsage struct {
	Queues []uint32 // by id, ascending
	Total  Tally    // unfinished jobs, and the bytes of all: the sum over the queues
	leases *Limit   // bounds them all together; nil: nothing does
}

// Space finds a namespace or makes it.
func (n *Names) Space(name string) *NamespaceUsage {
	s := n.Spaces[name]
	if s == nil {
		s = new(NamespaceUsage)
		n.Spaces[name] = s
	}
	return s
}

// full reports whether no task of the namespace may begin.
func (s *NamespaceUsage) full() bool {
	return s.leases != nil && s.leases.States[""] != nil && s.leases.States[""].Held >= s.leases.N
}

// FindSpace returns the usage of a namespace, or nil if it never had a queue.
func (n *Names) FindSpace(name string) *NamespaceUsage { return n.Spaces[name] }
