package checker

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// taskAttempts tracks the attempts and crashes counted against one task.
type taskAttempts struct {
	held              event // the grant of its latest lease
	leased            bool
	attempts, crashes uint32
	excusable         uint32 // crashes that may have been attributed to another task
	dueMS             int64  // earliest time of the next attempt
	done              bool
}

// attempts checks the attempt and crash counts of each task, and that retries respect their delay.
func attempts(all []event) []evidence.Verdict {
	charge := evidence.Verdict{ID: "A3", Rule: "attempts and crashes are counted correctly, and no task runs beyond their limits"}
	early := evidence.Verdict{ID: "A8", Rule: "a retry never starts before its backoff has elapsed"}
	graph := graphs(all)
	tasks := map[fsm.TaskRef]*taskAttempts{}
	task := func(ref fsm.TaskRef) *taskAttempts {
		if tasks[ref] == nil {
			tasks[ref] = &taskAttempts{}
		}
		return tasks[ref]
	}
	redrives := false
	slots := map[uint64]map[string]uint32{} // by session and queue; nil if the queues share slots
	isolates, draining, stopped := map[uint64]bool{}, map[uint64]bool{}, map[uint64]bool{}
	for _, e := range all {
		switch e.kind {
		case completed:
			k := task(e.ref)
			k.leased, k.done = false, true
			k.attempts++
		case failed:
			k := task(e.ref)
			k.leased = false
			after := min(e.fail.RetryAfterMs, dag.MaxDurationMS)
			switch {
			case e.fail.Snooze:
				k.dueMS = e.nowMS + max(after, 1)
			case e.fail.RateLimitedMs > 0:
			case discarded(graph[e.job], e):
			default:
				k.fail(e, graph[e.job], after)
			}
		case released, saved:
			k := task(e.ref)
			k.leased = k.leased && e.kind == saved
			if e.progressed { // each step of a function has its own attempts
				k.attempts, k.crashes = 0, 0
			}
		case revoked:
			k := task(e.ref)
			if k.leased && k.held.fence == e.fence {
				k.leased = false
				if e.cause == "TIMEOUT" {
					k.fail(e, graph[e.job], 0)
				}
			}
		case opened:
			slots[e.session], isolates[e.session] = slotsOf(e.open), e.open.GetAnnounce().GetIsolate()
		case drained:
			draining[e.session], stopped[e.session] = true, stopped[e.session] || e.stopped
		case closed:
			var held []*taskAttempts
			for _, k := range tasks {
				if k.leased && k.held.session == e.session {
					k.leased = false
					held = append(held, k)
				}
			}
			switch {
			case !e.lost || stopped[e.session]:
			case draining[e.session] && e.version >= 7:
				crash(slices.DeleteFunc(held, func(k *taskAttempts) bool { return k.crashLimit(graph) > 1 }), nil)
			case isolates[e.session]:
				suspect(held, graph)
			default:
				crash(held, slots[e.session])
			}
		case continued:
			forEachTaskStep(graph[e.job], e.job, func(ref fsm.TaskRef) { delete(tasks, ref) })
		case renewed:
			forgetStep(tasks, e.ref)
		case retried:
			for ref, k := range tasks {
				if ref.Job == e.job && !k.done {
					delete(tasks, ref)
				}
			}
		case redriven:
			redrives = true
		case granted:
			k := task(e.ref)
			k.held, k.leased = e, true
			if redrives {
				continue // a redrive reruns jobs without a command for each
			}
			if c := e.grant.Crashes; c < k.crashes && c >= k.crashes-k.excusable {
				k.crashes = c
			}
			k.excusable = 0
			charge.Count++
			early.Count++
			if e.grant.Attempt != k.attempts+1 || e.grant.Crashes != k.crashes {
				charge.Violate(fmt.Sprintf("index %d: task %s starts attempt %d with %d crashes; the log shows %d earlier attempts and %d crashes",
					e.index, e.ref, e.grant.Attempt, e.grant.Crashes, k.attempts, k.crashes))
			}
			if g := graph[e.job]; g != nil {
				r := g.Step(dag.StepID(e.ref.Step)).Options.WithDefaults().Retry
				if k.attempts >= r.MaxAttempts || k.crashes >= r.CrashLimit {
					charge.Violate(fmt.Sprintf("index %d: task %s is dispatched after %d attempts and %d crashes; its limits are %d and %d",
						e.index, e.ref, k.attempts, k.crashes, r.MaxAttempts, r.CrashLimit))
				}
			}
			if e.nowMS < k.dueMS {
				early.Violate(fmt.Sprintf("index %d: task %s is dispatched %d ms before its backoff ends", e.index, e.ref, k.dueMS-e.nowMS))
			}
		}
	}
	return []evidence.Verdict{charge, early}
}

// slotsOf returns a session's slots by queue, or nil if its queues share them.
func slotsOf(o *fsmpb.OpenSession) map[string]uint32 {
	if o.GetSlots() > 0 {
		return nil
	}
	slots := map[string]uint32{}
	for _, q := range o.GetQueues() {
		slots[q.GetQueue()] = q.GetSlots()
	}
	return slots
}

// crash counts a crash against the tasks that a lost worker was running: the oldest leases of each
// queue, up to its number of slots. The other leases were prefetched and had not started.
func crash(held []*taskAttempts, slots map[string]uint32) {
	slices.SortFunc(held, func(x, y *taskAttempts) int { return x.held.fence.Compare(y.held.fence) })
	begun := map[string]uint32{}
	for _, k := range held {
		q := k.held.grant.Queue
		begun[q]++
		if slots == nil || begun[q] <= slots[q] {
			k.crashes++
		}
	}
}

// suspect counts a crash against the tasks of a lost worker that isolates crashes. A task's last
// allowed crash counts only if it is the culprit. The task then fails, and the crash counts against
// no other task.
func suspect(held []*taskAttempts, graph map[fsm.JobID]*dag.Graph) {
	var counted []*taskAttempts
	lastRun := false
	for _, k := range held {
		limit := k.crashLimit(graph)
		if limit > 1 && k.crashes+1 >= limit {
			lastRun = true
			continue
		}
		k.crashes++
		if limit > 1 {
			counted = append(counted, k)
		}
	}
	for _, k := range counted {
		if lastRun {
			k.excusable++
		}
	}
}

func (k *taskAttempts) crashLimit(graph map[fsm.JobID]*dag.Graph) uint32 {
	if g := graph[k.held.job]; g != nil {
		return g.Step(dag.StepID(k.held.ref.Step)).Options.WithDefaults().Retry.CrashLimit
	}
	return dag.DefaultCrashLimit
}

// fail counts a failed attempt and sets the earliest time of the next one. after is the delay that
// the handler requested, in ms.
func (k *taskAttempts) fail(e event, g *dag.Graph, after int64) {
	k.attempts++
	k.dueMS = e.nowMS + after
	if after <= 0 && g != nil {
		k.dueMS = e.nowMS + leastDelay(g.Step(dag.StepID(e.ref.Step)).Options.Retry.WithDefaults(), k.attempts)
	}
}

// leastDelay returns the shortest retry delay that the policy's jitter allows.
func leastDelay(r dag.Retry, failures uint32) int64 {
	percent := min(max(r.JitterPercent, 0), 100)
	r.JitterPercent = -1
	delay := r.DelayMS(failures, 0)
	return delay - (delay/100*int64(percent) + delay%100*int64(percent)/100)
}

// discarded reports whether a failure discards its task, and so does not count as an attempt.
func discarded(g *dag.Graph, e event) bool {
	return e.fail.Discard || (g != nil && slices.Contains(g.Step(dag.StepID(e.ref.Step)).Options.Retry.DiscardOn, e.fail.GetError().GetType()))
}
