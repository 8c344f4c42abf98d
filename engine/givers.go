package engine

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// gaveWayFor is how long a namespace is said to give way after its last piece: longer than from one scrape of the metrics to the next.
const gaveWayFor = time.Minute

// givers are the namespaces that were served in pieces lately, for whoever wonders why one gets less done.
type givers struct {
	mu   sync.Mutex
	last map[string]time.Duration // mono
}

// note reports whether that is news.
func (g *givers) note(namespace string, now time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	last, known := g.last[namespace]
	if !known {
		g.forget(now)
	}
	g.last[namespace] = now
	return !known || now-last > gaveWayFor
}

func (g *givers) forget(now time.Duration) {
	maps.DeleteFunc(g.last, func(_ string, last time.Duration) bool { return now-last > gaveWayFor })
}

// GivingWay names the namespaces that were slowed down for the sake of others within the last minute.
func (e *Engine) GivingWay() []string {
	e.givers.mu.Lock()
	defer e.givers.mu.Unlock()
	e.givers.forget(e.mono())
	return slices.Sorted(maps.Keys(e.givers.last))
}
