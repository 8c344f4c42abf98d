package lease

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// MakePending moves a task to PENDING and enqueues it.
func MakePending(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	tk.SetState(ref, record.TaskPending)
	tk.Session, tk.Due = 0, 0
	t.MarkTask(j, ref, tk)
	EnqueueTask(t, j, ref, tk)
}

// EnqueueTask puts a PENDING task into its lane, unless its job is paused.
func EnqueueTask(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	if j.State == record.JobPaused {
		return
	}
	sp := &j.Plan.Steps[ref.Step]
	seq := tk.Seq
	if !sp.Plain() {
		seq = tk.ItemSeq(t.Group(j, ref.Step).Seq)
	} else if seq == 0 {
		seq = TakePlace(t, j, ref.Step)
		tk.Seq = seq
	}
	p := t.Env.PartitionByID(tk.Part) // a requeued task keeps its partition
	if p == nil {
		p = partitionOf(t, j, ref)
	}
	tk.Part = p.StoredID()
	enqueue(t, j, ref, seq, p, tk.Suspicion)
	AddPending(t, j, sp, +1)
	startQueueTimeout(t, sp, ref, tk)
}

// DequeueTask takes a PENDING task out of its lane.
func DequeueTask(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	// The tasks of a paused job are in no lane.
	if j.State == record.JobPaused {
		return
	}
	sp := &j.Plan.Steps[ref.Step]
	seq := tk.Seq
	if !sp.Plain() {
		seq = tk.ItemSeq(t.Group(j, ref.Step).Seq)
	}
	dequeue(t, j, ref, seq, tk.Part, tk.Suspicion)
	AddPending(t, j, sp, -1)
	clearQueueTimeout(t, ref, tk)
}

// SkipTrial lets a suspect in RETRY or PENDING run among other tasks.
func SkipTrial(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	queued := tk.State == record.TaskPending
	if queued {
		DequeueTask(t, j, ref, tk)
	}
	tk.Suspicion, tk.Trial = job.Suspected, 0
	t.MarkTask(j, ref, tk)
	if queued {
		EnqueueTask(t, j, ref, tk)
	}
}

// EnqueueGroup puts a map or fold into its lane, where one entry stands for all of its waiting
// items. It does nothing if the group is already there, the job is paused, no item waits, or the
// group is at its parallelism limit.
func EnqueueGroup(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	sp := &j.Plan.Steps[step]
	if g.Queued || j.State == record.JobPaused || g.Waiting() == 0 || g.Live >= g.MaxParallel(sp) {
		return
	}
	g.Queued, g.Dirty = true, true
	ref := record.TaskRef{Job: j.ID, Step: step, Shard: meta.GroupShard}
	p := partitionOf(t, j, ref)
	g.Part = p.StoredID()
	enqueue(t, j, ref, g.Seq, p, 0)
}

// DequeueGroup takes a map or fold out of its lane, if it is there.
func DequeueGroup(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	if g.Queued {
		g.Queued, g.Dirty = false, true
		dequeue(t, j, record.TaskRef{Job: j.ID, Step: step, Shard: meta.GroupShard}, g.Seq, g.Part, 0)
	}
}

// partitionOf returns the partition (fairness key) of a task that becomes runnable: the one that a
// plain step reads from its input, or else the job's.
func partitionOf(t *txn.Tx, j *job.Job, ref record.TaskRef) *dispatch.Partition {
	sp := &j.Plan.Steps[ref.Step]
	name := j.Opts.Partition
	if sp.Plain() && sp.Opts.PartitionBy != "" {
		// No key can be read from an encrypted input, so its submitter sets the job's partition
		// instead.
		if read := payload.PartitionBy(t, j, ref, sp); read != "" || !t.Since(meta.VersionQueueRules) {
			name = read
		}
	}
	return t.Env.EnsurePartition(t.Env.Names.Queues[sp.Queue], name)
}

// DequeueJob takes all of a job's PENDING tasks and groups out of their lanes.
func DequeueJob(t *txn.Tx, j *job.Job) {
	t.SpendSteps(j)
	eachQueued(t, j, func(i uint32, g *job.Group) {
		DequeueGroup(t, j, i, g)
		AddPending(t, j, &j.Plan.Steps[i], -int64(g.Waiting()))
	}, func(j *job.Job, ref record.TaskRef, tk *job.Task) { DequeueTask(t, j, ref, tk) })
}

// EnqueueJob undoes DequeueJob. Tasks keep their sequence numbers, and so their positions.
func EnqueueJob(t *txn.Tx, j *job.Job) {
	t.SpendSteps(j)
	eachQueued(t, j, func(i uint32, g *job.Group) {
		AddPending(t, j, &j.Plan.Steps[i], int64(g.Waiting()))
		EnqueueGroup(t, j, i, g)
	}, func(j *job.Job, ref record.TaskRef, tk *job.Task) {
		t.MarkTask(j, ref, tk)
		EnqueueTask(t, j, ref, tk)
	})
}

// eachQueued calls group for each active map and fold of a job, and task for each PENDING task.
func eachQueued(t *txn.Tx, j *job.Job, group func(i uint32, g *job.Group), task func(j *job.Job, ref record.TaskRef, tk *job.Task)) {
	for i := range j.Steps {
		i := uint32(i)
		s := &j.Steps[i]
		switch {
		case j.Plan.Steps[i].Plain():
			if s.State == record.TaskPending {
				task(j, j.Ref(i), &s.Task)
				j.Touch(i)
			}
		case s.State == record.TaskPending || s.State == record.TaskStarted:
			g := t.Group(j, i)
			group(i, g)
			t.Spend(int(g.Dead+g.Left) / DeadTasksPerCost)
			t.EachLive(j.ID, i, func(ref record.TaskRef, tk *job.Task) {
				t.Spend(txn.StepCost)
				if tk.State == record.TaskPending {
					task(j, ref, tk)
				}
			})
		}
	}
}

// enqueue stores the lane entry of a task or group with sequence number seq, and adds it to the
// dispatcher.
func enqueue(t *txn.Tx, j *job.Job, ref record.TaskRef, seq uint64, p *dispatch.Partition, sus job.Suspicion) {
	sp := &j.Plan.Steps[ref.Step]
	q := t.Env.Names.Queues[sp.Queue]
	at := txn.PositionOf(j, ref, seq, p.StoredID(), sus)
	l := t.Env.PrepareEnqueue(q, at.Kind, at.Priority, p)
	value := at.Value(ref)
	t.SetNew(at.Key(ref.Shard), value)
	t.Env.Enqueue(l, seq, ref)
	if at.IsKept() {
		t.SetNew(at.KeptKey(ref), value[:record.RefBytes])
		t.Env.EnqueueKept(l, &at, ref)
		if t.Since(meta.VersionDefaultOrder) { // txn.StepCost covers one key
			t.Spend(txn.KeyCost)
		}
	}
	t.Env.CountForPrefetch(q, at.Kind, j.MustStartAtGrant(sp), 1)
	t.Env.Look(q)
}

// dequeue undoes enqueue.
func dequeue(t *txn.Tx, j *job.Job, ref record.TaskRef, seq, part uint64, sus job.Suspicion) {
	sp := &j.Plan.Steps[ref.Step]
	at := txn.PositionOf(j, ref, seq, part, sus)
	t.Del(at.Key(ref.Shard))
	if at.IsKept() {
		t.Del(at.KeptKey(ref))
	}
	t.Env.Dequeue(at, ref)
	t.Env.CountForPrefetch(t.Env.Names.Queues[sp.Queue], at.Kind, j.MustStartAtGrant(sp), -1)
}

// AddPending adds delta to the number of runnable tasks in a step's queue. Tasks of paused jobs are
// not counted.
func AddPending(t *txn.Tx, j *job.Job, sp *job.StepPlan, delta int64) {
	if j.State == record.JobPaused {
		return
	}
	q := t.Env.Names.Queues[sp.Queue]
	t.Env.Names.UseQueue(q)
	q.Pending = uint64(int64(q.Pending) + delta)
	if sp.Meter != nil {
		sp.Meter.Waiting += delta
	}
	t.Env.Names.TouchQueue(q)
}

// Preload reads the jobs of upcoming tasks or timers into the cache with one iterator. Their keys are
// mostly adjacent, so advancing the iterator is much cheaper than a lookup for each.
func Preload(t *txn.Tx, items []headcache.Item) {
	ids := make([]record.JobID, 0, len(items))
	for _, i := range items {
		if _, ok := t.Env.Jobs[i.Ref.Job]; !ok {
			ids = append(ids, i.Ref.Job)
		}
	}
	if len(ids) < 8 {
		return
	}
	slices.SortFunc(ids, func(a, b record.JobID) int { return bytes.Compare(a[:], b[:]) })
	it := t.Env.Disk.Iter(record.KeyJob(ids[0]), record.PrefixEnd(record.KeyJob(ids[len(ids)-1])))
	for _, id := range slices.Compact(ids) {
		key := record.KeyJob(id)
		if !it.SeekGE(key) || !bytes.Equal(it.Key(), key) {
			continue // a job that is not committed yet is already in the cache
		}
		v, err := it.ValueAndErr()
		record.Must(err)
		t.Env.EntryWork.KeysRead++
		t.Env.EntryWork.BytesRead += len(v)
		if j := job.DecodeJob(id, bytes.Clone(v)); j.Blocks() <= 1 {
			t.Env.Jobs[id] = j
			t.Loaded = append(t.Loaded, j)
		}
	}
	record.Must(it.Error())
	record.Must(it.Close())
}
