package store

import "context"

// A Recheck reports whether a task may still change files. A store that waits for minutes calls it
// before it sends a delayed write or deletion. The caller's own check is stale by then: its task
// may have moved to another worker, and a later job may have written the same files.
type Recheck func(context.Context) (allowed bool, err error)

type recheckKey struct{}

// WithRecheck returns a context whose changes are subject to check, or to none if that is nil.
func WithRecheck(ctx context.Context, check Recheck) context.Context {
	return context.WithValue(ctx, recheckKey{}, check)
}

// MayStillChange calls the context's Recheck, if it has one.
func MayStillChange(ctx context.Context) (bool, error) {
	if check, _ := ctx.Value(recheckKey{}).(Recheck); check != nil {
		return check(ctx)
	}
	return true, nil
}
