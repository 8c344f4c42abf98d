package engine

import (
	"context"
	"slices"
	"sync"

	"github.com/fanfold/fanfold/fsm"
)

// A Waiter receives notifications about jobs. One from Await is notified once when each job
// finishes; one from Watch is woken by every change. The caller adds IDs, then reads the state,
// then waits. Changes after Add cause a notification, and earlier ones are in the state.
type Waiter struct {
	e     *Engine
	watch bool
	ready chan struct{}          // capacity 1
	ids   map[fsm.JobID]struct{} // owned by the loop

	mu       sync.Mutex // guards the fields below
	finished []fsm.Finished
	bytes    int // of the results in finished
	ended    error
}

// Await returns a waiter that is notified once for each job that finishes.
func (e *Engine) Await() *Waiter { return e.newWaiter(false) }

// Watch returns a waiter that is woken whenever one of its jobs changes.
func (e *Engine) Watch() *Waiter { return e.newWaiter(true) }

func (e *Engine) newWaiter(watch bool) *Waiter {
	return &Waiter{e: e, watch: watch, ready: make(chan struct{}, 1), ids: map[fsm.JobID]struct{}{}}
}

// waiterStep is how many IDs the loop adds or removes in one iteration, so that a caller with a
// million of them does not delay other commands.
const waiterStep = 1000

// Add subscribes to more jobs, and returns when the loop has registered them. All waiters together
// may hold Config.Watched IDs. Beyond that, Add returns ErrOverloaded, and some IDs may have been
// registered.
func (w *Waiter) Add(ctx context.Context, ids ...fsm.JobID) error {
	for part := range slices.Chunk(ids, waiterStep) {
		m := &addIDs{w: w, ids: part, reply: make(chan error, 1)}
		w.e.inbox.post(m)
		select {
		case err := <-m.reply:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Ready is signaled when there may be something to take.
func (w *Waiter) Ready() <-chan struct{} { return w.ready }

// Take returns the jobs that have finished since the last call. It returns an error once the term
// has ended; the caller must then ask the next leader.
func (w *Waiter) Take() ([]fsm.Finished, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.finished
	w.finished, w.bytes = nil, 0
	if len(f) > 0 && w.ended != nil {
		w.signal()
		return f, nil
	}
	return f, w.ended
}

// Close removes all of the waiter's subscriptions.
func (w *Waiter) Close() { w.e.inbox.post(&closeWaiter{w}) }

func (w *Waiter) signal() {
	select {
	case w.ready <- struct{}{}:
	default:
	}
}

type addIDs struct {
	w     *Waiter
	ids   []fsm.JobID
	reply chan error // capacity 1
}

func (m *addIDs) deliver(e *Engine) { m.reply <- e.watched.add(m.w, m.ids) }
func (m *addIDs) refuse(err error)  { m.reply <- err }

// Forget unsubscribes from a job that the caller has found finished in the state. No notification
// would come for it, and this frees its place in the table. Forget does not block, and a later Add
// of the ID takes effect.
func (w *Waiter) Forget(id fsm.JobID) { w.e.inbox.post(&forgetID{w, id}) }

type forgetID struct {
	w  *Waiter
	id fsm.JobID
}

func (m *forgetID) deliver(e *Engine) {
	if _, ok := m.w.ids[m.id]; ok {
		e.watched.remove(m.w, m.id)
	}
}

func (m *forgetID) refuse(error) {}

type closeWaiter struct{ w *Waiter }

func (m *closeWaiter) deliver(e *Engine) {
	e.watched.drop(m.w, waiterStep)
	if len(m.w.ids) > 0 {
		e.inbox.post(m)
	}
}

func (m *closeWaiter) refuse(error) {}

// registry maps jobs to their waiters.
//
// Invariant: w is in jobs[id] exactly if id is in w.ids; held is the sum of all len(w.ids).
type registry struct {
	jobs     map[fsm.JobID]waiters
	watching int // IDs held by watching waiters; if 0, touched has nothing to do
	held     int
	max      int
}

// waiters holds the waiters of one job. There is nearly always just one.
type waiters struct {
	first *Waiter
	more  []*Waiter
}

func newRegistry(max int) registry { return registry{jobs: map[fsm.JobID]waiters{}, max: max} }

func (g *registry) add(w *Waiter, ids []fsm.JobID) error {
	if g.held+len(ids) > g.max {
		return &OverloadedError{What: "table of awaited jobs", RetryAfter: overloadedWait}
	}
	for _, id := range ids {
		if _, ok := w.ids[id]; ok {
			continue
		}
		w.ids[id] = struct{}{}
		g.count(w, 1)
		if ws, ok := g.jobs[id]; ok {
			ws.more = append(ws.more, w)
			g.jobs[id] = ws
		} else {
			g.jobs[id] = waiters{first: w}
		}
	}
	return nil
}

func (g *registry) count(w *Waiter, n int) {
	g.held += n
	if w.watch {
		g.watching += n
	}
}

// drop removes at most n IDs of a waiter.
func (g *registry) drop(w *Waiter, n int) {
	for id := range w.ids {
		if n == 0 {
			return
		}
		n--
		g.remove(w, id)
	}
}

func (g *registry) remove(w *Waiter, id fsm.JobID) {
	delete(w.ids, id)
	g.count(w, -1)
	ws := g.jobs[id]
	if ws.first == w {
		if len(ws.more) == 0 {
			delete(g.jobs, id)
			return
		}
		last := len(ws.more) - 1
		ws.first, ws.more = ws.more[last], ws.more[:last]
	} else {
		for i, o := range ws.more {
			if o == w {
				ws.more = append(ws.more[:i], ws.more[i+1:]...)
				break
			}
		}
	}
	g.jobs[id] = ws
}

// finished notifies the waiters of each finished job, and unsubscribes the awaiting ones.
func (g *registry) finished(all []fsm.Finished) {
	if g.held == 0 {
		return
	}
	for _, f := range all {
		ws, ok := g.jobs[f.Job]
		if !ok {
			continue
		}
		for _, w := range append(ws.more[:len(ws.more):len(ws.more)], ws.first) {
			w.notify(f)
			if !w.watch {
				g.remove(w, f.Job)
			}
		}
	}
}

// touched wakes the watching waiters of each job that has changed.
func (g *registry) touched(ids []fsm.JobID) {
	if g.watching == 0 {
		return
	}
	for _, id := range ids {
		ws, ok := g.jobs[id]
		if !ok {
			continue
		}
		for _, w := range ws.more {
			w.wake()
		}
		ws.first.wake()
	}
}

func (w *Waiter) wake() {
	if w.watch {
		w.signal()
	}
}

const (
	// maxResultBytes limits the results that a waiter holds for a client that reads slowly. The
	// client's further results are read from the state.
	maxResultBytes = 4 << 20
	// smallResult is the size up to which a result is always held. Config.Watched limits their number.
	smallResult = 1 << 10
)

func (w *Waiter) notify(f fsm.Finished) {
	doc, _ := f.Result()
	w.mu.Lock()
	if len(doc) > smallResult && w.bytes+len(doc) > w.e.cfg.Machine.CacheSize(maxResultBytes) {
		f = f.WithoutResult()
	} else {
		w.bytes += len(doc)
	}
	w.finished = append(w.finished, f)
	w.mu.Unlock()
	w.signal()
}

func (g *registry) end(err error) {
	for _, ws := range g.jobs {
		for _, w := range append(ws.more[:len(ws.more):len(ws.more)], ws.first) {
			w.mu.Lock()
			w.ended = err
			w.mu.Unlock()
			w.signal()
		}
	}
}
