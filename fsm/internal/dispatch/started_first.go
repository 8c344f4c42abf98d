package dispatch

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/internal/btree"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Suppose that 1,000 jobs of two steps are waiting. In the order of arrival, the second step of the
// first job queues behind the first step of all the others. In a queue with StartedFirst, that step
// instead inherits the place of its job (job.Place), and goes ahead of them. A task that was
// enqueued with a place is said to have kept it.
//
// Sorting the lanes by place would hide their oldest tasks, on which aging, metrics and alerts
// depend. So the lanes stay in the order of arrival, and a task that has kept a place also has a
// key in a second index. The usual rule chooses a task, and thereby a fairness key. If a task of
// that key has an earlier place and is at least as urgent, it is granted instead. The price is one
// more stored key.

// SetOrder changes whether the queue serves started jobs first.
func (q *Queue) SetOrder(startedFirst bool) {
	q.StartedFirst = startedFirst
	q.yielded = false
}

// KeptPlace is the part of a job.Place that orders tasks. Seq is 0 for a task without a place.
type KeptPlace struct {
	Seq   uint64
	Level uint8
}

// Tasks with the same place are ordered by one number. Its high bits are the inverted level, and
// the others are the distance from the place to the task's own sequence number.
const (
	distanceBits  = 58
	maxDistance   = 1<<distanceBits - 1 // over 2,000 years
	MaxPlaceLevel = 1<<(64-distanceBits) - 1
)

// IsKept reports whether the task is in the index of kept places. Suspects have their own order.
func (p *LanePosition) IsKept() bool {
	return p.Kept.Seq != 0 && p.Kind&laneTrial == 0 && p.Seq-p.Kept.Seq <= maxDistance
}

func (p *LanePosition) keptItem(ref record.TaskRef) headcache.Item {
	order := uint64(MaxPlaceLevel-p.Kept.Level)<<distanceBits | (p.Seq - p.Kept.Seq)
	return headcache.Item{Major: p.Kept.Seq, Minor: order, Ref: ref}
}

// KeptPrefix returns the prefix of the lane's keys in the index of kept places.
func (p *LanePosition) KeptPrefix() []byte {
	key := record.KeyLane(p.Queue, p.Kind, p.Part, p.Priority)
	key[0] = record.TagKeptPlace
	return key
}

// KeptKey returns a task's key in the index of kept places. It is small enough to be inlined, which
// keeps the key on its caller's stack.
func (p *LanePosition) KeptKey(ref record.TaskRef) []byte {
	return p.appendKeptKey(record.NewKey(record.TagKeptPlace), ref)
}

func (p *LanePosition) appendKeptKey(tag []byte, ref record.TaskRef) []byte {
	lane := record.KeyLane(p.Queue, p.Kind, p.Part, p.Priority)
	return AppendKeptItem(append(tag, lane[1:]...), p.keptItem(ref))
}

// AppendKeptItem completes a key that begins with a KeptPrefix.
func AppendKeptItem(prefix []byte, i headcache.Item) []byte {
	key := record.BigEndian.AppendUint64(prefix, i.Major)
	key = record.BigEndian.AppendUint64(key, i.Minor)
	return record.BigEndian.AppendUint64(key, i.Ref.Shard)
}

// ParseKeptItem decodes an entry of the index of kept places.
func ParseKeptItem(key, value []byte) headcache.Item {
	ref, _ := record.ParseRef(value)
	numbers := key[len(key)-3*8:]
	return headcache.Item{Major: record.BigEndian.Uint64(numbers), Minor: record.BigEndian.Uint64(numbers[8:]), Ref: ref}
}

const keptPlaceBytes = 8 + 1

// Value returns the value of a task's runnable key. It includes a kept place, so that both keys can
// be removed even if the job is damaged.
func (p *LanePosition) Value(ref record.TaskRef) []byte {
	if !p.IsKept() {
		return record.AppendRef(make([]byte, 0, record.RefBytes), ref)
	}
	value := record.AppendRef(make([]byte, 0, record.RefBytes+keptPlaceBytes), ref)
	return append(record.BigEndian.AppendUint64(value, p.Kept.Seq), p.Kept.Level)
}

// KeptPlaceIn returns the place in the value of a runnable key.
func KeptPlaceIn(value []byte) KeptPlace {
	if len(value) < record.RefBytes+keptPlaceBytes {
		return KeptPlace{}
	}
	return KeptPlace{Seq: record.BigEndian.Uint64(value[record.RefBytes:]), Level: value[record.RefBytes+8]}
}

// keptHead is the first task by place among those of a lane that have kept one.
type keptHead struct {
	part     uint64
	priority uint8
	item     headcache.Item
	lane     *Lane
}

func (x keptHead) less(y keptHead) bool {
	return cmp.Or(cmp.Compare(x.part, y.part), cmp.Compare(x.priority, y.priority), headcache.Compare(x.item, y.item)) < 0
}

func (l *Lane) keptHead(i headcache.Item) keptHead {
	return keptHead{part: l.part.StoredID(), priority: l.priority, item: i, lane: l}
}

// EnqueueKept adds a task whose KeptKey was stored to the index.
func (d *Dispatcher) EnqueueKept(l *Lane, at *LanePosition, ref record.TaskRef) {
	d.pushKept(l, at.keptItem(ref))
}

func (d *Dispatcher) pushKept(l *Lane, i headcache.Item) {
	q := d.names.Queues[l.queue]
	if q.keptHeads == nil {
		q.keptHeads = btree.New(16, keptHead.less)
	}
	if l.kept == nil {
		l.kept = headcache.New(l.window.Max)
	}
	head, hasHead := l.kept.Items.Min()
	l.kept.Push(i)
	if hasHead {
		if headcache.Less(head, i) {
			return
		}
		q.keptHeads.Delete(l.keptHead(head))
	}
	q.keptHeads.ReplaceOrInsert(l.keptHead(i))
}

// removeKept takes a task whose KeptKey was deleted out of the index.
func (d *Dispatcher) removeKept(l *Lane, i headcache.Item) {
	if l.kept == nil { // the index is damaged
		return
	}
	head, _ := l.kept.Items.Min()
	l.kept.Remove(i)
	if head != i {
		return
	}
	heads := d.names.Queues[l.queue].keptHeads
	heads.Delete(l.keptHead(i))
	read := func(after headcache.Item, n int) []headcache.Item { return d.granter.ReadKept(l, after, n) }
	if next, ok := l.kept.First(read); ok {
		heads.ReplaceOrInsert(l.keptHead(next))
	}
}

// loadKept reads the first kept place of each lane.
func (d *Dispatcher) loadKept(from storedState) {
	it := from.Iter([]byte{record.TagKeptPlace}, []byte{record.TagKeptPlace + 1})
	defer func() { record.Must(it.Close()) }()
	for ok := it.First(); ok; {
		p := record.ParseRunnable(it.Key())
		value, err := it.ValueAndErr()
		record.Must(err)
		l := d.ensureClass(d.names.Queues[p.Queue], p.Kind, p.Prio).ensureLane(d.partitions[p.Part])
		head := ParseKeptItem(it.Key(), value)
		d.pushKept(l, head)
		l.kept.Last = head
		l.kept.HasMore = true
		at := l.Place(0)
		ok = it.SeekGE(record.PrefixEnd(at.KeptPrefix()))
	}
	record.Must(it.Error())
}

// preferStarted takes the result of choose, and returns the task to grant, with its lane and its
// slots. That is the chosen task, unless the queue serves started jobs first and one is ahead of
// it.
func (d *Dispatcher) preferStarted(l *Lane, chosen headcache.Item, g *SlotGroup) (*Lane, headcache.Item, *SlotGroup) {
	q := d.names.Queues[l.queue]
	if !q.StartedFirst || q.keptHeads == nil || q.keptHeads.Len() == 0 {
		return l, chosen, g
	}
	var free []*SlotGroup
	if g.Session.Shared > 0 { // it is that session's turn, so no other is considered
		free = []*SlotGroup{g}
	} else {
		free = d.freeSlots(q)
	}
	d.granter.BeginChoice(q)
	p := d.firstKept(q, l, chosen.Minor, free)
	if p.lane != nil {
		p = d.alternateWithUrgent(q, p, free)
	}
	d.granter.EndChoice()
	if p.lane == nil {
		return l, chosen, g
	}
	return p.lane, p.head, p.slots
}

// alternateWithUrgent returns kept, the task that its place has put first. On every other grant, it
// instead returns a more urgent task with a lower rank, if there is one.
//
// Suppose that an old task of low priority has aged enough to be chosen. It is then chosen again
// and again, while the started jobs ahead of it get the grants. If they got all of those grants,
// urgent work would wait for tasks that have not aged. If they got none, a stream of urgent work
// would starve the aged task.
func (d *Dispatcher) alternateWithUrgent(q *Queue, kept pick, free []*SlotGroup) pick {
	if q.yielded {
		q.yielded = false
		d.names.TouchQueue(q)
		return kept
	}
	for { // each round raises the priority
		urgent, ok := d.chooseMoreUrgent(q, kept.lane.priority, free)
		if !ok || !urgent.before(&kept) {
			return kept
		}
		q.yielded = true
		d.names.TouchQueue(q)
		kept = d.firstKept(q, urgent.lane, urgent.head.Minor, free)
		if kept.lane == nil {
			return urgent
		}
	}
}

// chooseMoreUrgent is like choose, but considers only the priorities before the given one.
func (d *Dispatcher) chooseMoreUrgent(q *Queue, priority uint8, free []*SlotGroup) (pick, bool) {
	prefetch := d.mayPrefetch(q)
	var classes []*class
	for _, c := range d.candidates(q, free, prefetch) {
		d.work.Visits++
		if c.priority < priority {
			classes = append(classes, c)
		}
	}
	if p := d.chooseAmong(q, classes, free, prefetch); p != nil {
		return *p, true
	}
	return pick{}, false
}

// firstKept returns the first grantable task that has the fairness key of l, its priority or a more
// urgent one, and a place up to seq. Without the more urgent ones, raising the priority of a later
// step would put it behind an aged backlog.
func (d *Dispatcher) firstKept(q *Queue, l *Lane, seq uint64, free []*SlotGroup) (first pick) {
	prefetch := d.mayPrefetch(q)
	partition := d.partitionName(l.part.StoredID())
	visit := func(h keptHead) bool {
		d.work.Visits++
		k := d.names.kindOfLane(h.lane.kind)
		taker := mostFree(free, h.lane.kind, prefetch)
		if taker == nil || d.overallLimits(q, k).blocked || d.partitionLimits(q, k, partition).blocked {
			return true
		}
		ownSeq := h.item.Major + h.item.Minor&maxDistance
		head := headcache.Item{Major: uint64(h.priority), Minor: ownSeq, Ref: h.item.Ref}
		first = pick{lane: h.lane, head: head, slots: taker, rank: h.lane.rank(head, q.Ageing())}
		return false
	}
	// Most queues use one priority, so searching for each of the others would be wasted on every grant.
	priority := uint8(1)
	if least, ok := q.keptHeads.Min(); ok && least.part == l.part.StoredID() {
		priority = least.priority
	}
	for ; priority <= l.priority && first.lane == nil; priority++ {
		from := keptHead{part: l.part.StoredID(), priority: priority}
		to := from
		to.item.Major = seq + 1
		q.keptHeads.AscendRange(from, to, visit)
	}
	return first
}

// CheckKeptHeads checks that the queues know exactly the first stored kept place of each lane.
func (d *Dispatcher) CheckKeptHeads(from storedState, bad func(string, ...any)) {
	lanes := make(map[LanePosition]bool)
	for key, value := range from.ScanTag(record.TagKeptPlace) {
		p := record.ParseRunnable(key)
		lane := LanePosition{Queue: p.Queue, Kind: p.Kind, Part: p.Part, Priority: p.Prio}
		heads := d.names.Queues[p.Queue].keptHeads
		isHead := heads != nil && heads.Has(keptHead{part: p.Part, priority: p.Prio, item: ParseKeptItem(key, value)})
		if !lanes[lane] && !isHead {
			bad("kept place %x is the first of its lane only in the store", key)
		}
		lanes[lane] = true
	}
	inMemory := 0
	for _, q := range d.names.Queues[1:] {
		if q.keptHeads != nil {
			inMemory += q.keptHeads.Len()
		}
	}
	if inMemory != len(lanes) {
		bad("%d lanes have kept places in the store, and %d in memory", len(lanes), inMemory)
	}
}
