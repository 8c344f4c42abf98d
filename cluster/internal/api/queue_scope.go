package api

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A token that is scoped to queues must not put work into other queues, nor change what runs there.
// A request often names only a schedule, a batch or a job, so the leader looks up its queues.
// Viewing, canceling, pausing, retrying and deleting single jobs are not limited.

// anyQueue stands for queues that cannot be known in advance. It is in no token's scope.
const anyQueue = "all queues"

// affectedQueues collects the queues that a call can affect beyond those that it names.
type affectedQueues struct {
	s         *server
	v         *fsm.View
	namespace string
	queues    []string
}

// indirectQueues returns the queues that add finds for a request, if the actor is scoped to queues.
// On a follower it returns nil; the leader checks every call again.
func (s *server) indirectQueues(
	a *authz.Actor, namespace string, add func(*affectedQueues, proto.Message), msg proto.Message,
) []string {
	if _, leading := s.host.Leading(); !leading || add == nil || !a.ScopedToQueues() {
		return nil
	}
	e := &affectedQueues{s: s, namespace: namespace}
	defer func() {
		if e.v != nil {
			_ = e.v.Close()
		}
	}()
	add(e, msg)
	return e.queues
}

func (e *affectedQueues) view() *fsm.View {
	if e.v == nil {
		e.v = e.s.host.Machine().View()
	}
	return e.v
}

// jobQueues is the queue scope of a call that changes what a job runs: all queues of the job's
// graph.
func jobQueues(e *affectedQueues, msg proto.Message) {
	e.addJobByID(msg.(interface{ GetId() string }).GetId())
}

// namedQueues is the queue scope of a call that affects only the queues of its target.
func namedQueues(*affectedQueues, proto.Message) {}

// singleJob is the queue scope of a call that manages the life cycle of the one job that it names.
// That is permitted in any queue.
func singleJob(*affectedQueues, proto.Message) {}

// checkedByHandler is the queue scope of a call whose handler checks the session or the job that it
// acts for.
func checkedByHandler(*affectedQueues, proto.Message) {}

// leasedTask is the queue scope of a call that needs a task's lease and its session's key. The
// queues were checked when the session was opened.
func leasedTask(*affectedQueues, proto.Message) {}

// readOnly is the queue scope of a call that changes nothing, although readers may not make it.
func readOnly(*affectedQueues, proto.Message) {}

// allQueues is the queue scope of a call that can affect any queue.
func allQueues(e *affectedQueues, _ proto.Message) { e.addAny() }

func (e *affectedQueues) addAny() { e.queues = append(e.queues, anyQueue) }

// addGraph adds the queues of a stored graph, with the declarations that would apply to it now.
func (e *affectedQueues) addGraph(encoded []byte) {
	e.addResolvedGraph(e.s.graphs.pinned(encoded, e.namespace, e.s.host.Machine().Declarations()))
}

// addResolvedGraph adds the queues of a graph whose defaults are filled in.
func (e *affectedQueues) addResolvedGraph(encoded []byte) {
	g, err := dag.Decode(encoded)
	if err != nil {
		e.addAny()
		return
	}
	queues, open := g.Reach()
	e.queues = append(e.queues, queues...)
	if open != "" {
		e.addAny()
	}
}

func (e *affectedQueues) addJobByID(text string) {
	if id, err := convert.ParseJobID(text); err == nil {
		e.addJob(id)
	}
}

func (e *affectedQueues) addJob(id fsm.JobID) {
	if namespace, _, err := e.view().JobHead(id); err != nil || namespace != e.namespace {
		return // the handler reports NOT_FOUND
	}
	var encoded bytes.Buffer
	_ = e.view().JobGraph(&encoded, id) // a graph that cannot be read counts as any queue
	e.addResolvedGraph(encoded.Bytes())
}

func (e *affectedQueues) addJobsByKey(idempotencyKey, workflow, uniqueKey string) {
	if idempotencyKey != "" {
		if id, ok := e.view().JobOfKey(e.namespace, idempotencyKey); ok {
			e.addJob(id)
		}
	}
	if uniqueKey != "" {
		for _, id := range e.view().Holders(e.namespace, workflow, uniqueKey) {
			e.addJob(id)
		}
	}
}

func (e *affectedQueues) addBatch(text string) {
	id, err := convert.ParseBatchID(text)
	if err != nil {
		return
	}
	if b, err := e.view().Batch(id); err == nil && b.Namespace == e.namespace {
		for _, graph := range e.view().Callbacks(id) {
			e.addGraph(graph)
		}
	}
}

func (e *affectedQueues) addSchedule(name string) {
	if s, err := e.view().Schedule(e.namespace, name); err == nil && s.Set.GetByName() {
		e.addAny()
	} else if err == nil {
		e.addGraph(s.Set.GetGraph())
	}
}

// addWebhook adds the queues of a source. An endpoint receives the events of the whole namespace.
func (e *affectedQueues) addWebhook(name *apiv1.WebhookName) {
	if name.GetEndpoint() != "" {
		e.addAny()
	}
	if name.GetSource() == "" {
		return
	}
	if s, err := e.view().Source(e.namespace, name.GetSource()); err == nil {
		e.addGraph(s.Graph) // a source that only sends signals has no graph, and counts as any queue
	}
}

// pinQueues returns the queues that a graph's tasks go to, for checking a token's scope. For a
// token that is scoped to queues it also writes them into the graph, so that a later declaration
// cannot move a task out of the scope that was checked.
func (s *server) pinQueues(a *authz.Actor, namespace string, graph *[]byte) []string {
	if !a.ScopedToQueues() {
		return nil
	}
	*graph = s.graphs.pinned(*graph, convert.NamespaceOrDefault(namespace), s.host.Machine().Declarations())
	if s.graphs.check(*graph) == nil {
		if v, _ := s.graphs.lookup(*graph); v.open {
			*graph, _ = dag.ScopePlans(*graph, a.Scope.Queues) // cannot fail: the graph was just checked
		}
	}
	return s.graphs.queues(*graph)
}

// callScope returns the queues to which the durable functions of the caller's jobs are limited, or
// nil. Any task can prove to be a function, so every job gets them.
func (s *server) callScope(ctx context.Context) []string {
	if a := authz.FromContext(ctx); a.ScopedToQueues() {
		return a.Scope.Queues
	}
	return nil
}

// mayReadStep keeps a worker whose token is scoped to queues from reading the journal or the
// checkpoints of a step in another queue. It uses the view that serves the read, on any node.
func mayReadStep(ctx context.Context, v *fsm.View, id, namespace, step string) error {
	a := authz.FromContext(ctx)
	if !a.ScopedToQueues() || a.Role != fsm.RoleWork {
		return nil
	}
	job, err := existingJob(v, id, namespace)
	if err != nil {
		return err
	}
	queue, err := v.QueueOfStep(job, step)
	if err != nil {
		return err
	}
	at := &authz.Target{Namespace: convert.NamespaceOrDefault(namespace), Queues: []string{queue}}
	if r := a.Check(authz.Rule{Roles: authz.Work, Scope: authz.Namespace}, at); r != nil {
		return r
	}
	return nil
}
