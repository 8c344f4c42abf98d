package kernel

import (
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/record"
)

// Queues and kinds of tasks are named by users and numbered here: keys and records hold the number.
// All of them are in memory; there are at most NamesMax of each.
var NamesMax = 100_000 // a variable for tests

// Queue is a named lane in a namespace. A task waits in exactly one.
type Queue struct {
	ID        uint32
	Namespace string
	Space     *Space // of the namespace; derived
	Name      string
	Pending   uint64            // runnable tasks, the waiting shards of groups included
	Started   uint64            // leases
	exact     uint64            // of the runnable tasks and groups, those that have to begin when they are granted (ahead.go)
	Paused    bool              // grants nothing
	AgeingMS  int64             // 0 = default, -1 = off
	Weights   map[string]uint32 // of partitions; absent = 1
	vtime     uint64            // the virtual time of its partitions' fairness (dispatch_fairness.go)
	tag       uint64            // the tag of the partition ""
	Live      Tally             // unfinished jobs
	Ended     [len(EndedStates)]Tally
	dirty     bool

	Control *Control // a record of its own; nil: nothing is set

	// What follows is derived.

	limits  []*Limit              // of scope QUEUE, by id
	classes []*class              // by kind and priority, ascending
	index   *classIndex           // nil while there are few classes
	parts   map[string]*partition // named ones that have tasks
	slots   []*slotGroup          // of live sessions, by session id, ascending
	check   bool                  // something may be granted
	parked  []*wake               // lanes that limits hold back
	wakeMS  int64                 // when limits that hold back whole classes have room, as far as match has seen; 0 = none does
	wake    *wake                 // that, once match is done with the queue
	begun   uint64                // leases since the machine was opened
}

// Kind is a task's name, with the types that it is used with.
type Kind struct {
	ID        uint32
	Namespace string
	Name      string
	Types     string // fingerprint, up to version 1; "" = not known
	live      uint64 // steps of unfinished jobs
	defaults  []byte // dag.EncodeDefaults of what workers have declared; nil: nothing
	dirty     bool

	// What follows is derived.

	sessions uint64   // live sessions that offer it
	limits   []*Limit // of scope TASK, by id
	queues   []uint32 // that have a class of it, ascending
}

func (q *Queue) encode() []byte {
	e := record.NewEncoder(32 + len(q.Name))
	e.Str(q.Namespace)
	e.Str(q.Name)
	e.Uint(q.Pending)
	e.Uint(q.Started)
	e.Bool(q.Paused)
	e.Int(q.AgeingMS)
	e.Uint(q.vtime)
	e.Uint(q.tag)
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
	if q.exact > 0 { // rare, and later than the rest
		e.Uint(q.exact)
	}
	return e
}

func DecodeQueue(id uint32, b []byte) *Queue {
	d := record.NewDecoder("queue", b)
	q := &Queue{ID: id, Namespace: d.Str(), Name: d.Str(), Pending: d.Uint(), Started: d.Uint()}
	q.Paused, q.AgeingMS, q.vtime, q.tag = d.Bool(), d.Int(), d.Uint(), d.Uint()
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
		q.exact = d.Uint()
	}
	d.End()
	return q
}

func (k *Kind) encode() []byte {
	e := record.NewEncoder(32 + len(k.Name) + len(k.Types))
	e.Str(k.Namespace)
	e.Str(k.Name)
	e.Str(k.Types)
	e.Uint(k.live)
	if k.defaults != nil {
		e.Bytes(k.defaults)
	}
	return e
}

func DecodeKind(id uint32, b []byte) *Kind {
	d := record.NewDecoder("kind", b)
	k := &Kind{ID: id, Namespace: d.Str(), Name: d.Str(), Types: d.Str(), live: d.Uint()}
	if len(d.B) > 0 {
		k.defaults = slices.Clone(d.Bytes())
	}
	d.End()
	return k
}

// names finds queues and kinds by name and by number.
type names struct {
	Queues     []*Queue // by id; id 0 is not used
	Kinds      []*Kind
	QueueIDs   map[[2]string]uint32
	kindIDs    map[[2]string]uint32
	Spaces     map[string]*Space
	dirtyQueue []*Queue
	dirtyKind  []*Kind
	dirtyBound []*Bound

	bounds   []*Bound // by id; id 0 is not used, nil: free
	boundIDs map[[2]string]uint32

	Total      Tally    // unfinished jobs, and the bytes of all jobs: the sum over the queues
	Budget     *Control // of the cluster; nil: none
	Controlled int      // queues with a control
}

func newNames() names {
	return names{
		Queues: make([]*Queue, 1), Kinds: make([]*Kind, 1),
		QueueIDs: make(map[[2]string]uint32), kindIDs: make(map[[2]string]uint32),
		Spaces: make(map[string]*Space), bounds: make([]*Bound, 1), boundIDs: make(map[[2]string]uint32),
	}
}

// Queue finds a queue or makes it.
func (n *names) Queue(namespace, name string) *Queue {
	if id, ok := n.QueueIDs[[2]string{namespace, name}]; ok {
		return n.Queues[id]
	}
	q := &Queue{ID: uint32(len(n.Queues)), Namespace: namespace, Name: name}
	n.addQueue(q)
	n.TouchQueue(q)
	return q
}

// kind finds a kind or makes it.
func (n *names) kind(namespace, name string) *Kind {
	if id, ok := n.kindIDs[[2]string{namespace, name}]; ok {
		return n.Kinds[id]
	}
	k := &Kind{ID: uint32(len(n.Kinds)), Namespace: namespace, Name: name}
	n.addKind(k)
	n.touchKind(k)
	return k
}

func (n *names) addQueue(q *Queue) {
	n.Queues = append(n.Queues, q)
	n.QueueIDs[[2]string{q.Namespace, q.Name}] = q.ID
	n.Total.Jobs += q.Live.Jobs
	n.Total.Bytes += q.Stored()
	q.Space = n.Space(q.Namespace)
	q.Space.Queues = append(q.Space.Queues, q.ID)
	q.Space.Total.Jobs += q.Live.Jobs
	q.Space.Total.Bytes += q.Stored()
	if l := q.Space.leases; l != nil {
		q.limits = []*Limit{l}
	}
}

func (n *names) addKind(k *Kind) {
	n.Kinds = append(n.Kinds, k)
	n.kindIDs[[2]string{k.Namespace, k.Name}] = k.ID
}

func (n *names) TouchQueue(q *Queue) {
	if !q.dirty {
		q.dirty = true
		n.dirtyQueue = append(n.dirtyQueue, q)
	}
}

func (n *names) touchKind(k *Kind) {
	if !k.dirty {
		k.dirty = true
		n.dirtyKind = append(n.dirtyKind, k)
	}
}

// flushNames writes the changed queues and kinds.
func (m *Machine) flushNames(t *Tx) {
	for _, q := range m.Names.dirtyQueue {
		q.dirty = false
		t.Set(record.KeyQueue(q.ID), q.encode())
	}
	for _, k := range m.Names.dirtyKind {
		k.dirty = false
		t.Set(record.KeyKind(k.ID), k.encode())
	}
	m.Names.flushBounds(t)
	m.Names.dirtyQueue = m.Names.dirtyQueue[:0]
	m.Names.dirtyKind = m.Names.dirtyKind[:0]
}

// checkTypes refuses, in a cluster at version 1, a use of a task under types that differ from those of
// unfinished jobs or live workers. When nobody uses the task the new types simply replace the old.
//
// Types grow: an optional field more, a wider number. A fingerprint says that two types differ, and not
// whether the one reads what the other has written. From version 2 on the worker's decoder decides, for
// each task by itself, and what it cannot read is an error of that job alone.
func (m *Machine) checkTypes(namespace, name, types string) *Refusal {
	id, ok := m.Names.kindIDs[[2]string{namespace, name}]
	if !ok || types == "" || m.State.version >= VersionEvolvingTypes {
		return nil
	}
	k := m.Names.Kinds[id]
	if k.Types == "" || k.Types == types || k.live == 0 && k.sessions == 0 {
		return nil
	}
	return Refuse(CodeTypeMismatch, m.tx.StoredText(
		"task %q is in use with other types: %s here, %s elsewhere (%d unfinished steps, %d workers): give the changed task a new name (%s.v2), or let those finish first",
		"task %q is in use with other types: here %s, there %s (%d unfinished steps, %d workers): give the changed task a new name (%s.v2), or let those end first"),
		name, types, k.Types, k.live, k.sessions, name)
}

// CheckNames refuses queues and kinds that would be more than NamesMax of either: all names are in memory,
// for ever. (Names may be given twice; near the bound that refuses a little early.)
func (m *Machine) CheckNames(namespace string, queues, kinds []string) *Refusal {
	unknown := func(names []string, ids map[[2]string]uint32) (n int) {
		for _, name := range names {
			if _, ok := ids[[2]string{namespace, name}]; !ok {
				n++
			}
		}
		return n
	}
	if q := unknown(queues, m.Names.QueueIDs); q > 0 && len(m.Names.Queues)+q > NamesMax {
		return Refuse(CodeTooLarge, m.tx.StoredText(
			"the cluster has %d queues, the limit is %d: reuse queues instead of creating one for each job",
			"the cluster has %d queues, and at most %d: use the ones that are there, a queue is not made for each job"), len(m.Names.Queues)-1, NamesMax)
	}
	if k := unknown(kinds, m.Names.kindIDs); k > 0 && len(m.Names.Kinds)+k > NamesMax {
		return Refuse(CodeTooLarge, m.tx.StoredText(
			"the cluster has %d task names, the limit is %d: do not put data into task names",
			"the cluster knows %d names of tasks, and at most %d: a task's name must not hold data"), len(m.Names.Kinds)-1, NamesMax)
	}
	return nil
}

// useTypes records the types of a task for checkTypes, which accepted them.
func (m *Machine) useTypes(k *Kind, types string) {
	if types != "" && k.Types != types && m.State.version < VersionEvolvingTypes {
		k.Types = types
		m.Names.touchKind(k)
	}
}

// ValidName reports whether s can name a namespace, queue, task, worker or key: 1 to 255 bytes without
// control characters.
func ValidName(s string) bool {
	return len(s) > 0 && len(s) <= 255 && !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
}

const (
	// DefaultAgeingMS: a waiting task gains one level of priority a minute.
	DefaultAgeingMS = 60_000
	// AgeingOff stands for no ageing: a level takes 34 years.
	AgeingOff = 1 << 40

	WeightMax  = 1_000 // of a partition
	WeightsMax = 1_000 // partitions of a queue that have a weight
)

// ValidPartition reports whether s can name a partition: "" is one like any other.
func ValidPartition(s string) bool { return s == "" || ValidName(s) }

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
