package kernel

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// enqueue makes a task (or a group) runnable at a place of its lane.
func (t *Tx) enqueue(j *Job, ref record.TaskRef, seq uint64, p *partition, sus suspicion) {
	sp := &j.Plan.Steps[ref.Step]
	q, kind, prio := t.M.Names.Queues[sp.Queue], j.laneKind(sp.kindOf(ref))|sus.lane(), j.Priority(sp)
	l := t.M.class(q, kind, prio).lane(p)
	t.M.waits(q, p)
	t.setNew(record.KeyRunnable(sp.Queue, kind, l.partID(), prio, seq, ref.Shard), record.AppendRef(make([]byte, 0, record.RefBytes), ref))
	t.M.push(q, l, item{a: uint64(prio), b: seq, ref: ref})
	t.exactWaits(j, q, sp, kind, 1)
	t.M.Look(q)
}

// dequeue takes it out of its lane.
func (t *Tx) dequeue(j *Job, ref record.TaskRef, seq, part uint64, sus suspicion) {
	sp := &j.Plan.Steps[ref.Step]
	kind, prio, p := j.laneKind(sp.kindOf(ref))|sus.lane(), j.Priority(sp), t.M.parts[part]
	t.Del(record.KeyRunnable(sp.Queue, kind, part, prio, seq, ref.Shard))
	q := t.M.Names.Queues[sp.Queue]
	t.M.remove(t.M.class(q, kind, prio).lane(p), item{a: uint64(prio), b: seq, ref: ref})
	t.exactWaits(j, q, sp, kind, -1)
}

// pending counts the runnable tasks of a queue, except those of paused jobs.
func (t *Tx) pending(j *Job, sp *StepPlan, delta int64) {
	if j.State == record.JobPaused {
		return
	}
	q := t.M.Names.Queues[sp.Queue]
	q.Pending = uint64(int64(q.Pending) + delta)
	if sp.meter != nil {
		sp.meter.waiting += delta
	}
	t.M.Names.TouchQueue(q)
}

// Priority of a job's task: 1 (first) to 10.
func (j *Job) Priority(sp *StepPlan) uint8 {
	if p := j.Opts.Priority; p > 0 {
		return uint8(p)
	}
	return sp.Priority
}

func (t *Tx) readLane(l *lane, after item, n int) (items []item) {
	low := append(record.KeyRunnable(l.queue, l.kind, l.partID(), l.prio, after.b, after.ref.Shard), 0)
	t.ascend(low, record.PrefixEnd(record.KeyLane(l.queue, l.kind, l.partID(), l.prio)), n, func(k, v []byte) {
		ref, _ := record.ParseRef(v)
		items = append(items, item{a: uint64(l.prio), b: record.ParseRunnable(k).Seq, ref: ref})
	})
	t.preload(items)
	return items
}

// preload reads the jobs of a lane's next tasks into the cache with one iterator. Their keys are
// mostly adjacent, so a step costs a fraction of a lookup.
func (t *Tx) preload(items []item) {
	ids := make([]record.JobID, 0, len(items))
	for _, i := range items {
		if _, ok := t.M.Jobs[i.ref.Job]; !ok {
			ids = append(ids, i.ref.Job)
		}
	}
	if len(ids) < 8 {
		return
	}
	slices.SortFunc(ids, func(a, b record.JobID) int { return bytes.Compare(a[:], b[:]) })
	it := t.M.Disk.Iter(record.KeyJob(ids[0]), []byte{record.TagJob + 1})
	for _, id := range slices.Compact(ids) {
		key := record.KeyJob(id)
		if !it.SeekGE(key) || !bytes.Equal(it.Key(), key) {
			continue // not committed yet, and so in the cache when it is needed
		}
		v, err := it.ValueAndErr()
		record.Must(err)
		t.M.Did.KeysRead++
		t.M.Did.BytesRead += len(v)
		if j := DecodeJob(id, bytes.Clone(v)); j.blocks() <= 1 {
			t.M.Jobs[id] = j
			t.loaded = append(t.loaded, j)
		}
	}
	record.Must(it.Error())
	record.Must(it.Close())
}

const seqBits = 12

// NextSeq returns a new place at the end of every lane. The upper bits are the time in milliseconds
// (SinceMS), so that a task's age needs no field.
func (t *Tx) NextSeq() uint64 { return t.M.State.nextSeq() }

func (s *State) nextSeq() uint64 {
	now := uint64(min(max(s.NowMS, 0), 1<<50))
	s.NextSeq = max(s.NextSeq+1, now<<seqBits)
	return s.NextSeq
}

// SinceMS returns when a place was assigned. Beyond 4,096 in a millisecond it is slightly late.
func SinceMS(seq uint64) int64 { return int64(seq >> seqBits) }
