package api

import (
	"bytes"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A token that is scoped to queues must not put work into other queues, nor change what runs there.
// A request often names only a schedule, a batch or a job, so the leader looks up what that leads to.
// Viewing, canceling, pausing, retrying and deleting jobs are not limited.

// anyQueue stands for the queues of an effect that cannot be known in advance. No token has it.
const anyQueue = "all queues"

// effects collects the queues that a call can affect beyond those that it names.
type effects struct {
	s         *server
	v         *fsm.View
	namespace string
	queues    []string
}

// reachedQueues lists them. It knows only on the leader, which checks every call again.
func (s *server) reachedQueues(a *actor, namespace string, add func(*effects, proto.Message), msg proto.Message) []string {
	if _, leading := s.h.Leading(); !leading || add == nil || !a.scopedToQueues() {
		return nil
	}
	e := &effects{s: s, namespace: namespace}
	defer func() {
		if e.v != nil {
			_ = e.v.Close()
		}
	}()
	add(e, msg)
	return e.queues
}

func (e *effects) view() *fsm.View {
	if e.v == nil {
		e.v = e.s.h.Machine().View()
	}
	return e.v
}

// jobQueues is the queue scope of a call that changes what a job runs: all queues of the job's graph.
func jobQueues(e *effects, msg proto.Message) {
	e.jobNamed(msg.(interface{ GetId() string }).GetId())
}

// allQueues is the queue scope of a call that can affect any queue.
func allQueues(e *effects, _ proto.Message) { e.addAny() }

func (e *effects) addAny() { e.queues = append(e.queues, anyQueue) }

// graph adds the queues of a stored graph, with the declarations that would apply to it now.
func (e *effects) graph(encoded []byte) {
	e.resolved(e.s.graphs.pinned(encoded, e.namespace, e.s.h.Machine().Declarations()))
}

// resolved adds the queues of a graph whose defaults are filled in.
func (e *effects) resolved(encoded []byte) {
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

func (e *effects) jobNamed(text string) {
	if id, err := jobIDOf(text); err == nil {
		e.job(id)
	}
}

func (e *effects) job(id fsm.JobID) {
	if namespace, _, err := e.view().JobHead(id); err != nil || namespace != e.namespace {
		return // the call itself says so
	}
	var encoded bytes.Buffer
	_ = e.view().JobGraph(&encoded, id) // a graph that cannot be read counts as any queue
	e.resolved(encoded.Bytes())
}

func (e *effects) keyed(idempotencyKey, workflow, uniqueKey string) {
	if idempotencyKey != "" {
		if id, ok := e.view().JobOfKey(e.namespace, idempotencyKey); ok {
			e.job(id)
		}
	}
	if uniqueKey != "" {
		for _, id := range e.view().Holders(e.namespace, workflow, uniqueKey) {
			e.job(id)
		}
	}
}

func (e *effects) batch(text string) {
	id, err := batchIDOf(text)
	if err != nil {
		return
	}
	if b, err := e.view().Batch(id); err == nil && b.Namespace == e.namespace {
		for _, graph := range e.view().Callbacks(id) {
			e.graph(graph)
		}
	}
}

func (e *effects) schedule(name string) {
	if s, err := e.view().Schedule(e.namespace, name); err == nil {
		e.graph(s.Set.GetGraph())
	}
}

func (e *effects) source(name *apiv1.WebhookName) {
	if name.GetSource() == "" {
		return
	}
	if s, err := e.view().Source(e.namespace, name.GetSource()); err == nil {
		e.graph(s.Graph) // one that only sends signals has none, and so counts as any queue
	}
}

// isBackupTask reports whether a token with the role backup may run a task.
func isBackupTask(name string) bool {
	rest, ok := strings.CutPrefix(name, "backup")
	return ok && (rest == "" || strings.ContainsAny(rest[:1], "._/-"))
}
