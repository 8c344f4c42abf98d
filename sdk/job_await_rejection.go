package sdk

import (
	"errors"
	"fmt"
	"time"
)

// A node can reject the stream of awaited jobs, usually because the client's token has expired. The
// jobs continue, so a caller that took the error for a job's failure would submit it again or
// compensate it. Await therefore logs the rejection at once, and fails only when it has lasted.

// deniedTimeout is how long a wait outlasts the rejection of its credentials. It leaves time to
// replace a certificate, and for a node that is behind to learn of a new token.
const deniedTimeout = 30 * time.Second

// rejectionLogEvery is how often a lasting rejection is logged again. A handler may wait for hours.
const rejectionLogEvery = time.Minute

// rejection is the last error of an awaiter's stream that a retry is unlikely to change. It is reset
// when a node accepts the stream.
type rejection struct {
	err  error // nil: none
	at   time.Time
	node string // the base URL that gave it
	// deniedSince is when the cluster began to reject the credentials. It is zero if that was
	// interrupted.
	deniedSince time.Time
	loggedAt    time.Time
}

// isCurrent reports whether the rejection still holds. An old one does not: nobody has been waiting
// since, or a node that sends no keep-alive messages has accepted the stream.
func (r *rejection) isCurrent() bool { return r.err != nil && time.Since(r.at) < deniedTimeout }

// isInterruptedBy reports whether a transient failure at a node shows an outage, in which a rejection
// proves little: a node has said so, or the address that gave the rejection cannot be reached.
//
// Other failures come with any lasting rejection. A node hangs up on the open request that it rejects,
// so some tries see only a broken connection. A follower takes 2 s to reject an unknown token, so
// behind a proxy most tries time out. And the client also tries addresses that it can never reach.
func (r *rejection) isInterruptedBy(node string, v verdict) bool {
	_, responded := errors.AsType[*APIError](v.err)
	neverArrived := !v.unknown
	return responded || (node == r.node && neverArrived)
}

// noteFailure records why the stream has ended. It logs a rejection, and ends the waits that have
// been denied for too long.
func (a *awaiter) noteFailure(node string, v verdict) {
	log, deniedFor := a.recordFailure(node, v)
	if log {
		a.client.log.Warn("the wait for a job was rejected, and is retried; the job continues", "error", v.err)
	}
	if deniedFor >= deniedTimeout {
		a.failDenied(v.err)
	}
}

func (a *awaiter) recordFailure(node string, v verdict) (log bool, deniedFor time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := &a.rejection
	if !v.final {
		if r.isInterruptedBy(node, v) {
			r.deniedSince = time.Time{}
		}
		return false, 0
	}
	if !r.isCurrent() {
		*r = rejection{}
	}
	r.err = v.err
	r.at = time.Now()
	r.node = node
	if r.at.Sub(r.loggedAt) >= rejectionLogEvery {
		r.loggedAt = r.at
		log = true
	}
	if !isDenied(v.err) { // such as the 401 of a proxy, which may be its own outage
		r.deniedSince = time.Time{}
		return log, 0
	}
	if r.deniedSince.IsZero() {
		r.deniedSince = r.at
	}
	return log, r.at.Sub(r.deniedSince)
}

// noteAccepted forgets the last rejection. Precondition: mu is held.
func (a *awaiter) noteAccepted() {
	if a.rejection.err != nil {
		a.rejection = rejection{}
		a.diagnoses.denied = false
	}
}

// failDenied ends the waits that began at least deniedTimeout ago. It spares handlers, whose error
// would fail their task and start compensations while the awaited job runs.
func (a *awaiter) failDenied(cause error) {
	err := fmt.Errorf("%w; the job continues, so do not submit it again, but await it with valid credentials", cause)
	isDue := func(w *waiter) bool { return !w.inHandler && time.Since(w.began) >= deniedTimeout }
	a.mu.Lock()
	defer a.mu.Unlock()
	for id := range a.waiting {
		a.finish(id, nil, err, isDue)
	}
}
