package api

import (
	"fmt"
	"slices"
	"sync"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
)

// graphCache caches the validation of graphs, keyed by their encoding. A client sends the same
// graph with every job, and decoding it would cost more than the rest of the call. There are two
// generations: a hit moves to the young one, and the old one is dropped when the young one is full.
type graphCache struct {
	mu         sync.Mutex // guards the fields below
	young, old map[string]graphInfo
	bytes      int // the size of young
}

// graphInfo is what the cache knows about a graph.
type graphInfo struct {
	err    error // why the graph is invalid
	name   string
	needs  []statusview.Need // the first needsMax tasks that it needs workers for
	queues []string          // of its steps
	open   bool              // it has an expand step without a scope

	pinned pinnedGraph // the latest result of pinned
}

// needsMax limits the warnings about one job.
const needsMax = 10

const (
	graphCacheEntries = 512
	graphCacheBytes   = 8 << 20
)

func newGraphCache() *graphCache {
	return &graphCache{young: map[string]graphInfo{}, old: map[string]graphInfo{}}
}

func graphTooLarge(graph []byte) error {
	return convert.TooLarge("the graph is %d bytes; the maximum is %d: use child workflows, or map over items",
		len(graph), dag.MaxEncoded)
}

// check validates a graph, using the cached result if there is one.
func (c *graphCache) check(graph []byte) error {
	switch {
	case len(graph) == 0:
		return convert.Invalid("a job needs a graph; the SDK builds one from a workflow")
	case len(graph) > dag.MaxEncoded:
		return graphTooLarge(graph)
	}
	if v, known := c.lookup(graph); known {
		return v.err
	}
	var v graphInfo
	if err := fsm.CheckGraphLists(graph); err != nil {
		v.err = convert.Invalid("the graph is not right: %v", err)
	} else if g, err := dag.Decode(graph); err != nil {
		v.err = convert.Invalid("the graph is not right: %s%s", fmt.Sprintf("%.4096s", wording.Error(err)), wording.SuggestField(err))
	} else {
		needs := statusview.NeedsOf(g)
		v.needs = slices.Clone(needs[:min(len(needs), needsMax)])
		queues, open := g.Reach()
		v.name, v.queues, v.open = g.Name, queues, open != ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remember(string(graph), v)
	return v.err
}

// queues returns the queues of a graph's tasks, or nil if the graph is invalid.
func (c *graphCache) queues(graph []byte) []string {
	if len(graph) == 0 || c.check(graph) != nil {
		return nil
	}
	known, _ := c.lookup(graph)
	return known.queues
}

func (c *graphCache) lookup(graph []byte) (v graphInfo, known bool) {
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

// remember adds an entry to the young generation. The caller holds mu.
func (c *graphCache) remember(graph string, v graphInfo) {
	if len(c.young) >= graphCacheEntries || c.bytes+len(graph) > graphCacheBytes {
		c.old = c.young
		c.young = map[string]graphInfo{}
		c.bytes = 0
	}
	c.young[graph] = v
	c.bytes += len(graph)
}

// pinnedGraph is a graph whose queues have been filled in, for one namespace and one set of
// declarations.
type pinnedGraph struct {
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
	if v.pinned.declarations == d && v.pinned.namespace == namespace {
		return v.pinned.graph
	}
	pinned, err := dag.PinQueues(graph, d.In(namespace))
	if err != nil {
		return graph
	}
	v.pinned = pinnedGraph{namespace, d, pinned}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += len(pinned)
	c.remember(string(graph), v)
	return pinned
}
