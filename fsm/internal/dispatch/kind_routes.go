package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// maxRoutes is how many routes a kind remembers. There may be a queue for each tenant.
const maxRoutes = 16

// Route records which workers have recently run a kind of task from one queue, for TakeTurn and
// PlaceRetry. It is stored with the kind, whose record is small and changes with most entries
// anyway. Storing it with the sessions would rewrite a large record for each task.
type Route struct {
	Queue, Lane uint32 // Lane is a lane kind
	Turn        uint64 // the session that had the latest turn
	// The latest success, up to successStepMS early. Only the route without a pinned version has it.
	SucceededOn uint64
	SucceededMS int64
}

func (k *Kind) findRoute(queue, lane uint32) *Route {
	for i := range k.Routes {
		if r := &k.Routes[i]; r.Queue == queue && r.Lane == lane {
			return r
		}
	}
	return nil
}

// ensureRoute returns a route, which may replace the oldest. A new one continues the turns of the
// one before it, or a task in very many queues would always start with the same worker.
func (n *Registry) ensureRoute(queue, lane uint32) *Route {
	k := n.kindOfLane(lane)
	if r := k.findRoute(queue, lane); r != nil {
		return r
	}
	r := Route{Queue: queue, Lane: lane}
	if len(k.Routes) > 0 {
		r.Turn = k.Routes[len(k.Routes)-1].Turn
	}
	if len(k.Routes) == maxRoutes {
		k.Routes = slices.Delete(k.Routes, 0, 1)
	}
	k.Routes = append(k.Routes, r)
	n.TouchKind(k)
	return &k.Routes[len(k.Routes)-1]
}

func encodeRoutes(e *record.Encoder, routes []Route) {
	e.Uint(uint64(len(routes)))
	for _, r := range routes {
		e.Uint(uint64(r.Queue))
		e.Uint(uint64(r.Lane))
		e.Uint(r.Turn)
		e.Uint(r.SucceededOn)
		e.Int(r.SucceededMS)
	}
}

func decodeRoutes(d *record.Decoder) (routes []Route) {
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		r := Route{Queue: d.U32(), Lane: d.U32(), Turn: d.Uint(), SucceededOn: d.Uint(), SucceededMS: d.Int()}
		routes = append(routes, r)
	}
	return routes
}
