package job

import (
	"crypto/sha256"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Plan is a graph resolved for one namespace: queue and task names are replaced by IDs, and default
// options are filled in. Plans are cached, and never stored.
type Plan struct {
	Namespace        string
	Graph            *dag.Graph
	Steps            []StepPlan
	HasCrashLimitOne bool     // some step has a crash limit of 1
	Quorums          []uint32 // the races that need more than one value
	UndoUncertain    []uint32 // the steps with that option
}

// PlanKey identifies a Plan in the cache.
type PlanKey struct {
	Graph     record.GraphHash
	Namespace string
}

// StepPlan is the part of a Plan for one step. Queue and Kind are IDs in the dispatch.Registry.
type StepPlan struct {
	Step      *dag.Step
	Queue     uint32
	Kind      uint32
	MergeKind uint32 // kind of a fold's inner nodes
	Priority  uint8
	Opts      dag.Options
	Retry     dag.Retry
	Open      bool // a condition reads the result, so workers must not apply a codec to it

	Meter, MergeMeter *nodestats.Meter
}

// Plain reports whether the step is a single task, and not a map or fold.
func (s *StepPlan) Plain() bool { return s.Step.Single() }

// KindOf returns the kind ID of one of the step's tasks.
func (s *StepPlan) KindOf(ref record.TaskRef) uint32 {
	if s.Step.Kind == dag.StepFold && ref.Shard != meta.GroupShard && dag.NodeOf(ref.Shard).Level > 1 {
		return s.MergeKind
	}
	return s.Kind
}

// AllowsRanges reports whether the step's items may be granted as a txn.LeaseRange. That requires a
// map whose items need no individual timers or timing, and that cannot finish early.
func (sp *StepPlan) AllowsRanges() bool {
	o := &sp.Opts
	return sp.Step.Kind == dag.StepMap && AttemptTimeoutMS(o) == 0 && o.HeartbeatMS == 0 && sp.Retry.DeadlineMS == 0 && !o.CopySlow && !o.Partial()
}

// GraphHashOf returns the hash under which an encoded graph is stored.
func GraphHashOf(graph []byte) record.GraphHash {
	sum := sha256.Sum256(graph)
	return record.GraphHash(sum[:16])
}

// QueuesOf returns the queue name of each step of a graph.
func QueuesOf(g *dag.Graph) []string {
	names := make([]string, len(g.Steps))
	for i := range g.Steps {
		names[i] = g.Steps[i].Options.WithDefaults().Queue
	}
	return names
}

// KindsOf returns the task names that a graph uses. A name may occur more than once.
func KindsOf(g *dag.Graph) (names []string) {
	EachKind(g, func(name, _ string) { names = append(names, name) })
	return names
}

// EachKind calls f for every use of a task name in a graph, with its type fingerprint.
func EachKind(g *dag.Graph, f func(name, types string)) {
	for i := range g.Steps {
		s := &g.Steps[i]
		if s.Waits() { // a waiting step runs no task
			continue
		}
		f(s.Task, s.Types)
		if s.Merge != "" {
			f(s.Merge, s.MergeTypes)
		}
		if s.Undo != nil {
			f(s.Undo.Task, s.Undo.Types)
		}
	}
}

// A worker with short tasks may prefetch: it is granted tasks beyond its slots, and they wait in
// the worker (dispatch.SlotGroup.Prefetch). Some tasks must not wait there, because they have to
// start when they are granted. While such a task is runnable in a queue, nothing is prefetched from
// that queue.
//
// If other tasks were still prefetched, no slot would become idle while there is other work, and
// the task would starve. Stopping prefetch only when that task is next in line would not work
// either: what can be granted would then depend on the queue's order, which changes with time even
// when no entry is applied.

// shortAttemptMS is the attempt timeout below which a task is not prefetched, because waiting in
// the worker would use up too much of it.
const shortAttemptMS = 1000

// MustStartAtGrant reports whether a step's tasks must not be prefetched, because a timeout, a
// crash limit or a unique key depends on when they start. Only late task defaults change the
// answer (package submit).
func (j *Job) MustStartAtGrant(sp *StepPlan) bool {
	if ms := AttemptTimeoutMS(&sp.Opts); (ms > 0 && ms < shortAttemptMS) || sp.Opts.QueueWaitMS > 0 {
		return true
	}
	if j.NoPrefetch && sp.Retry.CrashLimit == 1 { // the cluster cannot tell whether a prefetched task has run
		return true
	}
	o := j.Opts
	return o.GetStartByMs() > 0 || o.GetStartWithinMs() > 0 || endsAtStart(o.GetUnique())
}

// endsAtStart reports whether starting a job changes how its unique key treats later submissions.
func endsAtStart(u *fsmpb.Unique) bool {
	return (u.GetMode() == fsmpb.Unique_UNIQUE && u.GetScope() == fsmpb.Unique_UNTIL_START) || u.GetMode() == fsmpb.Unique_KEEP_LATEST
}
