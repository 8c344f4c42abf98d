package kernel

import (
	"crypto/sha256"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// PartitionsMax bounds the named partitions that have a task waiting or leased in some queue, together
// with what limits count of partitions: all of them are in memory. At the bound submissions that would
// need one are refused; what jobs that are there already need is still made.
var PartitionsMax = 1_000_000 // a variable for tests

// partition is a named partition of a queue while it has tasks there, waiting or leased. Its number is a
// place (NextSeq), so no number comes twice. When nothing of it waits or is leased at the end of an
// entry, it is forgotten.
//
// Fairness is start-time fair queueing. A partition that begins to wait has at least the queue's virtual
// time as its tag; each grant moves the virtual time to the tag of the one that was served, and its tag
// on by an amount that is the smaller the greater its weight. The lowest tag is served next.
type partition struct {
	id      uint64
	queue   uint32
	Name    string
	waiting uint64 // runnable keys
	leased  uint64
	tag     uint64
	dirty   bool

	lanes []*lane // those that have tasks; derived
}

// share is how far a grant moves the tag of a partition of weight 1.
const share = 1 << 20

func (p *partition) encode() []byte {
	e := record.NewEncoder(40 + len(p.Name))
	e.Uint(uint64(p.queue))
	e.Str(p.Name)
	e.Uint(p.waiting)
	e.Uint(p.leased)
	e.Uint(p.tag)
	return e
}

func DecodePartition(id uint64, b []byte) *partition {
	d := record.NewDecoder("partition", b)
	p := &partition{id: id, queue: d.U32(), Name: d.Str(), waiting: d.Uint(), leased: d.Uint(), tag: d.Uint()}
	d.End()
	return p
}

func (m *Machine) loadPartitions() {
	m.Disk.Scan([]byte{record.TagPartition}, []byte{record.TagPartition + 1}, func(k, v []byte) bool {
		m.addPartition(DecodePartition(record.BigEndian.Uint64(k[1:]), v))
		return true
	})
}

func (m *Machine) addPartition(p *partition) {
	q := m.Names.Queues[p.queue]
	if q.parts == nil {
		q.parts = make(map[string]*partition)
	}
	q.parts[p.Name] = p
	m.parts[p.id] = p
}

// partition finds or makes a named partition of a queue; nil is "".
func (t *Tx) partition(q *Queue, name string) *partition {
	if name == "" {
		return nil
	}
	if p := q.parts[name]; p != nil {
		return p
	}
	p := &partition{id: t.NextSeq(), queue: q.ID, Name: name}
	t.M.addPartition(p)
	t.touchPartition(p)
	return p
}

// number is what records say of it.
func (p *partition) number() uint64 {
	if p == nil {
		return 0
	}
	return p.id
}

// touchPartition marks a partition for the end of the entry: it is written then, or forgotten.
func (t *Tx) touchPartition(p *partition) {
	if !p.dirty {
		p.dirty = true
		t.parts = append(t.parts, p)
	}
}

// partitionInputMax limits the input that is read for a signal's subject, and before
// VersionQueueRules for a task's partition. A larger input yields "".
const partitionInputMax = 1 << 20

// partitionOf is the partition of a task that becomes runnable: its job's, or, for a plain step that
// says so, what its input holds there.
func (t *Tx) partitionOf(j *Job, ref record.TaskRef) *partition {
	sp := &j.Plan.Steps[ref.Step]
	name := j.Opts.Partition
	if sp.Plain() && sp.Opts.PartitionBy != "" {
		// An encrypted input yields nothing, so its submitter sets the job's partition.
		if read := t.partitionBy(j, ref, sp); read != "" || !t.Since(VersionQueueRules) {
			name = read
		}
	}
	return t.partition(t.M.Names.Queues[sp.Queue], name)
}

// partitionKey is a place in a value that steps have as their input.
type partitionKey struct {
	op      dag.Op
	step    dag.StepID
	pointer string
}

// partitionBy reads the partition of a plain task from its input. The steps of a job often have the same.
func (t *Tx) partitionBy(j *Job, ref record.TaskRef, sp *StepPlan) (name string) {
	e := &sp.Step.Input
	whole := len(j.Steps) > 1 && (e.Op == dag.OpInput || e.Op == dag.OpStep)
	most := partitionInputMax
	if t.Since(VersionQueueRules) {
		most, whole = BlobMax, whole && !j.alters // a step may have an input of its own
	}
	key := partitionKey{e.Op, e.StepID(), sp.Opts.PartitionBy}
	if whole {
		if name, ok := t.known(j).partitions[key]; ok {
			return name
		}
	}
	name, read := scalarOf(j.source(t.M, t), ref, sp.Opts.PartitionBy, most)
	t.M.Did.scanned(read)
	t.Spend(KeyCost + read/pickPerCost)
	if whole {
		t.known(j).partitions[key] = name
	}
	return name
}

// ScalarOfInput reads a scalar from the input of a step, as partitionBy does: "" where none is.
func (t *Tx) ScalarOfInput(j *Job, i uint32, pointer string) string {
	t.flushGroups(j)
	text, read := scalarOf(j.source(t.M, t), j.Ref(i), pointer, partitionInputMax)
	t.Spend(KeyCost + read/pickPerCost)
	return text
}

func scalarOf(s source, ref record.TaskRef, pointer string, most int) (text string, read int) {
	w := &limited{max: most}
	if s.writeTaskInput(w, ref, nil) == nil {
		text = dag.PartitionOf(w.buf, pointer)
	}
	return text, len(w.buf)
}

// ScalarOfInput is what the transaction of the same name has read.
func (c *Checker) ScalarOfInput(j *Job, i uint32, pointer string) string {
	text, _ := scalarOf(source{carried: j.carried, r: c.M.Disk, id: j.ID, graph: j.Plan.Graph}, j.Ref(i), pointer, partitionInputMax)
	return text
}

// waits counts one more waiting task of a partition. One that begins to wait is not served for the time
// in which it did not.
func (t *Tx) waits(q *Queue, p *partition) {
	if p == nil {
		if len(q.parts) > 0 && q.tag < q.vtime && !t.plainWaits(q) {
			q.tag = q.vtime
			t.M.Names.TouchQueue(q)
		}
		return
	}
	if p.waiting == 0 {
		p.tag = max(p.tag, q.vtime)
	}
	p.waiting++
	t.touchPartition(p)
}

func (t *Tx) waitsNoMore(p *partition) {
	p.waiting--
	t.touchPartition(p)
}

// plainWaits reports whether a task of the partition "" waits in a queue.
func (t *Tx) plainWaits(q *Queue) bool {
	if x := t.indexOf(q); x != nil {
		return x.plain > 0
	}
	for _, c := range q.classes {
		if _, ok := c.plain.first(t); ok {
			return true
		}
	}
	return false
}

// served moves the tags after a grant. While "" is the only partition of a queue there is nothing to be
// fair about, and no tag moves.
func (t *Tx) served(q *Queue, p *partition) {
	switch {
	case p != nil:
		q.vtime = max(q.vtime, p.tag)
		p.tag += share / q.weight(p.Name)
		t.touchPartition(p)
		for _, l := range p.lanes {
			if l.ready {
				l.out()
				l.in(l.head)
			}
		}
	case len(q.parts) > 0:
		q.vtime = max(q.vtime, q.tag)
		q.tag += share / q.weight("")
	}
}

func (q *Queue) weight(partition string) uint64 {
	if w := q.Weights[partition]; w > 0 {
		return uint64(w)
	}
	return 1
}

// forget ends an entry: partitions that have nothing to do are no more, and a queue that has none but
// "" begins again at zero.
func (t *Tx) forget() {
	for _, p := range t.parts {
		p.dirty = false
		if p.waiting+p.leased > 0 {
			t.Set(record.KeyPartition(p.id), p.encode())
			continue
		}
		t.Del(record.KeyPartition(p.id))
		q := t.M.Names.Queues[p.queue]
		delete(q.parts, p.Name)
		delete(t.M.parts, p.id)
		if len(q.parts) == 0 && q.vtime+q.tag > 0 {
			q.vtime, q.tag = 0, 0
			t.M.Names.TouchQueue(q)
		}
	}
	t.parts = t.parts[:0]
}

// AdmitPartition refuses a submission whose tasks could not be told apart.
func (t *Tx) AdmitPartition(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *Refusal {
	known := len(t.M.parts) + t.M.Expiries.Len()
	switch {
	case !ValidPartition(o.Partition):
		return Refuse(CodeInvalid, "a partition is at most 255 bytes without control characters")
	case o.Priority > dag.MaxPriority:
		return Refuse(CodeInvalid, "a priority in a job's options is from 1 (first) to %d (last)", dag.MaxPriority)
	case known >= PartitionsMax && (o.Partition != "" || t.partitions(c)):
		return Refuse(CodeOverloaded, t.StoredText(
			"%d partitions have waiting or running tasks or are counted by limits, and the limit is %d: try again later, or use a coarser key",
			"%d partitions have tasks that wait or run, or are counted by limits, and at most %d can: try again later, or partition by something coarser"), known, PartitionsMax)
	}
	return nil
}

// partitions reports whether tasks of a submission name their partitions themselves.
func (t *Tx) partitions(c *fsmpb.SubmitJob) bool {
	sum := sha256.Sum256(c.Graph)
	g, err := t.Graph(record.GraphHash(sum[:16]), c.Graph)
	return err == nil && slices.ContainsFunc(g.Steps, func(s dag.Step) bool { return s.Options.PartitionBy != "" })
}
