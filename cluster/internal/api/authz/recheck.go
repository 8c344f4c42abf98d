package authz

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// recheckInterval is how often the caller of a long-running request is validated again.
const recheckInterval = 5 * time.Second

// Caller returns the actor on whose behalf a handler is about to act.
//
// An unchecked actor is rejected once the cluster has tokens. A request can take long to arrive, and
// meanwhile the node that admitted it may have caught up, or even become the leader.
func (s *Authenticator) Caller(ctx context.Context) (*Actor, *fsm.Refusal) {
	a := FromContext(ctx)
	if a == nil {
		return nil, errNoCaller
	}
	if a.basis == unchecked && !s.hasNoTokens() {
		return nil, errTokensSinceAdmission
	}
	return a, nil
}

var errTokensSinceAdmission = &fsm.Refusal{
	Code: codeNoLeader, RetryAfterMS: retryMS,
	Message: "the cluster has begun to require tokens since this call arrived: try again",
}

// stillHolds reports whether an actor's token is still valid, or no longer needed.
func (s *Authenticator) stillHolds(a *Actor) bool {
	set := s.tokens()
	if set == nil {
		return !s.Closed
	}
	token, ok := s.tokenOf(a.Identity, set)
	return ok && token.CreatedMS == a.createdMS // the same secret may have been given another role
}

// serveWhileValid serves a request, and cancels it when its caller would no longer be admitted.
// Worker streams can last for days.
func serveWhileValid(next http.Handler, w http.ResponseWriter, r *http.Request, in admission) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var mu sync.Mutex // guards over and timer, and keeps check from using w after the call
	over := false
	var timer *time.Timer
	check := func() {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case over:
		case in.assured != nil && in.assured.Err() == nil: // the timer is restarted below
		case in.valid():
			timer.Reset(recheckInterval)
		default:
			cancel()
			// A deadline interrupts a worker's stream. With HTTP/1, which has no such streams, it would
			// also cancel every later request on the connection, even another user's behind a proxy.
			if r.ProtoMajor > 1 {
				_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0))
			}
		}
	}
	mu.Lock()
	timer = time.AfterFunc(recheckInterval, check)
	mu.Unlock()
	if in.assured != nil {
		began := time.Now()
		resume := func() { timer.Reset(recheckInterval - time.Since(began)%recheckInterval) }
		defer context.AfterFunc(in.assured, resume)()
	}
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		over = true
		timer.Stop()
	}()
	next.ServeHTTP(w, r.WithContext(ctx))
}
