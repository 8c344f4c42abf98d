package api

import (
	"fmt"
	"slices"
	"sync"

	"github.com/fanfold/fanfold/cluster/offers"
	"github.com/fanfold/fanfold/cluster/plainjson"
	"github.com/fanfold/fanfold/dag"
)

// graphCache remembers which graphs have been found right or wrong, by content. A client sends the
// same graph with every job; decoding it each time would cost more than the rest of the call. It
// keeps two generations: what is used stays, what is not is forgotten when the younger is full.
type graphCache struct {
	mu         sync.Mutex // guards what follows
	young, old map[string]verdict
	bytes      int // of the keys of young
}

// verdict is what is known of a graph.
type verdict struct {
	err    error         // what is wrong with it
	needs  []offers.Need // the first needsMax
	queues []string      // of its steps
	open   bool          // it has an expand step without a scope

	pinning pinning // the latest
}

// needsMax bounds what is said about one job.
const needsMax = 10

const (
	graphCacheEntries = 512
	graphCacheBytes   = 8 << 20
)

func newGraphCache() *graphCache {
	return &graphCache{young: map[string]verdict{}, old: map[string]verdict{}}
}

func graphTooLarge(graph []byte) error {
	return tooLarge("the graph is %d bytes; the maximum is %d: use child workflows, or map over items", len(graph), dag.MaxEncoded)
}

// check decodes a graph, unless it has done so lately.
func (c *graphCache) check(graph []byte) error {
	switch {
	case len(graph) == 0:
		return invalid("a job needs a graph; the SDK builds one from a workflow")
	case len(graph) > dag.MaxEncoded:
		return graphTooLarge(graph)
	}
	if v, known := c.lookup(graph); known {
		return v.err
	}
	var v verdict
	if g, err := dag.Decode(graph); err != nil {
		v.err = invalid("the graph is not right: %s%s", fmt.Sprintf("%.4096s", err.Error()), plainjson.Meant(err))
	} else {
		needs := offers.Of(g)
		v.needs = slices.Clone(needs[:min(len(needs), needsMax)])
		queues, open := g.Reach()
		v.queues, v.open = queues, open != ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remember(string(graph), v)
	return v.err
}

// queues are those that a graph's tasks go to; none of one that is wrong.
func (c *graphCache) queues(graph []byte) []string {
	if len(graph) == 0 || c.check(graph) != nil {
		return nil
	}
	known, _ := c.lookup(graph)
	return known.queues
}

func (c *graphCache) lookup(graph []byte) (v verdict, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v, known = c.young[string(graph)]; known {
		return v, true
	}
	if v, known = c.old[string(graph)]; known {
		c.remember(string(graph), v)
	}
	return v, known
}

func (c *graphCache) remember(graph string, v verdict) {
	if len(c.young) >= graphCacheEntries || c.bytes+len(graph) > graphCacheBytes {
		c.old, c.young, c.bytes = c.young, map[string]verdict{}, 0
	}
	c.young[graph] = v
	c.bytes += len(graph)
}
