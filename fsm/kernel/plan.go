package kernel

import (
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// Plan is a graph made ready for one namespace: numbers instead of names, defaults filled in. It is
// derived from the graph alone and cached.
type Plan struct {
	namespace string
	Graph     *dag.Graph
	Steps     []StepPlan
	once      bool // some step has a crash limit of 1
}

type StepPlan struct {
	Step     *dag.Step
	Queue    uint32
	kind     uint32
	merge    uint32 // kind of a fold's inner nodes
	Priority uint8
	Opts     dag.Options
	Retry    dag.Retry
	Open     bool // a condition looks at the result

	meter, mergeMeter *meter
}

func (s *StepPlan) Plain() bool { return s.Step.Single() }

// kindOf is the kind of a task of the step.
func (s *StepPlan) kindOf(ref record.TaskRef) uint32 {
	if s.Step.Kind == dag.StepFold && ref.Shard != GroupShard && dag.NodeOf(ref.Shard).Level > 1 {
		return s.merge
	}
	return s.kind
}

type planKey struct {
	graph     record.GraphHash
	namespace string
}

// PlanOf makes the plan of a stored graph.
func (m *Machine) PlanOf(r reader, h record.GraphHash, namespace string) *Plan {
	key := planKey{h, namespace}
	if p := m.plans.Get(key); p != nil {
		return p
	}
	encoded := r.MustGet(record.KeyGraph(h))
	g, err := dag.Decode(encoded)
	record.Must(err)
	return m.newPlan(key, g, encoded)
}

func (m *Machine) newPlan(key planKey, g *dag.Graph, encoded []byte) *Plan {
	key.namespace = strings.Clone(key.namespace) // it may be a part of a log entry, and names stay for ever
	m.Did.Steps += g.Len()
	p := &Plan{namespace: key.namespace, Graph: g, Steps: make([]StepPlan, g.Len())}
	for i := range p.Steps {
		s := g.Step(dag.StepID(i))
		o := s.Options.WithDefaults()
		sp := StepPlan{Step: s, Opts: o, Retry: o.Retry.WithDefaults(), Priority: o.Priority, Open: g.Decides(dag.StepID(i))}
		sp.Queue = m.Names.Queue(key.namespace, o.Queue).ID
		if !s.Waits() {
			sp.kind = m.Names.kind(key.namespace, s.Task).ID
		}
		sp.merge = sp.kind
		if s.Merge != "" {
			sp.merge = m.Names.kind(key.namespace, s.Merge).ID
		}
		if !s.Waits() {
			queue := m.Names.Queues[sp.Queue]
			sp.meter = m.meters.of(Route{queue.Namespace, queue.Name, m.Names.Kinds[sp.kind].Name})
			sp.mergeMeter = m.meters.of(Route{queue.Namespace, queue.Name, m.Names.Kinds[sp.merge].Name})
		}
		p.Steps[i] = sp
		p.once = p.once || sp.Retry.CrashLimit == 1
	}
	m.plans.Put(key, p, graphBytes(g, encoded))
	return p
}

func QueuesOf(g *dag.Graph) []string {
	names := make([]string, len(g.Steps))
	for i := range g.Steps {
		names[i] = g.Steps[i].Options.WithDefaults().Queue
	}
	return names
}

func KindsOf(g *dag.Graph) (names []string) {
	kinds(g, func(name, _ string) { names = append(names, name) })
	return names
}

// kinds calls f for every task name that a graph uses, with its types.
func kinds(g *dag.Graph, f func(name, types string)) {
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
