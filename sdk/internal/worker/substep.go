package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/streams"
)

// subStepKey is the context key for the *subStepScope of the running Once.
type subStepKey struct{}

// subStepScope is one call of Once, or the code of an attempt outside of all of them.
type subStepScope struct {
	name  string
	inner atomic.Int32 // running calls of Once that were given this scope's context
}

func (a *Attempt) scopeOf(ctx context.Context) *subStepScope {
	if scope, ok := ctx.Value(subStepKey{}).(*subStepScope); ok {
		return scope
	}
	return &a.saved.outside
}

// RunningSubStep returns the name of the Once in which ctx is used, or "". A closure may use the
// context of its task instead of its own, which tells the name only if no other Once is running.
func (a *Attempt) RunningSubStep(ctx context.Context) string {
	if name := a.scopeOf(ctx).name; name != "" {
		return name
	}
	a.saved.mu.Lock()
	defer a.saved.mu.Unlock()
	if names := slices.Collect(maps.Keys(a.saved.running)); len(names) == 1 {
		return names[0]
	}
	return ""
}

// InSubStep calls the function of a Once with a context that identifies it.
func (a *Attempt) InSubStep(ctx context.Context, name string, fn func(context.Context) (any, error)) (any, error) {
	if w := a.output.Load(); w != nil && w.HasValuesOf(name) {
		a.WarnOfMistake("Once runs again in the same attempt, so readers keep the stream values of its failed call: "+
			"return its error, so that the next attempt withdraws them", "name", name)
	}
	outer := a.scopeOf(ctx)
	outer.inner.Add(1)
	defer outer.inner.Add(-1)
	return fn(context.WithValue(ctx, subStepKey{}, &subStepScope{name: name}))
}

// subStepOfValue returns the name of the Once that a value belongs to, or "". While a Once is
// running, its caller's context does not tell: a retry would lose a value from inside of it, or
// else repeat one from another goroutine.
func (a *Attempt) subStepOfValue(ctx context.Context, stream string, w *streams.Writer) (string, error) {
	scope := a.scopeOf(ctx)
	if scope.inner.Load() > 0 {
		return "", fmt.Errorf("%w: while Once is running, append with the context that it passes to its function, "+
			"and give concurrent work its own Once", sdkerr.ErrInvalid)
	}
	if w.NoteOrigin(stream, scope.name) {
		a.WarnOfMistake("a stream has values from outside of Once before values from inside, and a retry would reorder them: "+
			"append only inside Once", "stream", stream)
	}
	return scope.name, nil
}
