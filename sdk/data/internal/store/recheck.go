package store

import "context"

// A Recheck reports whether a task may still change files. A store that waits for minutes calls it
// before it sends a repeated or delayed write or deletion. The caller's own check is stale by then:
// its task may have moved to another worker, and a later export may have written the same files.
type Recheck func(context.Context) (allowed bool, err error)

type recheckKey struct{}

// WithRecheck returns a context whose changes must also pass check.
func WithRecheck(parent context.Context, check Recheck) context.Context {
	return context.WithValue(parent, recheckKey{}, Recheck(func(ctx context.Context) (bool, error) {
		if earlier, _ := parent.Value(recheckKey{}).(Recheck); earlier != nil {
			if allowed, err := earlier(ctx); !allowed || err != nil {
				return false, err
			}
		}
		return check(ctx)
	}))
}

// WithoutRecheck returns a context whose changes are always allowed.
func WithoutRecheck(ctx context.Context) context.Context {
	return context.WithValue(ctx, recheckKey{}, Recheck(nil))
}

// MayStillChange calls the context's Recheck, if it has one.
func MayStillChange(ctx context.Context) (bool, error) {
	if check, _ := ctx.Value(recheckKey{}).(Recheck); check != nil {
		return check(ctx)
	}
	return true, nil
}
