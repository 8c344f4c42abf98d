package inbound

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
)

const (
	// holdMax is how long a webhook may wait for a leader or for capacity. Senders such as GitHub
	// time out after 10 s and do not retry.
	holdMax = 8 * time.Second
	// HeldMax and HeldBytes limit the webhooks that wait on one node.
	HeldMax   = 1000
	HeldBytes = 64 << 20
	// Retries back off exponentially from holdFirst to holdLast.
	holdFirst = 100 * time.Millisecond
	holdLast  = time.Second
)

// transient has the error codes that may clear within holdMax. Retrying is safe, because webhooks
// are deduplicated by ID.
var transient = map[string]bool{
	convert.CodeNoLeader: true, convert.CodeNotLeader: true, convert.CodeOutcomeUnknown: true, convert.CodeOverloaded: true,
}

// A HoldBudget limits the number and total size of the webhooks that wait. The zero value is ready
// to use.
type HoldBudget struct {
	mu       sync.Mutex // guards the fields below
	messages int
	bytes    int
}

// Reserve accounts for one webhook of the given size if it fits. done releases the reservation.
func (h *HoldBudget) Reserve(bytes int) (done func(), ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.messages >= HeldMax || h.bytes+bytes > HeldBytes {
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

// acquire takes a slot for m. If there is none and mayWait is set, it waits for up to holdMax.
func (rc *receiver) acquire(ctx context.Context, slots *reqlimit.Slots, caller string, m *message, mayWait bool) (release func(), ok bool) {
	release, ok = slots.TryAcquire(caller, 1)
	if ok || !mayWait {
		return release, ok
	}
	done, ok := rc.held.Reserve(min(len(m.body), smallBody)) // the rest has a slot
	if !ok {
		return nil, false
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, holdMax)
	defer cancel()
	go func() {
		select {
		case <-rc.cfg.Stopping(ctx):
			cancel()
		case <-ctx.Done():
		}
	}()
	return slots.Acquire(ctx, caller, 1)
}

// tryWithRetries tries a webhook until it is accepted, is rejected for good, or has waited for
// holdMax. It calls leave to free its slot before the first wait.
func (rc *receiver) tryWithRetries(ctx context.Context, m *message, r *http.Request, leave func()) *reply {
	last := m.began.Add(holdMax)
	for pause := holdFirst; ; pause = min(2*pause, holdLast) {
		answer := rc.try(ctx, m, r)
		if !transient[answer.code] || m.forwarded || time.Now().Add(pause).After(last) {
			return answer
		}
		if pause == holdFirst {
			done, ok := rc.held.Reserve(len(m.body))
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
		case <-rc.cfg.Stopping(ctx):
			return answer
		}
	}
}

// whileLeads returns a context that ends when another node becomes the leader. A leader whose
// machine has died would not fail the call before the sender gives up.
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
			_, here := rc.cfg.Node.Leading()
			if now, known := rc.cfg.Node.LeaderAPI(); here || (known && now != leader) {
				return
			}
		}
	}()
	return ctx, cancel
}
