package txn

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// CheckTypes rejects a use of a task whose type fingerprint differs from the one that unfinished
// jobs or live workers use. If the task is unused, the new fingerprint replaces the old one.
//
// The check applies only before VersionEvolvingTypes. Types evolve, for example by gaining an
// optional field, and a fingerprint cannot tell whether two types are compatible. In later versions
// the worker's decoder decides for each task, and an input that it cannot decode fails only that
// job.
func (m *Env) CheckTypes(namespace, name, types string) *refusal.Refusal {
	id, ok := m.Names.KindIDs[[2]string{namespace, name}]
	if !ok || types == "" || m.State.Version >= meta.VersionEvolvingTypes {
		return nil
	}
	k := m.Names.Kinds[id]
	if k.Types == "" || k.Types == types || (k.LiveSteps == 0 && k.SessionCount() == 0) {
		return nil
	}
	return refusal.New(refusal.CodeTypeMismatch, m.Tx.StoredText(
		"task %q is in use with other types: %s here, %s elsewhere (%d unfinished steps, %d workers): "+
			"give the changed task a new name (%s.v2), or let those finish first",
		"task %q is in use with other types: here %s, there %s (%d unfinished steps, %d workers): "+
			"give the changed task a new name (%s.v2), or let those end first"),
		name, types, k.Types, k.LiveSteps, k.SessionCount(), name)
}

// CheckNames rejects new queue or task names that would exceed dispatch.MaxNames, because names
// stay in memory forever. From VersionNameReserve on, a namespace with few names may exceed it. A
// new name that is listed twice counts twice, so near the limit it may reject slightly early.
func (m *Env) CheckNames(namespace string, queues, kinds []string) *refusal.Refusal {
	unknown := func(names []string, ids map[[2]string]uint32) (n int) {
		for _, name := range names {
			if _, ok := ids[[2]string{namespace, name}]; !ok {
				n++
			}
		}
		return n
	}
	reserve := m.State.Version >= meta.VersionNameReserve
	if q := unknown(queues, m.Names.QueueIDs); q > 0 && len(m.Names.Queues)+q > dispatch.MaxNames &&
		!(reserve && m.Names.QueueCounts.FitReserve(namespace, q)) {
		return refusal.New(refusal.CodeTooLarge, m.Tx.StoredText(
			"the cluster has %d queues, the limit is %d: reuse queues instead of creating one for each job",
			"the cluster has %d queues, and at most %d: use the ones that are there, a queue is not made for each job"),
			len(m.Names.Queues)-1, dispatch.MaxNames)
	}
	if k := unknown(kinds, m.Names.KindIDs); k > 0 && len(m.Names.Kinds)+k > dispatch.MaxNames &&
		!(reserve && m.Names.KindCounts.FitReserve(namespace, k)) {
		return refusal.New(refusal.CodeTooLarge, m.Tx.StoredText(
			"the cluster has %d task names, the limit is %d: do not put data into task names",
			"the cluster knows %d names of tasks, and at most %d: a task's name must not hold data"), len(m.Names.Kinds)-1, dispatch.MaxNames)
	}
	return nil
}

// RecordTypes stores a task's type fingerprint for later calls of CheckTypes. Precondition:
// CheckTypes has accepted it.
func (m *Env) RecordTypes(k *dispatch.Kind, types string) {
	if types != "" && k.Types != types && m.State.Version < meta.VersionEvolvingTypes {
		k.Types = types
		m.Names.TouchKind(k)
	}
}

// PlanOf returns the plan of a stored graph, from the cache if possible.
func (m *Env) PlanOf(r job.Reader, h record.GraphHash, namespace string) *job.Plan {
	key := job.PlanKey{Graph: h, Namespace: namespace}
	if p := m.Plans.Get(key); p != nil {
		return p
	}
	encoded := r.MustGet(record.KeyGraph(h))
	g, err := dag.Decode(encoded)
	record.Must(err)
	return m.NewPlan(key, g, encoded)
}

// NewPlan builds and caches the plan of a graph. It registers the queues and task kinds that do not
// exist yet.
func (m *Env) NewPlan(key job.PlanKey, g *dag.Graph, encoded []byte) *job.Plan {
	key.Namespace = strings.Clone(key.Namespace) // names live forever, and must not keep a log entry alive
	m.EntryWork.Steps += g.Len()
	p := &job.Plan{Namespace: key.Namespace, Graph: g, Steps: make([]job.StepPlan, g.Len())}
	for i := range p.Steps {
		s := g.Step(dag.StepID(i))
		o := s.Options.WithDefaults()
		sp := job.StepPlan{Step: s, Opts: o, Retry: o.Retry.WithDefaults(), Priority: o.Priority, Open: g.Decides(dag.StepID(i))}
		sp.Queue = m.Names.EnsureQueue(key.Namespace, o.Queue).ID
		if !s.Waits() {
			sp.Kind = m.Names.EnsureKind(key.Namespace, s.Task).ID
		}
		sp.MergeKind = sp.Kind
		if s.Merge != "" {
			sp.MergeKind = m.Names.EnsureKind(key.Namespace, s.Merge).ID
		}
		if !s.Waits() {
			queue := m.Names.Queues[sp.Queue]
			sp.Meter = m.Meters.Of(nodestats.Route{Namespace: queue.Namespace, Queue: queue.Name, Task: m.Names.Kinds[sp.Kind].Name})
			sp.MergeMeter = m.Meters.Of(nodestats.Route{Namespace: queue.Namespace, Queue: queue.Name, Task: m.Names.Kinds[sp.MergeKind].Name})
		}
		p.Steps[i] = sp
		p.HasCrashLimitOne = p.HasCrashLimitOne || sp.Retry.CrashLimit == 1
		if s.Kind == dag.StepSome && s.Enough() > 1 {
			p.Quorums = append(p.Quorums, uint32(i))
		}
		if s.Options.UndoUncertain {
			p.UndoUncertain = append(p.UndoUncertain, uint32(i))
		}
	}
	m.Plans.Put(key, p, GraphBytes(g, encoded))
	return p
}

// GraphHash is job.GraphHashOf with a cache of the latest graph. Consecutive submissions often have
// the same graph, and comparing the bytes costs a hundredth of hashing them.
func (m *Env) GraphHash(graph []byte) record.GraphHash {
	if len(graph) == 0 || !bytes.Equal(graph, m.lastGraph) {
		if r := m.LastDefaults; r != nil && r.Graph != nil && bytes.Equal(graph, r.Encoded) {
			return r.Hash // features pass the graph with task defaults applied
		}
		m.lastGraph, m.lastHash = bytes.Clone(graph), job.GraphHashOf(graph)
	}
	return m.lastHash
}

// Graph decodes a submitted graph b whose hash is h, or returns it from the cache.
func (t *Tx) Graph(h record.GraphHash, b []byte) (*dag.Graph, error) {
	if g := t.Env.decoded.Get(h); g != nil {
		return g, nil
	}
	g, err := dag.Decode(b)
	if err == nil && !t.Since(meta.Version) {
		err = g.ForVersion(t.Env.State.Version, b)
	}
	if err != nil {
		return nil, t.GraphError(err)
	}
	t.Env.decoded.Put(h, g, GraphBytes(g, b))
	t.Env.EntryWork.Steps += g.Len()
	return g, nil
}

// StoredGraphError returns the form of an error of Graph that may be stored: the one that the release
// of the cluster's version gives for the graph b.
func (t *Tx) StoredGraphError(b []byte, err error) error {
	switch {
	case !t.Since(meta.VersionWording):
		return cmp.Or(dag.Version4Error(b), err)
	case !t.Since(meta.VersionTypedValues):
		return cmp.Or(dag.Version5Error(b), err)
	case !t.Since(meta.VersionAtMostOnce):
		return cmp.Or(dag.Version6Error(b), err)
	case !t.Since(meta.VersionUnknownOutcomes):
		return cmp.Or(dag.Version8Error(b), err)
	}
	return err
}

// graphRefs is the reference count of a stored graph: the number of jobs and job sources, such as
// schedules, that use it. A transaction counts in memory, and writes the count once.
type graphRefs struct {
	graph  record.GraphHash
	n      uint64
	stored uint64 // the count in the store
}

// Refer increments the reference count of a graph. The first reference stores its encoding b.
func (t *Tx) Refer(h record.GraphHash, b []byte) {
	r := t.refsOf(h)
	if r.n == 0 {
		t.Set(record.KeyGraph(h), b)
	}
	r.n++
}

// Unrefer decrements the reference count of a graph, and deletes the graph at zero.
func (t *Tx) Unrefer(h record.GraphHash) {
	r := t.refsOf(h)
	r.n--
	if r.n == 0 {
		t.Del(record.KeyGraph(h))
	}
}

func (t *Tx) refsOf(h record.GraphHash) *graphRefs {
	if r := t.refs[h]; r != nil {
		return r
	}
	if t.refs == nil {
		t.refs = make(map[record.GraphHash]*graphRefs)
	}
	r := &graphRefs{graph: h}
	if b := t.Get(record.KeyRefs(h)); b != nil {
		r.n = record.DecodeCount("graph references", b)
	}
	r.stored = r.n
	t.refs[h] = r
	t.refList = append(t.refList, r)
	return r
}

func (t *Tx) flushRefs() {
	for _, r := range t.refList {
		switch {
		case r.n > 0 && r.n != r.stored:
			t.Set(record.KeyRefs(r.graph), record.EncodeCount(r.n))
		case r.n == 0 && r.stored > 0:
			t.Del(record.KeyRefs(r.graph))
		}
	}
}

// ReplaceGraph gives a job a valid graph that differs from its own only in options.
func (t *Tx) ReplaceGraph(j *job.Job, encoded []byte) {
	hash := job.GraphHashOf(encoded)
	t.SpendSteps(j)
	t.Refer(hash, encoded)
	t.Unrefer(j.Graph)
	j.Graph = hash
	j.Plan = t.Env.PlanOf(t, hash, j.Namespace)
	j.Dirty = true
}
