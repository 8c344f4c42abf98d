package engine

import (
	"errors"
	"fmt"
	"time"
)

var (
	// ErrNotLeader means that this node is not the leader and that nothing of the call was
	// proposed. Retry on the leader.
	ErrNotLeader = errors.New("engine: not leader")
	// ErrOutcomeUnknown means that the call was proposed and that this node will not learn whether
	// it was committed. Retrying on any leader is safe, and reveals the outcome.
	ErrOutcomeUnknown = errors.New("engine: outcome unknown: the leader changed during the call; retry it")
	// ErrOverloaded means that a queue is full and nothing of the call was proposed. It is always
	// returned inside an *OverloadedError.
	ErrOverloaded = errors.New("engine: overloaded")
	// ErrSessionUnknown means that the session to resume is not in the state: open a new one.
	ErrSessionUnknown = errors.New("engine: no such session: it was closed or lost; open a new one")
	// ErrSessionClosed ends a stream whose session was closed, by Goodbye or after missed
	// heartbeats.
	ErrSessionClosed = errors.New("engine: session closed")
	// ErrStreamReplaced ends a stream when a second one was opened for the same session.
	ErrStreamReplaced = errors.New("engine: stream replaced by a newer one of the same session")
)

// overloadedWait is the default retry hint.
const overloadedWait = 100 * time.Millisecond

// OverloadedError is ErrOverloaded with a retry hint.
type OverloadedError struct {
	What       string        // which queue
	RetryAfter time.Duration // 20 ms to 2 s
}

func (o *OverloadedError) Error() string {
	return fmt.Sprintf("%v: %s full, try again in %v", ErrOverloaded, o.What, o.RetryAfter)
}

// Is makes errors.Is(err, ErrOverloaded) true.
func (o *OverloadedError) Is(target error) bool { return target == ErrOverloaded }
