package view

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Subject is a task, with the top-level job that it is part of.
type Subject struct {
	Job            record.JobID // zero: there is no such task
	Workflow, Step string       // "" if the job has been purged
	Shard          *uint64      // of a map or fold
	Item           string       // names Shard, as in "item 3"
	Top            record.JobID // Job itself, unless that is a child job or a compensation job
	TopWorkflow    string
}

func (v View) subject(ref record.TaskRef) Subject {
	s := Subject{Job: ref.Job, Top: ref.Job}
	for id, depth := ref.Job, 0; depth < MaxChain; depth++ {
		b := v.Disk.Get(record.KeyJob(id))
		if b == nil {
			break
		}
		j := job.DecodeJob(id, b)
		g := v.StoredGraph(j.Graph)
		s.Top, s.TopWorkflow = id, g.Name
		if depth == 0 && int(ref.Step) < g.Len() {
			step := g.Step(dag.StepID(ref.Step))
			s.Workflow, s.Step = g.Name, step.Name
			if !step.Single() && ref.Shard != meta.GroupShard {
				s.Shard, s.Item = &ref.Shard, itemName(step, ref.Shard)
			}
		}
		var derived bool
		if id, derived = record.JobIDOf(j.Opts.UndoOf); !derived {
			if id, derived = record.JobIDOf(j.Opts.Parent); !derived {
				break
			}
		}
	}
	return s
}

// WaitingRoute describes the waiting tasks of one name in a queue that are pinned to the same
// version, and that all wait for isolation or all do not.
type WaitingRoute struct {
	Queue, Task, Version string
	Isolated             bool // they may have crashed workers
	QueueWorkers         int  // workers that take tasks from the queue
	Workers              int  // those of them that can run these tasks
	// Tasks counts them if Workers is 0. With More, counting stopped at a limit.
	Tasks uint64
	More  bool
	// Free is the oldest task that no limit holds back, and Throttled the oldest of the others.
	Free, Throttled WaitingTask
	MoreLanes       bool // not all fairness keys were read, so there may be older tasks
	// Behind is set if Free has siblings: the first task in its lane of another top-level job.
	Behind WaitingTask

	throttled []TaskLane
}

// WaitingTask is the first task of a lane.
type WaitingTask struct {
	Subject
	SinceMS   int64 // 0: there is none
	Partition string
	Limit     string // of a throttled task: what holds it back
	Throttle  dispatch.Throttle
	Holder    SlotHolder
	// Siblings is set for an item of a map or fold, and for a task of an item's child job. It has
	// the tasks of that workflow.
	Siblings    []string
	SiblingRuns bool // one of them occupies a slot that this task could use
	Lane        TaskLane

	ref  record.TaskRef
	lane []byte // the prefix of its lane's entries
}

// Limits on what WaitingRoutes reads.
const (
	maxLanesOfRoute = 32
	maxLanesOfQueue = 4096
	maxCounted      = 1000
	maxSiblingsRead = 256
	// awayMS is how long a worker may be disconnected and still count. Every worker is after a
	// failover.
	awayMS = 5000
)

// WaitingRoutes describes the waiting tasks of a namespace. It reads only the first tasks of each
// lane, and of a route with many fairness keys only the first lanes, so its cost does not grow with
// the backlog.
func (v View) WaitingRoutes(namespace string) (all []WaitingRoute, err error) {
	defer record.Catch(&err)
	var sessions []*dispatch.Session
	holders := &slotHolders{v: v, leases: map[uint64][]heldLease{}}
	for k, b := range v.Disk.ScanTag(record.TagSession) {
		s := dispatch.DecodeSession(record.BigEndian.Uint64(k[1:]), bytes.Clone(b))
		if s.Namespace != namespace {
			continue
		}
		holders.sessions = append(holders.sessions, s)
		if !s.Draining && s.SilenceMS(v.NowMS()) < awayMS {
			sessions = append(sessions, s)
		}
	}
	for k, b := range v.Disk.ScanTag(record.TagQueue) {
		if q := dispatch.DecodeQueue(record.BigEndian.Uint32(k[1:]), bytes.Clone(b)); q.Namespace == namespace && q.Pending > 0 {
			serving := slices.DeleteFunc(slices.Clone(sessions), func(s *dispatch.Session) bool { return s.Group(q.ID) == nil })
			all = append(all, v.waitingIn(q, serving, holders)...)
		}
	}
	return all, nil
}

func (v View) waitingIn(q *dispatch.Queue, sessions []*dispatch.Session, holders *slotHolders) (all []WaitingRoute) {
	v.eachRoute(q, sessions, func(r WaitingRoute, workers []*dispatch.Session, prefix []byte) {
		for _, t := range []*WaitingTask{&r.Free, &r.Throttled} {
			if t.SinceMS != 0 {
				t.Subject = v.subject(t.ref)
				t.SinceMS = v.waitingSince(t)
				t.Siblings = v.siblingTasks(t)
			}
		}
		if r.Free.SinceMS != 0 {
			r.Free.Holder = holders.ofSlots(workers, q.ID)
		}
		if len(r.Free.Siblings) > 0 {
			r.Behind = v.behindFamily(r.Free)
			r.Free.SiblingRuns = holders.runSibling(workers, q.ID, &r.Free)
		}
		r.Throttled.Holder = holders.ofLimit(r.Throttled.Throttle.Limit, q.ID, r.Throttled.Partition)
		if r.Workers == 0 {
			r.Tasks, r.More = v.countWaiting(prefix)
		}
		all = append(all, r)
	})
	return all
}

// eachRoute calls f for each route of a queue that has waiting tasks, with the sessions that can
// run them and the prefix of their entries. It reads no job.
func (v View) eachRoute(
	q *dispatch.Queue, sessions []*dispatch.Session, f func(WaitingRoute, []*dispatch.Session, []byte),
) {
	low := record.BigEndian.AppendUint32(record.NewKey(record.TagRunnable), q.ID)
	it := v.Disk.Iter(low, record.PrefixEnd(low))
	defer func() { record.Must(it.Close()) }()
	for ok, read := it.First(), 0; ok && read < maxLanesOfQueue; {
		kind := record.ParseRunnable(it.Key()).Kind
		prefix := record.BigEndian.AppendUint32(slices.Clip(low), kind)
		r, workers := v.waitingRoute(q, kind, sessions)
		for lanes := 0; ok && bytes.HasPrefix(it.Key(), prefix); lanes, read = lanes+1, read+1 {
			if lanes == maxLanesOfRoute {
				r.MoreLanes = true
				ok = it.SeekGE(record.PrefixEnd(prefix))
				break
			}
			at := record.ParseRunnable(it.Key())
			ref, _ := record.ParseRef(it.Value())
			lane := record.KeyLane(q.ID, kind, at.Part, at.Prio)
			v.addLane(&r, q, WaitingTask{
				SinceMS: v.State.Shown(meta.SeqTimeMS(at.Seq)), Partition: v.partName(at.Part), ref: ref, lane: lane,
			})
			ok = it.SeekGE(record.PrefixEnd(lane))
		}
		f(r, workers, prefix)
	}
}

// behindFamily returns the first task in the lane of first that is part of another top-level job.
func (v View) behindFamily(first WaitingTask) (t WaitingTask) {
	read := 0
	v.Disk.Scan(first.lane, record.PrefixEnd(first.lane), func(k, b []byte) bool {
		ref, _ := record.ParseRef(b)
		if s := v.subject(ref); s.Top != first.Top {
			t = WaitingTask{Subject: s, SinceMS: v.State.Shown(meta.SeqTimeMS(record.ParseRunnable(k).Seq)), ref: ref}
			t.SinceMS = v.waitingSince(&t)
			t.Lane = first.Lane
			return false
		}
		read++
		return read < maxSiblingsRead
	})
	return t
}

// waitingSince corrects the time of a task's position, if the task has run since then.
func (v View) waitingSince(t *WaitingTask) int64 {
	j := job.ReadJob(v.Disk, t.ref.Job)
	if j == nil {
		return t.SinceMS
	}
	tk := v.storedTask(j, &v.StoredGraph(j.Graph).Steps[t.ref.Step], t.ref)
	if tk == nil {
		return t.SinceMS
	}
	return v.State.Shown(job.WaitingSince(v.Disk, t.ref, tk.Tries, v.State.Elapsed(t.SinceMS)))
}

func (v View) siblingTasks(t *WaitingTask) (tasks []string) {
	j := job.ReadJob(v.Disk, t.ref.Job)
	if j == nil {
		return nil
	}
	shape := v.Summarizer().shape(j)
	if shape.graph.Steps[t.ref.Step].Single() && !v.isItem(j) {
		return nil
	}
	for _, r := range shape.routes {
		tasks = append(tasks, r.Task)
	}
	return tasks
}

// isItem reports whether a job is the child for one item of a list.
func (v View) isItem(j *job.Job) bool {
	at, isChild := j.PlaceInParent()
	if !isChild {
		return false
	}
	p := workflow.VerifyParent(v.Ancestry().Job(at.Job), j)
	return p != nil && p.Plan.Steps[at.Step].Step.Kind == dag.StepJobs
}

// waitingRoute returns a route without its tasks, and those of the sessions that can run them.
func (v View) waitingRoute(
	q *dispatch.Queue, laneKind uint32, sessions []*dispatch.Session,
) (r WaitingRoute, workers []*dispatch.Session) {
	kind, version, isolated := dispatch.SplitLaneKind(v.Disk, laneKind)
	r = WaitingRoute{
		Queue: q.Name, Task: dispatch.DecodeKind(kind, v.Disk.MustGet(record.KeyKind(kind))).Name, Version: version,
		Isolated: isolated, QueueWorkers: len(sessions),
	}
	for _, s := range sessions {
		if offers(s, r.Task) && (version == "" || s.Version == version) {
			workers = append(workers, s)
		}
	}
	r.Workers = len(workers)
	return r, workers
}

// addLane keeps the first task of a lane if it is the route's oldest of its sort.
func (v View) addLane(r *WaitingRoute, q *dispatch.Queue, t WaitingTask) {
	oldest := &r.Free
	t.Lane = TaskLane{Namespace: q.Namespace, Queue: q.Name, Task: r.Task, Partition: t.Partition}
	if held := v.Machine.ThrottleOf(t.Lane.Route, t.Partition); held.Held {
		r.throttled = append(r.throttled, t.Lane.under(held))
		oldest, t.Limit = &r.Throttled, throttleText(held, r.Task, t.Partition)
		t.Throttle = held
	}
	if oldest.SinceMS == 0 || t.SinceMS < oldest.SinceMS {
		*oldest = t
	}
}

func throttleText(t dispatch.Throttle, task, partition string) string {
	if t.Limit == nil {
		return "a handler of task " + task + " reported a rate limit" + inPartition(partition)
	}
	return limitText(LimitFull{Limit: t.Limit}, partition)
}

// countWaiting counts the tasks of the runnable entries with a prefix.
func (v View) countWaiting(prefix []byte) (tasks uint64, more bool) {
	read := 0
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(_, b []byte) bool {
		if more = read == maxCounted; more {
			return false
		}
		read++
		if ref, _ := record.ParseRef(b); ref.Shard == meta.GroupShard {
			tasks += job.DecodeGroup(v.Disk.MustGet(record.KeyGroup(ref.Job, ref.Step))).Waiting()
		} else {
			tasks++
		}
		return true
	})
	return tasks, more
}
