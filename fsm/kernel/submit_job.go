package kernel

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// SubmitJob creates a job and makes its first steps runnable. Proposed for Client.Submit.
//
// Refusals: INVALID (id, namespace, key, graph, input), TOO_LARGE, NOT_FOUND (blob), TYPE_MISMATCH,
// CONFLICT (the id or the key belongs to a job with another workflow or input), EXISTS (a unique key is held
// and its policy is to reject). With a unique key the answer may be another job: Existing.
// Again: the same id, or key, with the same workflow and input answers Existing and changes nothing (repeated.go).
func SubmitJob(t *Tx, c *fsmpb.SubmitJob, from Origin) Answer {
	id, ok := record.JobIDOf(c.Job)
	if !ok {
		return No(CodeInvalid, "a job id has 16 bytes that are not all zero (a ULID)")
	}
	if !ValidName(c.Namespace) {
		return No(CodeInvalid, "the namespace is 1 to 255 bytes without control characters")
	}
	if c.Key != "" && !ValidName(c.Key) {
		return No(CodeInvalid, "the idempotency key is at most 255 bytes without control characters")
	}
	hash := t.M.GraphHash(c.Graph)
	if a, done := t.submitted(id, hash, c); done {
		return a
	}
	graph, err := t.Graph(hash, c.Graph)
	if err != nil {
		if from == OfCluster && !t.Since(VersionWording) { // the text of a rejected plan is stored
			err = cmp.Or(dag.Version4Error(c.Graph), err)
		}
		return No(CodeInvalid, "the graph cannot be used: %v", err)
	}
	opts, err := ParseOptions(c.Options)
	if err != nil {
		return No(CodeInvalid, "the options cannot be read: %v", err)
	}
	if graph.Internal() && len(opts.UndoOf) == 0 {
		return No(CodeInvalid, "the graph cannot be used: the step kind %s is reserved for compensation jobs", dag.StepCompensate)
	}
	input, r := t.CheckValue(c.Input, id)
	if r != nil {
		return Answer{Refusal: r}
	}
	if r := t.mayBind(c.Namespace, opts.GetVersion()); r != nil {
		return Answer{Refusal: r}
	}
	if r := t.CheckKinds(graph, c.Namespace); r != nil {
		return Answer{Refusal: r}
	}
	if r := t.resolve(c.Namespace, hash, graph, opts); r != nil {
		// Callers may keep c to submit it again later, under the defaults of that time.
		submittedGraph, submittedOptions := c.Graph, c.Options
		defer func() { c.Graph, c.Options = submittedGraph, submittedOptions }()
		if c.Options, opts = r.withJobTimeout(c.Options, opts); r.graph != nil {
			c.Graph, graph, hash = r.encoded, r.graph, r.hash
		}
	}
	plan := t.M.plans.Get(planKey{hash, c.Namespace})
	if plan == nil { // else its names are there
		if r := t.M.CheckNames(c.Namespace, QueuesOf(graph), KindsOf(graph)); r != nil {
			return Answer{Refusal: r}
		}
	}

	if a, done := t.M.features.Admit(t, id, c, opts, from); done {
		return a
	}

	t.Refer(hash, c.Graph)
	if plan == nil {
		plan = t.M.newPlan(planKey{hash, c.Namespace}, graph, c.Graph)
	}
	// The job outlives the log entry that c may be a part of (hot.go).
	j := &Job{
		ID: id, Namespace: plan.namespace, Graph: hash, State: record.JobRunning, CreatedMS: t.Now,
		NotBefore: c.NotBeforeMs, RetainMS: c.RetainMs, Key: strings.Clone(c.Key), Raw: bytes.Clone(c.Options), Opts: opts,
		Bytes: input.Size(), Left: uint32(graph.Len()), Steps: make([]Step, graph.Len()), Dirty: true, Listed: true, Plan: plan,
		once: plan.once && t.Since(VersionAnnounce),
	}
	t.M.Did.Steps += len(j.Steps)
	t.SpendJob(j)
	t.setStart(j)
	for i := range j.Steps {
		j.Steps[i].set(j.Ref(uint32(i)), record.TaskBlocked)
		j.Steps[i].Waiting = uint32(len(graph.Dependencies(dag.StepID(i))))
		j.touch(uint32(i))
	}
	kinds(graph, func(name, types string) {
		k := t.M.Names.kind(j.Namespace, name)
		k.live++
		t.M.useTypes(k, types)
		t.M.Names.touchKind(k)
	})
	t.bind(j)
	t.M.Jobs[id] = j
	t.M.recent.add(id)
	t.Jobs = append(t.Jobs, j)
	t.loaded = append(t.loaded, j)
	t.SetInput(j, input)
	t.Claim(input, j)
	t.rememberKey(c, hash, graph.Name, id)
	t.M.State.JobsSubmitted++
	t.Saw(j)
	t.M.features.JobCreated(t, j)
	t.Start(j)
	return Answer{Job: id, State: j.State}
}

// submitted answers a submission whose id or key is known.
func (t *Tx) submitted(id record.JobID, hash record.GraphHash, c *fsmpb.SubmitJob) (Answer, bool) {
	var j *Job
	if !t.M.recent.lacks(id) {
		j = t.Job(id)
	}
	if j == nil {
		return t.submittedByKey(hash, c)
	}
	if t.Since(VersionRepeats) {
		return t.repeatsJob(j, hash, c), true
	}
	same := j.Graph == hash && j.Namespace == c.Namespace
	// The input of a debounced job is that of its last submission, and a person may have changed it.
	changed := j.alters || j.Opts.Unique.GetMode() == fsmpb.Unique_DEBOUNCE
	if !same || !changed && !j.InputOf(t, j.ID).isThat(c.Input) {
		return No(CodeConflict, "job %s exists with this id and another graph or input: choose a new one", j.ID), true
	}
	return Answer{Job: j.ID, Existing: true, State: j.State}, true
}

// GraphHash is GraphHashOf for submissions, of which many in a row have the same graph: to compare is a hundredth of the
// price of the sum.
func (m *Machine) GraphHash(graph []byte) record.GraphHash {
	if len(graph) == 0 || !bytes.Equal(graph, m.lastGraph) {
		if r := m.lastResolution; r != nil && r.graph != nil && bytes.Equal(graph, r.encoded) {
			return r.hash // features see the graph with its defaults
		}
		m.lastGraph, m.lastHash = bytes.Clone(graph), GraphHashOf(graph)
	}
	return m.lastHash
}

func GraphHashOf(graph []byte) record.GraphHash {
	sum := sha256.Sum256(graph)
	return record.GraphHash(sum[:16])
}

// CheckKinds refuses a graph whose tasks are in use with other types.
func (t *Tx) CheckKinds(g *dag.Graph, namespace string) (r *Refusal) {
	kinds(g, func(name, types string) {
		if r == nil {
			r = t.M.checkTypes(namespace, name, types)
		}
	})
	return r
}

// Graph decodes a submitted graph, or finds it decoded.
func (t *Tx) Graph(h record.GraphHash, b []byte) (*dag.Graph, error) {
	if g := t.M.decoded.Get(h); g != nil {
		return g, nil
	}
	g, err := dag.Decode(b)
	if err == nil && !t.Since(Version) {
		err = g.ForVersion(t.M.State.version, b)
	}
	if err != nil {
		return nil, t.GraphError(err)
	}
	t.M.decoded.Put(h, g, graphBytes(g, b))
	t.M.Did.Steps += g.Len()
	return g, nil
}

// graphRefs is how many jobs and sources use a graph. A call counts in memory, and writes once.
type graphRefs struct {
	graph record.GraphHash
	n     uint64
	was   uint64 // stored
}

// Refer counts one more job that uses a graph, and stores the graph with the first.
func (t *Tx) Refer(h record.GraphHash, b []byte) {
	r := t.refsOf(h)
	if r.n == 0 {
		t.Set(record.KeyGraph(h), b)
	}
	r.n++
}

// Unrefer counts one less; the last one removes the graph.
func (t *Tx) Unrefer(h record.GraphHash) {
	r := t.refsOf(h)
	if r.n--; r.n == 0 {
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
	r.was = r.n
	t.refs[h] = r
	t.heldRefs = append(t.heldRefs, r)
	return r
}

func (t *Tx) flushRefs() {
	for _, r := range t.heldRefs {
		switch {
		case r.n > 0 && r.n != r.was:
			t.Set(record.KeyRefs(r.graph), record.EncodeCount(r.n))
		case r.n == 0 && r.was > 0:
			t.Del(record.KeyRefs(r.graph))
		}
	}
}
