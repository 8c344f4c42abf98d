package sdk

import (
	"bytes"
	"container/list"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/fanfold/fanfold/dag"
)

// submitOption applies the option to every step of the job, overriding the graph. The job gets a
// rewritten graph, which the cluster stores once for each combination of graph and options.
func (o AnyOption) submitOption(s *submitSettings) { s.override = append(s.override, o) }

// overridden returns the graph with the options of a submission applied.
func overridden(graph []byte, opts []func(*settings)) ([]byte, error) {
	return (&submitSettings{override: opts}).overridden(graph)
}

// overridden also notes which options the submission sets to none.
func (sub *submitSettings) overridden(graph []byte) ([]byte, error) {
	opts := sub.override
	if len(opts) == 0 {
		return graph, nil
	}
	zero, full := settings{}, settings{options: everyOption}
	for _, o := range opts {
		o(&zero)
		o(&full)
	}
	if len(zero.errs) > 0 {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, errors.Join(zero.errs...))
	}
	if len(zero.unset) > 0 {
		noDefaults(zero.unset)(sub)
	}
	// Functions cannot be compared, so the cache key is their effect on empty and on full options.
	effect, err := json.Marshal([]dag.Options{zero.options, full.options})
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(append(append(bytes.Clone(effect), 0), graph...))
	if out, ok := overrides.get(key); ok {
		return out, nil
	}
	g, err := dag.Decode(graph)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	queues := queuesOf(g)
	for i := range g.Steps {
		step := &g.Steps[i]
		if q := zero.options.Queue; q != "" {
			if err := moveQueue(step, q, queues); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
			}
		}
		s := settings{options: step.Options}
		for _, o := range opts {
			o(&s)
		}
		if step.Kind != dag.StepTask {
			s.options.QueueWaitMS, s.options.PartitionBy = step.Options.QueueWaitMS, step.Options.PartitionBy
		}
		step.Options = s.options
	}
	_, out, err := encodeGraph(g)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	overrides.put(key, out)
	return out, nil
}

// everyOption has a nonzero value in each field that a submit option can set.
var everyOption = dag.Options{
	Queue: "-", Priority: 1, PartitionBy: "/", TimeoutMS: 1, HardTimeoutMS: 1, HeartbeatMS: 1, QueueWaitMS: 1,
	Retry: dag.Retry{MaxAttempts: 1, CrashLimit: 1, FirstMS: 1, FactorMilli: 1000, CapMS: 1, JitterPercent: 1, DeadlineMS: 1,
		PermanentOn: []string{"-"}, DiscardOn: []string{"-"}},
}

// overrideCache caches rewritten graphs: an application submits many jobs with few sets of options.
type overrideCache struct {
	mu     sync.Mutex // guards what follows
	graphs map[[32]byte]*list.Element
	byUse  list.List // of *cachedGraph, most recently used first
	bytes  int
}

type cachedGraph struct {
	key   [32]byte
	graph []byte
}

// The cache evicts the least recently used graphs to stay within a number and a total size.
const (
	overridesMax   = 256
	overridesBytes = 16 << 20
)

var overrides overrideCache

func (c *overrideCache) get(key [32]byte) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.graphs[key]
	if e == nil {
		return nil, false
	}
	c.byUse.MoveToFront(e)
	return e.Value.(*cachedGraph).graph, true
}

func (c *overrideCache) put(key [32]byte, graph []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.graphs == nil {
		c.graphs = make(map[[32]byte]*list.Element)
	}
	if c.graphs[key] != nil {
		return
	}
	c.graphs[key] = c.byUse.PushFront(&cachedGraph{key, graph})
	c.bytes += len(graph)
	for c.bytes > overridesBytes || len(c.graphs) > overridesMax {
		oldest := c.byUse.Remove(c.byUse.Back()).(*cachedGraph)
		delete(c.graphs, oldest.key)
		c.bytes -= len(oldest.graph)
	}
}
