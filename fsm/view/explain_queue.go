package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// pending explains why a queued task, or the next item of a map or fold, has not been dispatched.
func (x *explainer) pending(ref record.TaskRef) {
	w, err := x.v.WhyNot(ref)
	record.Must(err)
	x.diskPaused("dispatches no tasks")
	q, err := x.v.Queue(x.j.Namespace, w.Queue)
	paused := w.QueuePaused || err == nil && q.Paused
	if paused {
		x.add(Reason{Why: WhyQueuePaused, Queue: w.Queue, Text: "queue " + w.Queue + " is paused; resume it with `fanfold queue resume`"})
	}
	position := w.Ahead + 1
	if w.PausedUntil > x.v.WallMS() {
		x.add(Reason{Why: WhyRateLimited, Queue: w.Queue, UntilMS: w.PausedUntil, Position: position,
			Text: "a handler of task " + w.Kind + " reported a rate limit" + inPartition(w.Partition)})
	}
	for _, l := range w.Limits {
		x.add(Reason{
			Why: WhyLimitFull, Queue: w.Queue, Limit: l.Limit, UntilMS: l.UntilMS, Position: position,
			Text: limitText(l, w.Partition),
		})
	}
	free := x.workers(&w, x.kindOf(ref), position)
	if free && len(x.e.Reasons) == 0 {
		x.add(Reason{
			Why: WhyInLine, Queue: w.Queue, Position: position,
			Text: fmt.Sprintf("waiting in queue %s at position %s", w.Queue, positionText(&w)),
		})
	}
}

func (x *explainer) kindOf(ref record.TaskRef) string {
	if s := x.sp.Step; s.Kind == dag.StepFold && s.Merge != "" && ref.Shard != kernel.GroupShard && dag.NodeOf(ref.Shard).Level > 1 {
		return s.Merge
	}
	return x.sp.Step.Task
}

func inPartition(p string) string {
	if p == "" {
		return ""
	}
	return " in partition " + p
}

func positionText(w *WhyNot) string {
	if w.AheadMore {
		return fmt.Sprintf("beyond %d", w.Ahead)
	}
	return fmt.Sprint(w.Ahead + 1)
}

// limitText says which limit is full.
func limitText(l LimitFull, partition string) string {
	where := l.Limit.GetName()
	switch l.Limit.GetScope() {
	case fsmpb.LimitScope_LIMIT_SCOPE_QUEUE:
		where = "queue " + where
	case fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE:
		where = "namespace " + l.Limit.GetNamespace()
	case fsmpb.LimitScope_LIMIT_SCOPE_TASK:
		where = "task " + where
	}
	if l.Limit.GetPerPartition() {
		where += inPartition(cmp.Or(partition, `""`))
	}
	switch l.Limit.GetKind() {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		return fmt.Sprintf("%s is at its concurrency limit of %d running attempts", where, l.Limit.GetN())
	default:
		return fmt.Sprintf("%s is at its rate limit of %d attempts per %d ms", where, l.Limit.GetN(), l.Limit.GetPeriodMs())
	}
}

// workers adds a reason if no worker can run a task of this kind now. It reports whether one has a
// free slot.
func (x *explainer) workers(w *WhyNot, kind string, position uint64) (free bool) {
	all, err := x.v.Sessions()
	record.Must(err)
	var serving, elsewhere, draining, away, others, stuck, hosts []string
	version := x.j.Opts.GetVersion()
	var slots, left uint64
	for i := range all {
		s := &all[i]
		if s.Namespace != x.j.Namespace || !slices.ContainsFunc(s.Kinds, func(k *fsmpb.TaskKind) bool { return k.GetName() == kind }) {
			continue
		}
		at := slices.IndexFunc(s.Queues, func(q QueueSlots) bool { return q.Queue == w.Queue })
		switch {
		case version != "" && s.Version != version:
			others = append(others, s.Worker)
		case at < 0:
			elsewhere = append(elsewhere, s.Worker)
		case s.Draining:
			draining = append(draining, s.Worker)
		case s.Away:
			away = append(away, s.Worker)
		default:
			serving = append(serving, s.Worker)
			if s.Stuck > 0 {
				stuck = append(stuck, s.Worker)
			}
			if s.Hosting {
				hosts = append(hosts, s.Worker)
			}
			slots += uint64(s.Queues[at].Slots)
			left += uint64(s.Queues[at].Slots - min(s.Queues[at].Slots, s.Queues[at].Used))
		}
	}
	if w.Workers > 0 {
		slots, left = w.Slots, w.Free
	}
	switch {
	case len(serving) == 0:
		x.add(Reason{
			Why: WhyNoWorker, Queue: w.Queue, Position: position,
			Text: noWorkerText(kind, w.Queue, elsewhere, draining, away) + otherVersion(x.j.ID, version, others),
		})
	case left == 0:
		text := fmt.Sprintf("all %d slots on the %d workers that run task %s in queue %s are busy; position %s in the queue",
			slots, len(serving), kind, w.Queue, positionText(w))
		text += listed("; workers with handlers that ignore their timeout: ", stuck)
		text += listed("; workers that are isolating tasks after a crash: ", hosts)
		x.add(Reason{Why: WhyNoFreeSlot, Queue: w.Queue, Position: position, Text: text})
	}
	return left > 0
}

func noWorkerText(kind, queue string, elsewhere, draining, away []string) string {
	text := "no connected worker runs task " + kind + " in queue " + queue
	if len(draining) > 0 {
		text += "; shutting down: " + nameList(draining)
	}
	if len(away) > 0 {
		text += "; disconnected: " + nameList(away)
	}
	if len(elsewhere) > 0 {
		text += "; workers that run it in other queues: " + nameList(elsewhere)
	}
	return text
}

// otherVersion returns the text to append for a job that is pinned to a worker version, or "".
func otherVersion(id record.JobID, version string, others []string) string {
	if version == "" {
		return ""
	}
	text := "; the job is pinned to version " + version
	if len(others) > 0 {
		text += "; workers on other versions: " + nameList(others) + ". To use them, run `fanfold job bind " + id.String() + " --to VERSION`"
	}
	return text
}

// listed returns intro followed by the names, or "" if there are none.
func listed(intro string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	return intro + nameList(names)
}

// nameList sorts names and joins the first five.
func nameList(names []string) string {
	slices.Sort(names)
	if n := len(names); n > 5 {
		return strings.Join(names[:5], ", ") + fmt.Sprintf(" and %d more", n-5)
	}
	return strings.Join(names, ", ")
}

// group explains a map or fold step as a whole.
func (x *explainer) group() {
	s := &x.j.Steps[x.step]
	b := x.v.Disk.Get(record.KeyGroup(x.j.ID, x.step))
	if b == nil || s.State.Ended() || s.State == record.TaskBlocked || s.State == record.TaskScheduled {
		x.task(x.j.Ref(x.step), &s.Task)
		return
	}
	g := kernel.DecodeGroup(b)
	if g.Queued {
		x.pending(record.TaskRef{Job: x.j.ID, Step: x.step, Shard: kernel.GroupShard})
	} else if g.Waiting() > 0 && x.j.State != record.JobPaused {
		x.parallel(g)
	}
	x.live(g)
}

func (x *explainer) parallel(g *kernel.Group) {
	x.add(Reason{Why: WhyParallel, Text: fmt.Sprintf("%d items of the step are active, which is its MaxParallel limit", g.Live)})
}

// live explains the tasks of a map or fold that have already been created.
func (x *explainer) live(g *kernel.Group) {
	if g.Crash > 0 && g.Live > g.Held+g.Retry && x.j.State != record.JobPaused {
		x.isolatedItems()
	}
	if g.Retry > 0 {
		x.add(Reason{Why: WhyRetry, Text: fmt.Sprintf("%d of its tasks are waiting to retry", g.Retry)})
	}
	if g.Held > 0 {
		x.add(Reason{Why: WhyRunning, Queue: x.sp.Opts.Queue, Text: fmt.Sprintf("%d of its tasks are running, %d are done", g.Held, g.Ok)})
	}
	if waits := g.Live - g.Held - g.Retry; waits > 0 && len(x.e.Reasons) == 0 {
		x.add(Reason{Why: WhyInLine, Queue: x.sp.Opts.Queue, Text: fmt.Sprintf("%d of its tasks are waiting for a worker slot", waits)})
	}
	if len(x.e.Reasons) == 0 {
		x.add(Reason{Why: WhyChildren, Text: "waiting for the values to reduce"})
	}
}

// shard explains one item of a map, or one node of a fold.
func (x *explainer) shard(n uint64) error {
	s, ref := &x.j.Steps[x.step], record.TaskRef{Job: x.j.ID, Step: x.step, Shard: n}
	x.e.Shard, x.item = n, true
	if b := x.v.Disk.Get(record.KeyTask(ref)); b != nil {
		tk := kernel.DecodeTask(slices.Clone(b))
		if !x.v.showRequeued(x.j, ref, tk) {
			x.task(ref, tk)
			return nil
		}
	}
	if b := x.j.ResultOf(x.v.Disk, ref); b != nil {
		if r := kernel.DecodeResult(slices.Clone(b)); r.Dead {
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
	g := kernel.DecodeGroup(b)
	at := n
	if x.sp.Step.Kind == dag.StepFold {
		node := dag.NodeOf(n)
		tree := g.Tree(&x.sp.Opts)
		if node.Level < 1 || node.Level > tree.Levels() || node.Index >= max(1, tree.Width(node.Level)) {
			return kernel.ErrNotFound
		}
		if node.Level > 1 || g.Limit == 0 {
			x.e.State = record.TaskBlocked
			x.add(Reason{Why: WhyChildren, Text: "waiting for the values to reduce"})
			return nil
		}
		at = node.Index
	} else if n >= g.Total {
		return kernel.ErrNotFound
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
		x.pending(record.TaskRef{Job: x.j.ID, Step: x.step, Shard: kernel.GroupShard})
	case g.Waiting() > 0:
		x.parallel(g)
	}
	return nil
}
