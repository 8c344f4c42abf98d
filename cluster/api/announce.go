package api

import (
	"context"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// announcementOf translates what a Hello says beyond its session. It returns nil for a worker that
// announces nothing.
func announcementOf(ctx context.Context, h *apiv1.Hello) (*fsmpb.Announce, error) {
	c := &fsmpb.Announce{Isolate: h.GetIsolate(), Scoped: actorOf(ctx).scopedToQueues()}
	for _, k := range h.GetKinds() {
		options := []byte(k.GetDefaults())
		if len(options) == 0 {
			continue
		}
		if k.GetDefaults() != "{}" {
			o, err := dag.ParseDefaults(options)
			if err != nil {
				return nil, invalid("the defaults of task %q are invalid: %.1024v", k.GetName(), err)
			}
			options = dag.EncodeDefaults(o)
		}
		c.Defaults = append(c.Defaults, &fsmpb.TaskDefaults{Task: k.GetName(), Options: options})
	}
	if !c.Isolate && c.Defaults == nil {
		return nil, nil
	}
	return c, nil
}

func (s *server) announces() bool { return s.h.Machine().Version() >= fsm.VersionAnnounce }

func (s *server) hasAnnounced(session uint64) bool {
	v := s.h.Machine().View()
	defer v.Close()
	return v.Announced(session)
}

// announceLate announces a worker that connected before the cluster's upgrade was finished.
func (w *working) announceLate(ctx context.Context) error {
	if w.unannounced == nil || !w.s.announces() {
		return nil
	}
	c := w.unannounced
	w.unannounced = nil
	return w.out.Announce(ctx, c)
}

// withDeclaredQueues adds to a worker's tasks the queue that the cluster remembers for each.
func (s *server) withDeclaredQueues(w *apiv1.Worker) *apiv1.Worker {
	declared := s.h.Machine().Declarations().In(w.Namespace)
	for _, k := range w.Kinds {
		if o, _ := declared(k.Name); o.Queue != "" {
			k.Defaults = string(dag.EncodeDefaults(dag.Options{Queue: o.Queue}))
		}
	}
	return w
}

// fillNoDefaults copies the options that a submission keeps free of task defaults.
func fillNoDefaults(out *fsmpb.JobOptions, o *apiv1.JobOptions) {
	for _, name := range dag.OptionalDefaults {
		if slices.Contains(o.GetNoDefaults(), name) {
			out.NoDefaults = append(out.NoDefaults, name)
		}
	}
}

func (a *actor) scopedToQueues() bool { return a != nil && len(a.bound.Queues) > 0 }

// pinQueues returns the queues that a graph's tasks go to, for checking a token's scope. For a token
// that is scoped to queues it also writes them into the graph, so that a later declaration cannot
// move a task out of the scope that was checked.
func (s *server) pinQueues(a *actor, namespace string, graph *[]byte) []string {
	if !a.scopedToQueues() {
		return nil
	}
	if s.announces() {
		*graph = s.graphs.pinned(*graph, namespaceOr(namespace), s.h.Machine().Declarations())
		if s.graphs.check(*graph) == nil {
			if v, _ := s.graphs.lookup(*graph); v.open {
				*graph, _ = dag.ScopePlans(*graph, a.bound.Queues) // it has just been decoded
			}
		}
	}
	return s.graphs.queues(*graph)
}

// pinning is a graph with the queues that it had in one namespace under some declarations.
type pinning struct {
	namespace    string
	declarations *fsm.Declarations
	graph        []byte
}

// pinned is dag.PinQueues with a cache. It returns an invalid graph as it is.
func (c *graphCache) pinned(graph []byte, namespace string, d *fsm.Declarations) []byte {
	v, known := c.lookup(graph)
	if !known && c.check(graph) == nil {
		v, known = c.lookup(graph)
	}
	if !known || v.err != nil {
		return graph
	}
	if v.pinning.declarations == d && v.pinning.namespace == namespace {
		return v.pinning.graph
	}
	pinned, err := dag.PinQueues(graph, d.In(namespace))
	if err != nil {
		return graph
	}
	v.pinning = pinning{namespace, d, pinned}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += len(pinned)
	c.remember(string(graph), v)
	return pinned
}
