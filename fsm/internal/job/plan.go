package job

import (
	"crypto/sha256"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/record"
)

// Plan is a graph made ready for one namespace: numbers instead of names, defaults filled in. It is
// derived from the graph alone and cached.
type Plan struct {
	Namespace        string
	Graph            *dag.Graph
	Steps            []StepPlan
	HasCrashLimitOne bool // some step has a crash limit of 1
}

type PlanKey struct {
	Graph     record.GraphHash
	Namespace string
}

type StepPlan struct {
	Step      *dag.Step
	Queue     uint32
	Kind      uint32
	MergeKind uint32 // kind of a fold's inner nodes
	Priority  uint8
	Opts      dag.Options
	Retry     dag.Retry
	Open      bool // a condition looks at the result

	Meter, MergeMeter *meter.Meter
}

func (s *StepPlan) Plain() bool { return s.Step.Single() }

// KindOf is the kind of a task of the step.
func (s *StepPlan) KindOf(ref record.TaskRef) uint32 {
	if s.Step.Kind == dag.StepFold && ref.Shard != meta.GroupShard && dag.NodeOf(ref.Shard).Level > 1 {
		return s.MergeKind
	}
	return s.Kind
}

// AllowsRanges reports whether a step's items may go in stretches: no time limit is kept for each, and nothing asks how long one took.
func (sp *StepPlan) AllowsRanges() bool {
	o := &sp.Opts
	return sp.Step.Kind == dag.StepMap && AttemptTimeoutMS(o) == 0 && o.HeartbeatMS == 0 && sp.Retry.DeadlineMS == 0 && !o.CopySlow && !o.Partial()
}

func GraphHashOf(graph []byte) record.GraphHash {
	sum := sha256.Sum256(graph)
	return record.GraphHash(sum[:16])
}

func QueuesOf(g *dag.Graph) []string {
	names := make([]string, len(g.Steps))
	for i := range g.Steps {
		names[i] = g.Steps[i].Options.WithDefaults().Queue
	}
	return names
}

func KindsOf(g *dag.Graph) (names []string) {
	EachKind(g, func(name, _ string) { names = append(names, name) })
	return names
}

// EachKind calls f for every task name that a graph uses, with its types.
func EachKind(g *dag.Graph, f func(name, types string)) {
	for i := range g.Steps {
		s := &g.Steps[i]
		if s.Waits() { // its name is no task's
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

// A worker of short tasks is granted some beyond its slots (SlotGroup.Prefetch), which wait in it. Some tasks must not wait there:
// they have to begin when they are granted. While one of these is in a queue, runnable, nobody is granted anything of that queue beyond
// the slots.
//
// The naive way, to grant everything else beyond the slots, leaves a slot taken for as long as there is other work, and the task that needs
// one waits for ever. The next one, to hold the room back only when it is that task's turn, makes what can be granted depend on the order, which
// changes as time goes by, when nobody looks.

// shortAttemptMS: of an attempt that may last less, what it waits in a worker is too much.
const shortAttemptMS = 1000

// MustStartAtGrant reports whether a step's tasks have to begin when they are granted, because their start is of consequence. It does not change
// while the job lives.
func (j *Job) MustStartAtGrant(sp *StepPlan) bool {
	if ms := AttemptTimeoutMS(&sp.Opts); ms > 0 && ms < shortAttemptMS || sp.Opts.QueueWaitMS > 0 {
		return true
	}
	if j.NoPrefetch && sp.Retry.CrashLimit == 1 { // the cluster cannot tell whether a prefetched task has run
		return true
	}
	o := j.Opts
	return o.GetStartByMs() > 0 || o.GetStartWithinMs() > 0 || endsAtStart(o.GetUnique())
}

// endsAtStart reports whether the start of a job changes what its key does to others.
func endsAtStart(u *fsmpb.Unique) bool {
	return u.GetMode() == fsmpb.Unique_UNIQUE && u.GetScope() == fsmpb.Unique_UNTIL_START || u.GetMode() == fsmpb.Unique_KEEP_LATEST
}
