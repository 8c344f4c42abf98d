package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// pending explains why a queued task, or the next item of a map or fold, has not been dispatched.
func (x *explainer) pending(ref record.TaskRef) {
	w, err := x.v.WhyNot(ref)
	record.Must(err)
	before := len(x.e.Reasons)
	x.diskPaused("dispatches no tasks")
	if w.QueuePaused {
		resume := wording.CommandOn(x.j.Namespace, w.Queue, "queue", "resume")
		text := "queue " + w.Queue + " is paused; resume it with `" + resume + "`"
		x.add(Reason{Why: WhyQueuePaused, Queue: w.Queue, Text: text})
	}
	position := w.Ahead + 1
	if w.PausedUntil > x.v.WallMS() {
		x.add(Reason{Why: WhyRateLimited, Queue: w.Queue, UntilMS: w.PausedUntil, Position: position,
			Text: "a handler of task " + w.Kind + " reported a rate limit" + inPartition(w.Partition) +
				x.retryNowHint(meta.VersionPauses)})
	}
	for _, l := range w.Limits {
		x.add(Reason{
			Why: WhyLimitFull, Queue: w.Queue, Limit: l.Limit, UntilMS: l.UntilMS, Position: position,
			Text: limitText(l, w.Partition) + l.holders,
		})
	}
	free := x.workers(&w, x.kindOf(ref), position)
	if free && len(x.e.Reasons) == 0 {
		x.add(Reason{
			Why: WhyInLine, Queue: w.Queue, Position: position,
			Text: fmt.Sprintf("waiting in queue %s at position %s", w.Queue, positionText(&w)),
		})
	}
	for i := before; i < len(x.e.Reasons); i++ {
		x.e.Reasons[i].SinceMS = cmp.Or(x.e.Reasons[i].SinceMS, w.SinceMS)
	}
}

// retryNowHint returns the advice for a wait that retry-now ends from a cluster version on.
func (x *explainer) retryNowHint(gate uint32) string {
	if x.v.State.Version < gate {
		return ""
	}
	return "; end the wait with " + x.command("retry-now", x.j.ID)
}

func (x *explainer) kindOf(ref record.TaskRef) string {
	if s := x.sp.Step; s.Kind == dag.StepFold && s.Merge != "" && ref.Shard != meta.GroupShard && dag.NodeOf(ref.Shard).Level > 1 {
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
	case fsmpb.LimitKind_LIMIT_KIND_PAUSE:
		return where + " was paused by an operator" + inPartition(l.Limit.GetPartition())
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		return fmt.Sprintf("%s is at its concurrency limit of %d running attempts", where, l.Limit.GetN())
	default:
		return fmt.Sprintf("%s is at its rate limit of %d attempts per %v", where, l.Limit.GetN(), time.Duration(l.Limit.GetPeriodMs())*time.Millisecond)
	}
}

// workers adds a reason if no worker can run a task of this kind now. It reports whether one has a
// free slot.
func (x *explainer) workers(w *WhyNot, kind string, position uint64) (free bool) {
	var serving, elsewhere, draining, away, others, stuck, hosts []string
	version := x.j.Opts.GetVersion()
	var slots, left, host uint64
	for _, s := range x.v.sessionsOffering(x.j.Namespace, kind) {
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
				hosts, host = append(hosts, s.Worker), s.ID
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
			Text: noWorkerText(kind, w.Queue, elsewhere, draining, away) + x.otherVersion(version, others),
		})
	case left == 0 && len(hosts) == len(serving):
		text := fmt.Sprintf("every worker that runs task %s in queue %s is isolating tasks after a crash; position %s in the queue",
			kind, w.Queue, positionText(w))
		x.add(Reason{Why: WhyNoFreeSlot, Queue: w.Queue, Position: position, Text: text + listed("; the workers are ", hosts) + x.trialHint(host)})
	case left == 0:
		workers := fmt.Sprintf("%d workers that run", len(serving))
		if len(serving) == 1 {
			workers = "one worker that runs"
		}
		text := fmt.Sprintf("all %d slots on the %s task %s in queue %s are busy; position %s in the queue",
			slots, workers, kind, w.Queue, positionText(w))
		text += listed("; the workers are ", serving)
		text += listed("; workers with handlers that ignore their timeout: ", stuck)
		text += listed("; workers that are isolating tasks after a crash: ", hosts)
		x.add(Reason{Why: WhyNoFreeSlot, Queue: w.Queue, Position: position, Text: text})
	}
	return left > 0
}

// sessionsOffering lists the sessions that have registered a task. It reads the leases of no others.
func (v View) sessionsOffering(namespace, task string) (all []SessionView) {
	queues := &queueNames{v: v}
	for k, b := range v.Disk.ScanTag(record.TagSession) {
		s := dispatch.DecodeSession(record.BigEndian.Uint64(k[1:]), slices.Clone(b))
		if s.Namespace == namespace && offers(s, task) {
			all = append(all, v.session(s, queues))
		}
	}
	return all
}

func offers(s *dispatch.Session, task string) bool {
	return slices.ContainsFunc(s.Kinds, func(k *fsmpb.TaskKind) bool { return k.GetName() == task })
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
func (x *explainer) otherVersion(version string, others []string) string {
	if version == "" {
		return ""
	}
	text := "; the job is pinned to version " + version
	if len(others) > 0 {
		text += "; workers on other versions: " + nameList(others) + ". To use them, run " +
			x.command("bind", x.j.ID, "--to", "VERSION")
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
