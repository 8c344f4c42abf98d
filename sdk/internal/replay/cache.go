package replay

import (
	"container/list"
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A parked execution is kept for longer the more it would cost to replay, so that replays take a
// negligible share of any function's lifetime.
const (
	minGrace      = 2 * time.Second
	gracePerEntry = 10 * time.Millisecond
	maxGrace      = time.Minute
	// maxParked limits the parked executions of a worker. The oldest makes room.
	maxParked = 4096
	// maxInputBytes limits the inputs that are kept with them. Further ones are downloaded again.
	maxInputBytes = 64 << 20
)

func graceOf(entries int) time.Duration {
	return min(minGrace+time.Duration(entries)*gracePerEntry, maxGrace)
}

var errEvicted = errors.New("the function is waiting, and has left this worker's memory")

type taskKey struct {
	job  string
	step uint32
}

func keyOf(task *apiv1.Assignment) taskKey { return taskKey{task.GetJob(), task.GetTask().GetStep()} }

// parking is one stay of an execution in the cache.
type parking struct {
	x       *Execution
	element *list.Element
	ready   chan struct{} // closed when the cluster has what the execution has written
	resumed chan struct{} // closed when the execution has its next turn
	input   []byte        // see Host.Input; nil if the cache had no room for it

	id, written uint64 // of the journal; set before ready is closed
}

// fits waits until the execution is parked, and reports whether it can continue a task's journal.
func (p *parking) fits(ctx context.Context, now *apiv1.JournalExcerpt) bool {
	select {
	case <-p.ready:
		return p.x.ctx.Err() == nil && p.id == now.GetId() && p.written <= now.GetCount()
	case <-p.x.ctx.Done():
	case <-ctx.Done():
	}
	return false
}

// Cache holds the parked executions of a worker. The zero value is ready for use.
type Cache struct {
	mu     sync.Mutex
	byTask map[taskKey]*parking
	byAge  list.List // of *parking, oldest first
	closed bool

	inputBytes int // the sum over the parkings
}

// put parks an execution that is about to end its attempt. It must be called before the write that
// suspends the task, because the task's next assignment may arrive before the goroutine has seen
// the acknowledgment of that write.
func (c *Cache) put(x *Execution) *parking {
	p := &parking{x: x, ready: make(chan struct{}), resumed: make(chan struct{})}
	x.parked = p
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byTask == nil {
		c.byTask = make(map[taskKey]*parking)
	}
	if old := c.byTask[x.key]; old != nil {
		c.evict(old)
	}
	if len(c.byTask) >= maxParked {
		c.evict(c.byAge.Front().Value.(*parking))
	}
	if input := x.host().Input(); c.inputBytes+len(input) <= maxInputBytes {
		p.input = input
		c.inputBytes += len(input)
	}
	c.byTask[x.key], p.element = p, c.byAge.PushBack(p)
	if c.closed {
		c.evict(p)
	}
	return p
}

// evict ends a parked execution. Precondition: mu is held, and p is in the cache.
func (c *Cache) evict(p *parking) {
	c.remove(p)
	p.x.cancel(errEvicted)
}

func (c *Cache) remove(p *parking) {
	delete(c.byTask, p.x.key)
	c.byAge.Remove(p.element)
	c.inputBytes -= len(p.input)
}

// drop evicts an execution unless an attempt has taken it.
func (c *Cache) drop(p *parking) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byTask[p.x.key] == p {
		c.evict(p)
	}
}

// take returns the parked execution of a task, or nil if there is none that fits its journal.
func (c *Cache) take(ctx context.Context, key taskKey, now *apiv1.JournalExcerpt) *Execution {
	c.mu.Lock()
	p := c.byTask[key]
	if p != nil {
		c.remove(p)
	}
	c.mu.Unlock()
	if p == nil {
		return nil
	}
	if !p.fits(ctx, now) {
		p.x.cancel(errEvicted)
		return nil
	}
	return p.x
}

// Input returns what Host.Input has returned for the execution that an assignment resumes, or nil.
func (c *Cache) Input(ctx context.Context, task *apiv1.Assignment) []byte {
	c.mu.Lock()
	p := c.byTask[keyOf(task)]
	c.mu.Unlock()
	if p == nil || !p.fits(ctx, task.GetJournal()) {
		return nil
	}
	return p.input
}

// Close ends all parked executions, now and in the future.
func (c *Cache) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for c.byAge.Len() > 0 {
		c.evict(c.byAge.Front().Value.(*parking))
	}
}

// park ends the attempt with an outcome, after a last write if w is not nil. It returns when
// another attempt has resumed the execution. The function is known to wait for at least atLeast.
func (x *Execution) park(w *apiv1.JournalWrite, o Outcome, atLeast time.Duration) {
	if len(w.GetAwait()) > 0 {
		x.checkNotLate()
	}
	x.stopIfDry()
	grace := graceOf(len(x.entries))
	if atLeast > grace || (x.id == 0 && w == nil) { // without a journal, nothing tells whether the job is still the same
		if w != nil {
			x.write(w)
		}
		x.halt(o)
	}
	t, p := x.turn.Load(), x.cache.put(x)
	defer x.cache.drop(p)
	if w != nil {
		x.write(w)
	}
	x.mu.Lock()
	t.over = true
	x.mu.Unlock()
	t.finish(o)
	p.id = x.id
	p.written = x.written
	close(p.ready)
	timer := time.AfterFunc(grace, func() { x.cache.drop(p) })
	defer timer.Stop()
	select {
	case <-p.resumed:
		x.yield = false
	case <-x.ctx.Done():
		runtime.Goexit()
	}
}
