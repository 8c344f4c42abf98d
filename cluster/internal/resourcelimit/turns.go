package resourcelimit

import (
	"context"
	"time"
)

// turnBytes is the memory that one call needs while it reads results into a response.
const turnBytes = 1 << 20

// Turn is one call's permission to read job results into a response. The call must end its turn
// before it waits for anything else, such as its client.
//
// A response is counted only once it is being written. Without turns, the hundreds of calls that arrive
// together after a failover would each hold a result before the first of them was counted.
type Turn struct {
	memory  *Memory
	taken   bool
	hasRoom bool // the response may be large, so its further results need not wait
}

// NewTurn returns a turn that has not been taken yet.
func (m *Memory) NewTurn() Turn { return Turn{memory: m} }

// take waits only for the reads of other calls, and never for their clients.
func (t *Turn) take() {
	if !t.taken {
		t.memory.turns <- struct{}{}
		t.taken = true
	}
}

// End lets the next call go on. It does nothing if the turn is not taken.
func (t *Turn) End() {
	if t.taken {
		t.taken, t.hasRoom = false, false
		<-t.memory.turns
	}
}

// ReadInTurn takes the turn unless it is taken, and returns the value that read returns. The size of
// the response is known only after the read. If that size is large and there is no room, the call
// drops the value, waits, and reads again. A waiting call thus holds at most smallBytes of earlier
// results, and no small response waits behind it.
func ReadInTurn[T any](ctx context.Context, t *Turn, read func() (value T, size int, err error)) (T, error) {
	t.take()
	value, size, err := read()
	if err != nil || size <= smallBytes || t.hasRoom {
		return value, err
	}
	if !t.memory.out.overfull() {
		t.hasRoom = true
		return value, nil
	}
	t.End()
	if err := t.memory.awaitRoom(ctx, t.take); err != nil {
		var none T
		return none, err
	}
	t.hasRoom = true
	value, _, err = read()
	return value, err
}

// AwaitRoom waits until a response of the given size may be encoded. It is for results that are in
// memory already, and need no turn.
func (m *Memory) AwaitRoom(ctx context.Context, size int) error {
	if size <= smallBytes || !m.out.overfull() {
		return nil
	}
	return m.awaitRoom(ctx, func() {})
}

// awaitRoom slows calls down while the pool is overfull, because a fast machine builds responses more
// quickly than their clients can be found to have stalled. It calls admit before the next call may follow.
func (m *Memory) awaitRoom(ctx context.Context, admit func()) error {
	select {
	case m.paused <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	defer func() { <-m.paused }()
	if m.out.overfull() {
		time.Sleep(urgentStallTime)
		m.out.relieve()
	}
	admit()
	return nil
}
