package dispatch

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/btree"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/workerrank"
)

// Queue is a named task queue in a namespace. Every task belongs to exactly one.
type Queue struct {
	ID              uint32
	Namespace       string
	Space           *NamespaceUsage // the usage of its namespace; not stored
	Name            string
	Pending         uint64                  // runnable tasks, including the waiting shards of groups
	Started         uint64                  // leased tasks
	awaitsRoom      bool                    // see staysMarked
	noPrefetchTasks uint64                  // runnable tasks and groups that must not be prefetched (job/plan.go)
	Paused          bool                    // no tasks are granted
	StartedFirst    bool                    // see started_first.go
	yielded         bool                    // see alternateWithUrgent; only with StartedFirst
	AgeingMS        int64                   // 0 = default, -1 = off
	Weights         map[string]uint32       // by fairness key; absent = 1
	VirtualTime     uint64                  // for fair queueing; see Partition
	Tag             uint64                  // Partition.Tag for tasks without a fairness key
	Live            Usage                   // unfinished jobs
	Ended           [len(EndedStates)]Usage // ended jobs that are still stored
	ReplyBytes      uint64                  // the stored replies of its jobs, which outlive them
	Deleted         bool                    // it is left out of lists; see Registry.UseQueue
	dirty           bool

	Control *QueueSettings // stored in a separate record; nil: nothing is set

	// The remaining fields are not stored.

	limits      []*Limit                    // the limits of the queue and its namespace, by ID
	classes     []*class                    // by kind and priority, ascending
	index       *classIndex                 // nil while there are few classes
	keptHeads   btree.Set[keptHead]         // of each lane with kept places; nil until there is one
	partitions  map[string]*Partition       // by fairness key; only those that have tasks
	slotGroups  []*SlotGroup                // of open sessions, by session ID
	pools       workerrank.List[*SlotGroup] // of the sessions with dedicated slots
	sharedPools workerrank.List[*SlotGroup] // of the sessions with shared slots
	marked      bool                        // it is in Dispatcher.marked
	parked      []*wakeup                   // its throttled lanes
	wakeMS      int64                       // during match: when a throttled class can next be served; 0: none
	wake        *wakeup                     // the wakeup that match scheduled for wakeMS
	grants      uint64                      // leases granted since the machine was opened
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
	hasFlags := q.Deleted || q.StartedFirst
	if q.noPrefetchTasks > 0 || q.ReplyBytes > 0 || hasFlags { // optional: usually zero, and absent from older records
		e.Uint(q.noPrefetchTasks)
	}
	if q.ReplyBytes > 0 || hasFlags {
		e.Uint(q.ReplyBytes)
	}
	if hasFlags {
		e.Bool(q.Deleted)
	}
	if q.StartedFirst {
		e.Bool(true)
	}
	if q.yielded {
		e.Bool(true)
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
	if len(d.Rest) > 0 {
		q.noPrefetchTasks = d.Uint()
	}
	if len(d.Rest) > 0 {
		q.ReplyBytes = d.Uint()
	}
	q.Deleted = len(d.Rest) > 0 && d.Bool()
	q.StartedFirst = len(d.Rest) > 0 && d.Bool()
	q.yielded = len(d.Rest) > 0 && d.Bool()
	d.End()
	return q
}

// Describe names a queue in an incident.
func (q *Queue) Describe() string { return "queue " + q.Name + " of namespace " + q.Namespace }

const (
	// DefaultAgeingMS lets a waiting task gain one priority level per minute.
	DefaultAgeingMS = 60_000
	// AgeingOff is an aging period so long, 34 years, that it disables aging.
	AgeingOff = 1 << 40

	MaxWeight  = 1_000 // the largest weight of a fairness key
	MaxWeights = 1_000 // the most fairness keys with a weight in one queue
)

// Ageing returns how long a task must wait to gain one priority level, in milliseconds.
func (q *Queue) Ageing() int64 {
	switch {
	case q.AgeingMS < 0:
		return AgeingOff
	case q.AgeingMS == 0:
		return DefaultAgeingMS
	}
	return q.AgeingMS
}
