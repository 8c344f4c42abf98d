package worker

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/stopsignal"
	"github.com/fanfold/fanfold/sdk/internal/streams"
)

// maxSubSteps is the cluster's limit for one task.
const maxSubSteps = 1000

// Once returns a sub-step's recorded result, or runs it and records the result.
func (a *Attempt) Once(ctx context.Context, name string, run func() ([]byte, error)) (doc []byte, err error) {
	loading, release := stopsignal.Outlast(ctx)
	doc, recorded, err := a.takeName(loading, name)
	release()
	if err != nil || recorded {
		return doc, err
	}
	succeeded := false
	defer func() {
		k := &a.saved
		k.mu.Lock()
		defer k.mu.Unlock()
		k.running--
		if !succeeded { // the handler may try it again
			delete(k.taken, name)
		}
	}()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if doc, err = run(); err == nil {
		recording, release := stopsignal.Outlast(ctx)
		defer release()
		doc, err = a.record(recording, name, doc)
	}
	succeeded = err == nil
	return doc, err
}

// takeName reserves the name of a sub-step for one call of Once, and returns its result if it has one.
func (a *Attempt) takeName(ctx context.Context, name string) (doc []byte, recorded bool, err error) {
	k := &a.saved
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := a.load(ctx); err != nil {
		return nil, false, err
	}
	doc, recorded = k.steps[name]
	permanent := a.Worker().Errors.Permanent
	switch {
	case k.taken[name] && !a.standalone:
		err = permanent(fmt.Errorf(
			"%w: the name %q was used before: give each Once its own, as with the index of its loop",
			sdkerr.ErrInvalid, name))
		stopsignal.Spoil(ctx, err)
		return nil, false, err
	case !recorded && len(k.steps)+k.running >= maxSubSteps: // before its effect, which could not be recorded
		err = permanent(fmt.Errorf(
			"%w: a task can record at most %d sub-steps: use Each for more", sdkerr.ErrTooLarge, maxSubSteps))
		stopsignal.Spoil(ctx, err)
		return nil, false, err
	case !recorded:
		k.running++
	}
	if k.taken == nil {
		k.taken = map[string]bool{}
	}
	k.taken[name] = true
	return doc, recorded, nil
}

// subStepKey is the context key for the *subStepScope of the running Once.
type subStepKey struct{}

// subStepScope is one call of Once, or the code of an attempt outside of all of them.
type subStepScope struct {
	name string

	mu    sync.Mutex
	inner []*subStepScope // running calls of Once that were given this scope's context
}

func (s *subStepScope) running() []*subStepScope {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.inner)
}

func (a *Attempt) scopeOf(ctx context.Context) *subStepScope {
	if scope, ok := ctx.Value(subStepKey{}).(*subStepScope); ok {
		return scope
	}
	return &a.saved.outside
}

// SubStepSuffix returns what the running Once adds to the idempotency key of its task or step. It adds
// nothing where a compensation looks for that key, or where older workers would not.
func (a *Attempt) SubStepSuffix(ctx context.Context) string {
	if !a.msg.V12Rules {
		return ""
	}
	// The function of a Once may use its caller's context instead of its own.
	scope := a.scopeOf(ctx)
	for inner := scope.running(); len(inner) > 0; inner = scope.running() {
		if len(inner) > 1 {
			panic("sdk: Key cannot tell which of several running calls of Once it belongs to: " +
				"give it the context that Once passes to its function")
		}
		scope = inner[0]
	}
	if scope.name == "" {
		return ""
	}
	if step, _ := replay.StepOf(ctx); a.msg.Paired || (step != nil && step.Paired) {
		a.claimSharedKey(ctx, scope.name)
		return ""
	}
	return "#" + scope.name
}

// sharedKeyError ends the function of a Once before it can use the key of another.
type sharedKeyError struct{ error }

// claimSharedKey returns only for the first Once that asks for the key of a paired task or step. A service
// would take the request of a second for a duplicate, and skip its effect.
func (a *Attempt) claimSharedKey(ctx context.Context, name string) {
	first, _ := a.saved.keyUsers.LoadOrStore(a.KeyIn(ctx), name)
	if first == name {
		return
	}
	err := a.Worker().Errors.Permanent(fmt.Errorf(
		"sdk: %w: Once %q and %q would share the key by which a compensation finds its effect: "+
			"give each effect a task or step of its own, with its own compensation", sdkerr.ErrInvalid, first, name))
	stopsignal.Spoil(ctx, err)
	panic(sharedKeyError{err})
}

// InSubStep calls the function of a Once with a context that identifies it.
func (a *Attempt) InSubStep(
	ctx context.Context, name string, fn func(context.Context) (any, error),
) (result any, err error) {
	defer func() {
		switch v := recover().(type) {
		case nil:
		case sharedKeyError:
			err = v.error
		default:
			panic(v)
		}
	}()
	if w := a.output.Load(); w != nil && w.HasValuesOf(name) {
		a.WarnOfMistake("Once runs again in the same attempt, so readers keep the stream values of its failed call: "+
			"return its error, so that the next attempt withdraws them", "name", name)
	}
	outer := a.scopeOf(ctx)
	scope := &subStepScope{name: name}
	outer.mu.Lock()
	outer.inner = append(outer.inner, scope)
	outer.mu.Unlock()
	defer func() {
		outer.mu.Lock()
		defer outer.mu.Unlock()
		outer.inner = slices.DeleteFunc(outer.inner, func(other *subStepScope) bool { return other == scope })
	}()
	return fn(context.WithValue(ctx, subStepKey{}, scope))
}

// subStepOfValue returns the name of the Once that a value belongs to, or "". While a Once is
// running, its caller's context does not tell: a retry would lose a value from inside of it, or
// else repeat one from another goroutine.
func (a *Attempt) subStepOfValue(ctx context.Context, stream string, w *streams.Writer) (string, error) {
	scope := a.scopeOf(ctx)
	if len(scope.running()) > 0 {
		return "", fmt.Errorf("%w: while Once is running, append with the context that it passes to its function, "+
			"and give concurrent work its own Once", sdkerr.ErrInvalid)
	}
	if w.NoteOrigin(stream, scope.name) {
		a.WarnOfMistake("a stream has values from outside of Once before values from inside, "+
			"and a retry would reorder them: append only inside Once", "stream", stream)
	}
	return scope.name, nil
}
