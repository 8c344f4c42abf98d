package s3

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// The gate's limit stays between minRequests and openGate. At openGate it admits any number.
	minRequests = 2
	openGate    = 256
	// A throttled request lowers the limit by throttleStep, and any other raises it by successStep.
	// So the limit settles where about a quarter of the requests are throttled. Halving it, as TCP
	// does, would also slow down the users of a store that rejects some requests at any load.
	throttleStep = 0.75
	successStep  = 0.25
	// maxHold is how long a request counts at most. Stores limit the rate of requests, so a long
	// upload or a stalled request is no reason to hold others back.
	maxHold = time.Second
)

// gate limits the concurrent requests of this process to one bucket while the bucket throttles.
// Without it, the retries of a large job would keep the bucket overloaded.
type gate struct {
	mu sync.Mutex
	// lowered is how far the limit is below openGate.
	lowered float64
	active  int
	queue   []chan struct{} // first in, first out; a channel is closed to admit its request
}

// enter waits until a request may be sent. The caller must then call leave once, with the pause
// that follows a throttled request or with 0. The request counts until that pause is over: a store
// rejects a request so quickly that even a few at a time could flood it.
func (g *gate) enter(ctx context.Context) (leave func(pause time.Duration), _ error) {
	admitted := make(chan struct{})
	g.mu.Lock()
	g.queue = append(g.queue, admitted)
	g.admit()
	g.mu.Unlock()
	select {
	case <-admitted:
	case <-ctx.Done():
		g.withdraw(admitted)
		return nil, context.Cause(ctx)
	}
	hold := time.AfterFunc(maxHold, g.release)
	return func(pause time.Duration) {
		g.adapt(pause > 0)
		switch {
		case !hold.Stop(): // it has been released already
		case pause > 0:
			hold.Reset(pause)
		default:
			g.release()
		}
	}, nil
}

// admit lets waiting requests pass, up to the limit. g.mu must be held.
func (g *gate) admit() {
	for len(g.queue) > 0 && (g.lowered == 0 || g.active < int(openGate-g.lowered)) {
		close(g.queue[0])
		g.queue = g.queue[1:]
		g.active++
	}
}

func (g *gate) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.active--
	g.admit()
}

// withdraw removes a canceled request, which may have been admitted meanwhile.
func (g *gate) withdraw(admitted chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.Index(g.queue, admitted); i >= 0 {
		g.queue = slices.Delete(g.queue, i, i+1)
		return
	}
	g.active--
	g.admit()
}

func (g *gate) adapt(throttled bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if throttled {
		g.lowered = min(g.lowered+throttleStep, openGate-minRequests)
		return
	}
	// A low limit grows a little faster, so that the processes which share a store get equal shares.
	step := successStep * (1 + 1/(openGate-g.lowered))
	g.lowered = max(g.lowered-step, 0)
	g.admit()
}

// isNarrow reports whether the bucket throttles persistently, and not just a request now and then.
func (g *gate) isNarrow() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lowered > openGate/2
}
