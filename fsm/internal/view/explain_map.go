package view

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// group explains a map or fold step as a whole.
func (x *explainer) group() {
	s := &x.j.Steps[x.step]
	b := x.v.Disk.Get(record.KeyGroup(x.j.ID, x.step))
	if b == nil || s.State.Ended() || s.State == record.TaskBlocked || s.State == record.TaskScheduled {
		x.task(x.j.Ref(x.step), &s.Task)
		return
	}
	g := job.DecodeGroup(b)
	if g.Queued {
		x.pending(record.TaskRef{Job: x.j.ID, Step: x.step, Shard: meta.GroupShard})
	} else if g.Waiting() > 0 && x.j.State != record.JobPaused {
		x.parallel(g)
	}
	x.live(g)
}

func (x *explainer) parallel(g *job.Group) {
	x.add(Reason{Why: WhyParallel, Text: fmt.Sprintf("%d items of the step are active, which is its MaxParallel limit", g.Live)})
}

// maxItemsRead limits the task records that are read to find an example.
const maxItemsRead = 2000

// liveItem is a task of a map or fold. A nil task means that none was found.
type liveItem struct {
	ref  record.TaskRef
	task *job.Task
}

// examples returns the step's tasks that have run longest, failed most often, and waited longest.
func (x *explainer) examples() (running, retrying, queued liveItem) {
	read, low := 0, job.KeyStepPart(x.j.ID, record.PartTask, x.step)
	x.v.Disk.Scan(low, record.PrefixEnd(low), func(k, b []byte) bool {
		read++
		if job.TaskStateOf(b).Ended() {
			return read < aheadMax
		}
		item := liveItem{record.ParseTaskPart(k), job.DecodeTask(slices.Clone(b))}
		switch tk := item.task; {
		case tk.State == record.TaskStarted && (running.task == nil || tk.Fence.Compare(running.task.Fence) < 0):
			running = item
		case tk.State == record.TaskRetry && (retrying.task == nil || tk.Attempts > retrying.task.Attempts):
			retrying = item
		case tk.State == record.TaskPending && !tk.AwaitsTrial() && queued.task == nil:
			queued = item
		}
		return read < maxItemsRead
	})
	return running, retrying, queued
}

// live explains the tasks of a map or fold that have already been created, each state by one task.
func (x *explainer) live(g *job.Group) {
	queues := g.Live > g.Held+g.Retry && x.j.State != record.JobPaused
	if queues && g.Crash > 0 {
		x.isolatedItems()
	}
	running, retrying, queued := x.examples()
	if g.Retry > 0 {
		r := Reason{Why: WhyRetry, Text: fmt.Sprintf("%d of its tasks are waiting to retry", g.Retry)}
		if retrying.task != nil {
			r = x.ofItem(r.Text+"; ", retrying.ref, x.retryReason(retrying.ref, retrying.task))
		}
		x.add(r)
	}
	if queues && !g.Queued && queued.task != nil {
		before := len(x.e.Reasons)
		x.pending(queued.ref)
		for i := before; i < len(x.e.Reasons); i++ {
			x.e.Reasons[i] = x.ofItem("", queued.ref, x.e.Reasons[i])
		}
	}
	if g.Held > 0 {
		r := Reason{Why: WhyRunning, Queue: x.sp.Opts.Queue, Text: fmt.Sprintf("%d of its tasks are running, %d are done", g.Held, g.Ok)}
		if running.task != nil {
			r = x.ofItem(r.Text+"; the oldest is ", running.ref, x.runningReason(running.task))
		}
		x.add(r)
	}
	switch {
	case len(x.e.Reasons) > 0:
	case g.Live > 0:
		x.add(Reason{Why: WhyUnknown, Text: fmt.Sprintf("%d of its tasks are queued; pass one to --shard for the reason", g.Live)})
	case x.sp.Step.Kind == dag.StepFold:
		x.awaitsValues()
	default:
		x.deferred("about to continue")
	}
}

// ofItem turns the reason of one task into a reason of its step.
func (x *explainer) ofItem(intro string, ref record.TaskRef, r Reason) Reason {
	r.Text, r.Shard = intro+itemName(x.sp.Step, ref.Shard)+": "+r.Text, &ref.Shard
	return r
}

// itemName names a task of a map or fold.
func itemName(s *dag.Step, shard uint64) string {
	if node := dag.NodeOf(shard); s.Kind == dag.StepFold {
		return fmt.Sprintf("node %d of level %d", node.Index, node.Level)
	}
	return fmt.Sprintf("item %d", shard)
}

// awaitsValues explains a fold, or one of its nodes, whose inputs are not complete.
func (x *explainer) awaitsValues() {
	x.add(Reason{Why: WhyChildren, Text: "waiting for the values to reduce"})
	x.followDependencies()
}

// shard explains one item of a map, or one node of a fold.
func (x *explainer) shard(n uint64) error {
	s, ref := &x.j.Steps[x.step], record.TaskRef{Job: x.j.ID, Step: x.step, Shard: n}
	x.e.Shard, x.item = n, true
	if b := x.v.Disk.Get(record.KeyTask(ref)); b != nil {
		tk := job.DecodeTask(slices.Clone(b))
		if !x.v.showRequeued(x.j, ref, tk) {
			x.task(ref, tk)
			return nil
		}
	}
	if b := x.j.ResultOf(x.v.Disk, ref); b != nil {
		if r := job.DecodeResult(slices.Clone(b)); r.Dead {
			if tk := x.v.failedItem(x.j, ref); tk != nil {
				x.task(ref, tk)
				return nil
			}
			x.e.State = record.TaskDead
			x.add(Reason{Why: WhyDead, Text: "the task is dead, and its error is recorded as its result: " + string(r.Value.Inline)})
			return nil
		}
		x.e.State = record.TaskSuccess
		x.add(Reason{Why: WhyDone, Text: "the task succeeded"})
		return nil
	}
	b := x.v.Disk.Get(record.KeyGroup(x.j.ID, x.step))
	if b == nil {
		x.task(x.j.Ref(x.step), &s.Task) // the step has not started
		x.e.Shard = n
		return nil
	}
	g := job.DecodeGroup(b)
	at := n
	if x.sp.Step.Kind == dag.StepFold {
		node := dag.NodeOf(n)
		tree := g.Tree(&x.sp.Opts)
		if node.Level < 1 || node.Level > tree.Levels() || node.Index >= max(1, tree.Width(node.Level)) {
			return job.ErrNotFound
		}
		if node.Level > 1 || g.Limit == 0 {
			x.e.State = record.TaskBlocked
			x.awaitsValues()
			return nil
		}
		at = node.Index
	} else if n >= g.Total {
		return job.ErrNotFound
	}
	x.e.State = record.TaskPending
	if s.State.Ended() {
		x.e.State = s.State
	}
	if at > g.Next {
		x.add(Reason{Why: WhyNotMade, Position: at - g.Next + 1, Text: fmt.Sprintf("%d items are ahead of it in the list", at-g.Next)})
	}
	switch {
	case s.State.Ended():
	case g.Queued:
		x.pending(record.TaskRef{Job: x.j.ID, Step: x.step, Shard: meta.GroupShard})
	case g.Waiting() > 0 && x.j.State != record.JobPaused:
		x.parallel(g)
		x.follow(blocker{x.j.ID, x.sp.Step.Name})
	}
	return nil
}
