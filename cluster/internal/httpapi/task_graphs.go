package httpapi

import (
	"sync"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
)

// maxTaskGraphs limits taskGraphs. A graph and its shape take at most about 2 KB.
const maxTaskGraphs = 1024

// taskShape is all that the graph of a single task depends on.
type taskShape struct {
	task, queue string
	timeoutMS   int64
	maxAttempts uint32
	atMostOnce  bool
}

// taskGraphs caches encoded graphs, because building one is a fourth of the work for a submission.
// The zero value is empty. It is safe for concurrent use.
type taskGraphs struct {
	mu      sync.Mutex
	encoded map[taskShape][]byte
}

// of returns the graph of a task. The caller must not modify it.
func (g *taskGraphs) of(shape taskShape) ([]byte, error) {
	g.mu.Lock()
	encoded := g.encoded[shape]
	g.mu.Unlock()
	if encoded != nil {
		return encoded, nil
	}
	encoded, err := shape.build()
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.encoded == nil || len(g.encoded) >= maxTaskGraphs {
		g.encoded = make(map[taskShape][]byte)
	}
	g.encoded[shape] = encoded
	return encoded, nil
}

func (s taskShape) build() ([]byte, error) {
	options := dag.Options{
		Queue: s.queue, TimeoutMS: s.timeoutMS, Retry: dag.Retry{MaxAttempts: s.maxAttempts}, AtMostOnce: s.atMostOnce,
	}
	b := dag.NewBuilder(s.task)
	b.Output(b.Task(s.task, dag.Step{Task: s.task, Input: dag.Input(), Options: options}))
	graph, err := b.Build()
	if err != nil {
		return nil, invalid("%.1000v", wording.Error(err))
	}
	return dag.Encode(graph), nil
}
