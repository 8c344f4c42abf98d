package store

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// cleanupTimeout is how long the cleanup of a released task waits for its store.
const cleanupTimeout = 5 * time.Minute

// A Release ends a task whose worker cannot reach a store, so that another worker can try. Without
// one, a request waits for the store.
type Release struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
}

type releaseKey struct{}

// WithRelease returns the context of a task that stores may release. The caller must call stop.
func WithRelease(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	return context.WithValue(ctx, releaseKey{}, &Release{ctx: ctx, cancel: cancel}), func() { cancel(nil) }
}

// ReleaseOf returns the Release of a context, or nil.
func ReleaseOf(ctx context.Context) *Release {
	r, _ := ctx.Value(releaseKey{}).(*Release)
	return r
}

// Trigger cancels the task, so that all its requests end together. waited is how long the request
// that failed with err has waited.
func (r *Release) Trigger(err error, waited time.Duration) {
	r.cancel(&worker.UnreachableError{Err: err, Waited: waited})
}

// Err returns what the task must return if it has been released, and otherwise nil. r may be nil.
func (r *Release) Err() error {
	if r == nil {
		return nil
	}
	if cause, ok := context.Cause(r.ctx).(*worker.UnreachableError); ok {
		return cause
	}
	return nil
}

// CleanUpIfReleased reports whether the task of ctx has been released, and if so, starts cleanup in
// the background. Its requests wait for the store, as the task would have, but hold no slot. They
// must remove only what belongs to this attempt, because the next one is already running.
func CleanUpIfReleased(ctx context.Context, cleanup func(context.Context)) bool {
	if ReleaseOf(ctx).Err() == nil {
		return false
	}
	detached := context.WithValue(WithoutRecheck(context.WithoutCancel(ctx)), releaseKey{}, (*Release)(nil))
	detached = context.WithValue(detached, cleanupKey{}, true)
	go func() {
		ctx, cancel := context.WithTimeout(detached, cleanupTimeout)
		defer cancel()
		cleanup(ctx)
	}()
	return true
}

type cleanupKey struct{}

// IsCleanup reports whether a context is one that CleanUpIfReleased has created.
func IsCleanup(ctx context.Context) bool { return ctx.Value(cleanupKey{}) != nil }
