package api

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

const (
	// holdMax is how long a message may wait for a leader or for room. Senders such as GitHub wait 10 s, and never come again.
	holdMax = 8 * time.Second
	// heldMax and heldBytes bound the messages that wait on a node at once.
	heldMax   = 1000
	heldBytes = 64 << 20
	// A message that waits is tried again after holdFirst, and then after twice as long each time, up to holdLast.
	holdFirst = 100 * time.Millisecond
	holdLast  = time.Second
)

// passing are the refusals that may be over within holdMax. To repeat the call is safe after each: the message's id decides.
var passing = map[string]bool{codeNoLeader: true, codeNotLeader: true, codeOutcomeUnknown: true, codeOverloaded: true}

// held counts the messages that wait.
type held struct {
	mu       sync.Mutex // guards the others
	messages int
	bytes    int
}

// add takes a message of so many bytes if there is room for it. done gives the room back.
func (h *held) add(bytes int) (done func(), ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.messages >= heldMax || h.bytes+bytes > heldBytes {
		return nil, false
	}
	h.messages++
	h.bytes += bytes
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.messages--
		h.bytes -= bytes
	}, true
}

// enter takes a place among the messages that are read at once, and waits for one unless another node waits already.
func (rc *receiver) enter(ctx context.Context, room chan struct{}, patient bool) bool {
	select {
	case room <- struct{}{}:
		return true
	default:
	}
	if !patient {
		return false
	}
	done, ok := rc.held.add(0)
	if !ok {
		return false
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, holdMax)
	defer cancel()
	select {
	case room <- struct{}{}:
		return true
	case <-ctx.Done():
	case <-servingOf(ctx):
	}
	return false
}

// insist tries a message until it is answered, or refused for good, or was held for as long as it may be.
// It leaves the room before it waits.
func (rc *receiver) insist(ctx context.Context, m *message, r *http.Request, leave func()) *reply {
	last := m.began.Add(holdMax)
	for pause := holdFirst; ; pause = min(2*pause, holdLast) {
		answer := rc.try(ctx, m, r)
		if !passing[answer.code] || m.forwarded || m.rest || time.Now().Add(pause).After(last) {
			return answer
		}
		if pause == holdFirst {
			done, ok := rc.held.add(len(m.body))
			if !ok {
				return answer
			}
			defer done()
			leave()
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return answer
		case <-servingOf(ctx):
			return answer
		}
	}
}

// servingOf is closed when the node stops: nothing is held then.
func servingOf(ctx context.Context) <-chan struct{} {
	if serving, ok := ctx.Value(servingKey{}).(context.Context); ok {
		return serving.Done()
	}
	return nil
}

// whileLeads ends a call to the leader when another node leads: one whose machine is gone would not answer before the sender
// has given up.
func (rc *receiver) whileLeads(ctx context.Context, leader string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(2 * holdFirst):
			}
			_, here := rc.s.h.Leading()
			if now, known := rc.s.h.LeaderAPI(); here || known && now != leader {
				return
			}
		}
	}()
	return ctx, cancel
}

// message is one that is being received.
type message struct {
	namespace, source string
	body              []byte
	rest              bool // there is more than the source allows
	large             bool // it has a place in receiver.large
	forwarded         bool // another node passed it on, and waits if need be
	began             time.Time
	came              time.Time // by the clock that signatures are held against
	job               fsm.JobID // the same in each try
}
