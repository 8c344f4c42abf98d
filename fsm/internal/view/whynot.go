package view

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// WhyNot lists what keeps a task from being dispatched. If the task is not PENDING, only State, the
// names and Priority are set.
type WhyNot struct {
	State       record.TaskState
	Queue, Kind string
	Partition   string
	Priority    uint8       // 0-9; 0 runs first
	SinceMS     int64       // when it was enqueued, in Unix ms; for an item, when its step started
	QueuePaused bool        // the queue dispatches no tasks
	Workers     int         // live sessions that serve the queue and the task kind
	Slots, Free uint64      // their slots for this queue; a draining session has no free ones
	PausedUntil int64       // until when a handler's RateLimited pauses the kind in this partition; or 0
	Limits      []LimitFull // the limits that hold it back
	Ahead       uint64      // tasks ahead of it with the same queue, kind, partition and priority
	AheadMore   bool        // counting stopped at a limit, so Ahead is a lower bound

}

// LimitFull is a limit that holds back a task.
type LimitFull struct {
	Limit   *fsmpb.Limit
	UntilMS int64 // when it admits the next task, in Unix ms; 0 = when a lease ends

	holders string // describes the leases that fill a concurrency limit
}

// aheadMax limits how many tasks WhyNot counts ahead of a task.
const aheadMax = 10_000

// WhyNot returns why a task is not running, or ErrNotFound if the task has no record. To ask about
// the next item of a map, which has no record yet, pass the shard meta.GroupShard. Shard 0 means
// the same while item 0 has no record.
func (v View) WhyNot(ref record.TaskRef) (w WhyNot, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, ref.Job)
	if j == nil || int(ref.Step) >= len(j.Steps) {
		return w, job.ErrNotFound
	}
	sp := &v.plan(j).Steps[ref.Step]
	w = WhyNot{Queue: sp.Opts.Queue, Kind: sp.Step.Task, Partition: j.Opts.Partition, Priority: j.Priority(sp) - 1}
	at := v.positionOf(j, sp, ref)
	if at == nil {
		return w, job.ErrNotFound
	}
	w.State = at.state
	if w.State != record.TaskPending {
		return w, nil
	}
	if sp.Step.Merge != "" && at.ref.Shard != meta.GroupShard && dag.NodeOf(at.ref.Shard).Level > 1 {
		w.Kind = sp.Step.Merge
	}
	if sp.Plain() || at.part != 0 {
		w.Partition = v.partName(at.part)
	}
	n := v.limitInputs()
	q, k := n.find(j.Namespace, w.Queue, w.Kind)
	w.SinceMS, w.QueuePaused = v.State.Shown(meta.SeqTimeMS(at.seq)), q != nil && q.Paused
	if q == nil || k == nil {
		return w, nil
	}
	v.workersFor(&w, q, k, j.Opts.GetVersion())
	kind := v.LaneKind(j, k.ID)
	v.limitsFor(&w, q, k, n)
	lane := dispatch.LanePosition{Queue: q.ID, Kind: kind, Part: at.part, Priority: j.Priority(sp), Seq: at.seq}
	v.countAhead(&w, q, lane, at.ref)
	return w, nil
}

// queuePosition is the state and the position in its lane of a task, or of the next item of a map
// or fold.
type queuePosition struct {
	ref   record.TaskRef
	state record.TaskState
	seq   uint64
	part  uint64
}

func (v View) positionOf(j *job.Job, sp *job.StepPlan, ref record.TaskRef) *queuePosition {
	st := &j.Steps[ref.Step].Task
	if sp.Plain() {
		return &queuePosition{ref, st.State, st.Seq, st.Part}
	}
	var seq, part uint64
	if b := v.Disk.Get(record.KeyGroup(j.ID, ref.Step)); b != nil {
		gr := job.DecodeGroup(bytes.Clone(b))
		seq, part = gr.Seq, gr.Part
	}
	if b := v.Disk.Get(record.KeyTask(ref)); b != nil {
		tk := job.DecodeTask(bytes.Clone(b))
		return &queuePosition{ref, tk.State, tk.ItemSeq(seq), tk.Part}
	}
	if ref.Shard != 0 && ref.Shard != meta.GroupShard {
		return nil
	}
	ref.Shard = meta.GroupShard
	return &queuePosition{ref, st.State, seq, part}
}

func (n limitInputs) find(namespace, queueName, kindName string) (q *dispatch.Queue, k *dispatch.Kind) {
	for _, x := range n.queues { // Order-independent: at most one matches.
		if x.Namespace == namespace && x.Name == queueName {
			q = x
		}
	}
	for _, x := range n.kinds { // Order-independent: at most one matches.
		if x.Namespace == namespace && x.Name == kindName {
			k = x
		}
	}
	return q, k
}

// workersFor counts the sessions that could run a task, and their slots.
func (v View) workersFor(w *WhyNot, q *dispatch.Queue, k *dispatch.Kind, version string) {
	v.Disk.Scan([]byte{record.TagSession}, []byte{record.TagSession + 1}, func(key, b []byte) bool {
		s := dispatch.DecodeSession(record.BigEndian.Uint64(key[1:]), bytes.Clone(b))
		g := s.Group(q.ID)
		if g == nil || s.Namespace != q.Namespace || (version != "" && s.Version != version) || !offers(s, k.Name) {
			return true
		}
		w.Workers++
		slots, used := uint64(g.Slots), uint64(0)
		v.EachLease(s.ID, func(_ record.Fence, l *dispatch.Lease) {
			if l.Queue == q.ID || s.Shared > 0 {
				used++
			}
		})
		if s.Shared > 0 {
			slots = uint64(s.Shared)
		}
		w.Slots += slots
		if !s.Resting() {
			w.Free += slots - min(slots, used)
		}
		return true
	})
}

// pausedUntil returns the wall time at which a pause ends, or 0 if there is none.
func (v View) pausedUntil(k *dispatch.Kind, partition string) int64 {
	if b := v.Disk.Get(record.KeyPause(k.ID, partition)); b != nil {
		if until := dispatch.DecodePause(b); until > v.State.NowMS {
			return v.State.Shown(until)
		}
	}
	return 0
}

// limitsFor finds the limits and the pauses that hold back a task.
func (v View) limitsFor(w *WhyNot, q *dispatch.Queue, k *dispatch.Kind, n limitInputs) {
	w.PausedUntil = v.pausedUntil(k, w.Partition)
	for _, paused := range slices.Compact([]string{"", w.Partition}) {
		if until := v.pausedUntil(k, dispatch.AllPartitions+paused); until > 0 {
			w.Limits = append(w.Limits, LimitFull{Limit: k.PauseLimit(paused), UntilMS: until})
		}
	}
	v.Disk.Scan([]byte{record.TagLimit}, []byte{record.TagLimit + 1}, func(key, b []byte) bool {
		l := dispatch.DecodeLimit(record.BigEndian.Uint32(key[1:]), bytes.Clone(b))
		if !l.Bounds(q, k) {
			return true
		}
		v.loadUsage(l, n)
		partition := ""
		if l.Per {
			partition = w.Partition
		}
		if s := l.States[partition]; s != nil {
			if ok, until := s.Room(v.State.NowMS); !ok {
				w.Limits = append(w.Limits, LimitFull{
					Limit: l.Proto(), UntilMS: v.State.Shown(until), holders: v.holders(l, partition, n),
				})
			}
		}
		return true
	})
	slices.SortStableFunc(w.Limits, func(x, y LimitFull) int { return cmp.Compare(y.UntilMS, x.UntilMS) })
}
