package dispatch

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// Queue is a named lane in a namespace. A task waits in exactly one.
type Queue struct {
	ID              uint32
	Namespace       string
	Space           *NamespaceUsage // of the namespace; derived
	Name            string
	Pending         uint64            // runnable tasks, the waiting shards of groups included
	Started         uint64            // leases
	noPrefetchTasks uint64            // of the runnable tasks and groups, those that have to begin when they are granted (job/plan.go)
	Paused          bool              // grants nothing
	AgeingMS        int64             // 0 = default, -1 = off
	Weights         map[string]uint32 // of partitions; absent = 1
	VirtualTime     uint64            // the virtual time of its partitions' fairness (fairness.go)
	Tag             uint64            // the tag of the partition ""
	Live            Usage             // unfinished jobs
	Ended           [len(EndedStates)]Usage
	dirty           bool

	Control *QueueSettings // a record of its own; nil: nothing is set

	// What follows is derived.

	limits     []*Limit              // of scope QUEUE, by id
	classes    []*class              // by kind and priority, ascending
	index      *classIndex           // nil while there are few classes
	partitions map[string]*Partition // named ones that have tasks
	slotGroups []*SlotGroup          // of live sessions, by session id, ascending
	marked     bool                  // something may be granted
	parked     []*wakeup             // lanes that limits hold back
	wakeMS     int64                 // when limits that hold back whole classes have room, as far as match has seen; 0 = none does
	wake       *wakeup               // that, once match is done with the queue
	grants     uint64                // leases since the machine was opened
}

func (q *Queue) Encode() []byte {
	e := record.NewEncoder(32 + len(q.Name))
	e.Str(q.Namespace)
	e.Str(q.Name)
	e.Uint(q.Pending)
	e.Uint(q.Started)
	e.Bool(q.Paused)
	e.Int(q.AgeingMS)
	e.Uint(q.VirtualTime)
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
	if q.noPrefetchTasks > 0 { // rare, and later than the rest
		e.Uint(q.noPrefetchTasks)
	}
	return e
}

func DecodeQueue(id uint32, b []byte) *Queue {
	d := record.NewDecoder("queue", b)
	q := &Queue{ID: id, Namespace: d.Str(), Name: d.Str(), Pending: d.Uint(), Started: d.Uint()}
	q.Paused, q.AgeingMS, q.VirtualTime, q.Tag = d.Bool(), d.Int(), d.Uint(), d.Uint()
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		if q.Weights == nil {
			q.Weights = make(map[string]uint32)
		}
		name := d.Str()
		q.Weights[name] = d.U32()
	}
	q.Live = Usage{d.Uint(), d.Uint()}
	for i := range q.Ended {
		q.Ended[i] = Usage{d.Uint(), d.Uint()}
	}
	if len(d.B) > 0 {
		q.noPrefetchTasks = d.Uint()
	}
	d.End()
	return q
}

// Describe names a queue in an incident.
func (q *Queue) Describe() string { return "queue " + q.Name + " of namespace " + q.Namespace }

const (
	// DefaultAgeingMS: a waiting task gains one level of priority a minute.
	DefaultAgeingMS = 60_000
	// AgeingOff stands for no ageing: a level takes 34 years.
	AgeingOff = 1 << 40

	MaxWeight  = 1_000 // of a partition
	MaxWeights = 1_000 // partitions of a queue that have a weight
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

// Kind is a task's name, with the types that it is used with.
type Kind struct {
	ID        uint32
	Namespace string
	Name      string
	Types     string // fingerprint, up to version 1; "" = not known
	LiveSteps uint64 // steps of unfinished jobs
	Defaults  []byte // dag.EncodeDefaults of what workers have declared; nil: nothing
	dirty     bool

	// What follows is derived.

	sessions uint64   // live sessions that offer it
	limits   []*Limit // of scope TASK, by id
	queues   []uint32 // that have a class of it, ascending
}

func (k *Kind) Encode() []byte {
	e := record.NewEncoder(32 + len(k.Name) + len(k.Types))
	e.Str(k.Namespace)
	e.Str(k.Name)
	e.Str(k.Types)
	e.Uint(k.LiveSteps)
	if k.Defaults != nil {
		e.Bytes(k.Defaults)
	}
	return e
}

func DecodeKind(id uint32, b []byte) *Kind {
	d := record.NewDecoder("kind", b)
	k := &Kind{ID: id, Namespace: d.Str(), Name: d.Str(), Types: d.Str(), LiveSteps: d.Uint()}
	if len(d.B) > 0 {
		k.Defaults = slices.Clone(d.Bytes())
	}
	d.End()
	return k
}

// SessionCount returns the number of live sessions that offer the kind.
func (k *Kind) SessionCount() uint64 { return k.sessions }
