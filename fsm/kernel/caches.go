package kernel

import (
	"sync"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/lru"
	"github.com/fanfold/fanfold/fsm/record"
)

// The caches evict their least recently used entries. Replicas have different things cached, so a
// cache must change neither an entry's effect nor what it spends of its budget.

const (
	// graphCacheBytes limits each of the caches of graphs: submitted graphs, graphs with task
	// defaults, plans, and the graphs of readers.
	graphCacheBytes = 64 << 20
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

// caches are those of Apply, except for the jobs.
type caches struct {
	plans   *lru.Cache[planKey, *Plan]
	decoded *lru.Cache[record.GraphHash, *dag.Graph]
	lists   *lru.Cache[record.TaskRef, *dag.List]
	floors  floors

	resolutions    *lru.Cache[resolutionKey, *resolution]
	lastResolution *resolution
}

func newCaches(o *Options) caches {
	graphs := o.Scaled(graphCacheBytes)
	return caches{
		plans:   lru.New[planKey, *Plan](graphs),
		decoded: lru.New[record.GraphHash, *dag.Graph](graphs),
		lists:   lru.New[record.TaskRef, *dag.List](o.Scaled(listCacheBytes)),

		resolutions: lru.New[resolutionKey, *resolution](graphs),
	}
}

// graphBytes estimates the memory of a decoded graph or its plan.
func graphBytes(g *dag.Graph, encoded []byte) int { return 2*len(encoded) + 1024*g.Len() }

// graphCache holds decoded graphs for readers outside of Apply.
type graphCache struct {
	mu     sync.Mutex // guards what follows
	graphs *lru.Cache[record.GraphHash, *dag.Graph]
}

// Get returns a stored graph.
func (c *graphCache) Get(r reader, h record.GraphHash) *dag.Graph {
	c.mu.Lock()
	g := c.graphs.Get(h)
	c.mu.Unlock()
	if g != nil {
		return g
	}
	encoded := r.MustGet(record.KeyGraph(h))
	g, err := dag.Decode(encoded)
	record.Must(err)
	if d, ok := r.(disk); ok && d.did != nil {
		d.did.Steps += g.Len()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.graphs.Put(h, g, graphBytes(g, encoded))
	return g
}

// jobOrder lists the large cached jobs by their last use. The links are in the jobs, so caching a job
// allocates nothing.
type jobOrder struct {
	oldest, newest *Job
	steps          int
}

// jobLinks is a job's place in jobOrder.
type jobLinks struct {
	older, newer *Job
	steps        int // 0: not listed
}

func (o *jobOrder) remove(j *Job) {
	l := j.links
	if l.steps == 0 {
		return
	}
	if l.older != nil {
		l.older.links.newer = l.newer
	} else {
		o.oldest = l.newer
	}
	if l.newer != nil {
		l.newer.links.older = l.older
	} else {
		o.newest = l.older
	}
	o.steps -= l.steps
	j.links = jobLinks{}
}

func (o *jobOrder) use(j *Job) {
	o.remove(j)
	j.links = jobLinks{older: o.newest, steps: len(j.Steps)}
	if o.newest != nil {
		o.newest.links.newer = j
	} else {
		o.oldest = j
	}
	o.newest = j
	o.steps += j.links.steps
}

// trimJobs evicts jobs after a commit, when none has unwritten changes.
//
// Small jobs are dropped all at once: evicting them one by one costs bulk submissions a tenth of
// their rate. At least half a cache of other jobs passes between two drops, so decoding a small job
// again adds only a constant factor.
func (m *Machine) trimJobs(t *Tx) {
	for _, j := range t.loaded {
		if len(j.Steps) >= largeJobSteps && j.links.steps == 0 {
			m.jobOrder.use(j)
		}
	}
	for _, j := range t.Jobs {
		if j.Purged {
			m.evictJob(j)
		} else if len(j.Steps) >= largeJobSteps {
			m.jobOrder.use(j)
		}
	}
	for m.jobOrder.steps > jobCacheSteps {
		m.evictJob(m.jobOrder.oldest)
	}
	if len(m.Jobs) > jobCacheMax {
		clear(m.Jobs)
		for j := m.jobOrder.oldest; j != nil; j = j.links.newer {
			m.Jobs[j.ID] = j
		}
	}
}

func (m *Machine) evictJob(j *Job) {
	m.jobOrder.remove(j)
	if m.Jobs[j.ID] == j { // a new job may have taken the ID of a purged one
		delete(m.Jobs, j.ID)
	}
}

// list is inputList, kept between the shards of a step so that each reads on where the last one
// stopped.
func (t *Tx) list(j *Job, step uint32) (*dag.List, error) {
	key := j.Ref(step)
	if l := t.M.lists.Get(key); l != nil {
		return l, nil
	}
	t.flushGroups(j) // a list of a map's results takes its length from the map's group
	src := &sizedSource{source: j.source(t.M, liveReader{t.M}), bytes: 2 * ChunkBytes}
	l, err := dag.NewList(src.listOf(step), src)
	if err == nil {
		t.M.lists.Put(key, l, src.bytes)
	}
	return l, err
}

// sizedSource estimates the memory of a list from the document that it has opened last. A list
// over a blob or over a map's results holds about one chunk and a window.
type sizedSource struct {
	source
	bytes int
}

func (s *sizedSource) Document(e *dag.Expr) (dag.Document, error) {
	doc, err := s.source.Document(e)
	if _, chunked := doc.(*blobDoc); err == nil && !chunked {
		s.bytes = 16<<10 + 2*int(doc.Size())
	}
	return doc, err
}
