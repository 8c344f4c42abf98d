package txn

import (
	"sync"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lru"
	"github.com/fanfold/fanfold/fsm/record"
)

// The caches evict their least recently used entries. Replicas have different things cached, so a
// cache must change neither an entry's effect nor what it spends of its budget.

const (
	// GraphCacheBytes limits each of the caches of graphs: submitted graphs, graphs with task
	// defaults, plans, and the graphs of readers.
	GraphCacheBytes = 64 << 20
	// listCacheBytes limits the open lists of maps, folds and child steps.
	listCacheBytes = 64 << 20
	// jobCacheMax and jobCacheSteps limit the jobs that stay decoded after a commit. A step takes
	// about 100 bytes.
	jobCacheMax   = 4096
	jobCacheSteps = 200_000
	// largeJobSteps is the size from which a job is evicted in order of use. Large jobs fill less
	// than half of the cache.
	largeJobSteps = 100
)

// Caches are those of Apply, except for the jobs.
type Caches struct {
	Plans   *lru.Cache[job.PlanKey, *job.Plan]
	decoded *lru.Cache[record.GraphHash, *dag.Graph]
	Lists   *lru.Cache[record.TaskRef, *dag.List]
	floors  floors

	Resolutions    *lru.Cache[ResolutionKey, *Resolution]
	LastResolution *Resolution
}

func NewCaches(o *Options) Caches {
	graphs := o.Scaled(GraphCacheBytes)
	return Caches{
		Plans:   lru.New[job.PlanKey, *job.Plan](graphs),
		decoded: lru.New[record.GraphHash, *dag.Graph](graphs),
		Lists:   lru.New[record.TaskRef, *dag.List](o.Scaled(listCacheBytes)),

		Resolutions: lru.New[ResolutionKey, *Resolution](graphs),
	}
}

// GraphBytes estimates the memory of a decoded graph or its plan.
func GraphBytes(g *dag.Graph, encoded []byte) int { return 2*len(encoded) + 1024*g.Len() }

// GraphCache holds decoded graphs for readers outside of Apply.
type GraphCache struct {
	mu     sync.Mutex // guards what follows
	Graphs *lru.Cache[record.GraphHash, *dag.Graph]
}

// Init sizes the cache. It must be called before Get.
func (c *GraphCache) Init(o *Options) {
	c.Graphs = lru.New[record.GraphHash, *dag.Graph](o.Scaled(GraphCacheBytes))
}

// Get returns a stored graph.
func (c *GraphCache) Get(r job.Reader, h record.GraphHash) *dag.Graph {
	c.mu.Lock()
	g := c.Graphs.Get(h)
	c.mu.Unlock()
	if g != nil {
		return g
	}
	encoded := r.MustGet(record.KeyGraph(h))
	g, err := dag.Decode(encoded)
	record.Must(err)
	if d, ok := r.(job.Committed); ok && d.Did != nil {
		d.Did.Steps += g.Len()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Graphs.Put(h, g, GraphBytes(g, encoded))
	return g
}

// TrimJobs evicts jobs after a commit, when none has unwritten changes.
//
// Small jobs are dropped all at once: evicting them one by one costs bulk submissions a tenth of
// their rate. At least half a cache of other jobs passes between two drops, so decoding a small job
// again adds only a constant factor.
func (m *Env) TrimJobs(t *Tx) {
	for _, j := range t.Loaded {
		if len(j.Steps) >= largeJobSteps && j.Links.Steps == 0 {
			m.JobOrder.Use(j)
		}
	}
	for _, j := range t.Jobs {
		if j.Purged {
			m.evictJob(j)
		} else if len(j.Steps) >= largeJobSteps {
			m.JobOrder.Use(j)
		}
	}
	for m.JobOrder.Steps > jobCacheSteps {
		m.evictJob(m.JobOrder.Oldest)
	}
	if len(m.Jobs) > jobCacheMax {
		clear(m.Jobs)
		for j := m.JobOrder.Oldest; j != nil; j = j.Links.Newer {
			m.Jobs[j.ID] = j
		}
	}
}

func (m *Env) evictJob(j *job.Job) {
	m.JobOrder.Remove(j)
	if m.Jobs[j.ID] == j { // a new job may have taken the ID of a purged one
		delete(m.Jobs, j.ID)
	}
}
