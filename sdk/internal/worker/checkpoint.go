package worker

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/streams"
)

// SavingAttempt is AttemptOf for the users of checkpoints. In a strict function, those belong to
// the running step.
func SavingAttempt(ctx context.Context, what string) *Attempt {
	a, x := AttemptOf(ctx, what), replay.Of(ctx)
	if x == nil {
		return a
	}
	step, _ := replay.StepOf(ctx)
	if step == nil {
		x.Effect("sdk." + what + " belongs to a step: call it inside durable.Step, or use a step instead")
		return a
	}
	k, suffix := &a.saved, step.KeySuffix()
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.step == suffix:
	case a.Task().Strict:
		k.owner = checkpointOwner(suffix)
		k.loaded = false
		k.last = nil
		k.returned = nil
	case k.step != "":
		x.Hazard("the steps of durable.New share their checkpoints: with durable.Define, each has its own")
	}
	k.step = suffix
	return a
}

// checkpointOwner identifies the step of a strict function by the suffix of its key. It is never 0.
func checkpointOwner(suffix string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(suffix))
	return h.Sum64() | 1
}

// IsFirstRepeat notes that Once has returned the result of a sub-step, and reports whether that is
// the first time that the attempt has done so twice.
func (a *Attempt) IsFirstRepeat(name string) bool {
	k := &a.saved
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.returned == nil {
		k.returned = make(map[string]bool)
	}
	first := k.returned[name] && !k.repeated
	k.returned[name] = true
	k.repeated = k.repeated || first
	return first
}

// savedState is an attempt's cache of its task's checkpoint and sub-step results.
type savedState struct {
	mu         sync.Mutex // guards what follows; held during a save, to order saves
	loaded     bool       // last and steps match the cluster's
	mustReload bool       // a save has failed, so reload even if the assignment had nothing saved
	last       []byte     // the checkpoint; nil: none
	steps      map[string][]byte
	seq        atomic.Uint64 // sequence number of the last save; streams read it without mu
	running    map[string]*subStep
	returned   map[string]bool // the names for which Once has returned a result
	repeated   bool            // it has done so twice for one of them
	step       string          // of a function: the latest one that has used the cache
	owner      uint64          // identifies that step if the function is strict
	outside    subStepScope    // used without mu
}

// subStep is a running call of Once. doc and err are set before done is closed.
type subStep struct {
	done chan struct{}
	doc  []byte
	err  error
}

// load fills the cache if it is not current. Precondition: saved.mu is held.
func (a *Attempt) load(ctx context.Context) error {
	k := &a.saved
	if k.loaded {
		return nil
	}
	last, steps := k.last, map[string][]byte{} // this attempt may have saved before its first load
	if a.msg.Saved || k.mustReload {
		all, err := a.listSaved(ctx)
		if err != nil {
			return err
		}
		last = nil
		for _, s := range all {
			if k.owner != 0 && s.Owner != k.owner {
				continue
			}
			if s.Slot == 0 {
				last = s.Data
			} else {
				steps[s.Name] = s.Data
			}
		}
	}
	k.last, k.steps = last, steps
	k.loaded = true
	k.mustReload = false
	return nil
}

func (a *Attempt) listSaved(ctx context.Context) (all []*apiv1.Saved, err error) {
	c := a.session.client
	m := a.msg
	q := &apiv1.ListSavedRequest{Id: m.Job, Namespace: c.Namespace(), Step: m.Step, Shard: m.Task.GetShard()}
	err = c.CallForTask(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListSaved(ctx, q)
		all = res.GetSaved()
		return err
	})
	return all, err
}

// LastSaved returns the task's checkpoint, or nil.
func (a *Attempt) LastSaved(ctx context.Context) ([]byte, error) {
	a.saved.mu.Lock()
	defer a.saved.mu.Unlock()
	err := a.load(ctx)
	return a.saved.last, err
}

// Save replaces the task's checkpoint.
func (a *Attempt) Save(ctx context.Context, doc []byte) error {
	k := &a.saved
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := a.send(ctx, &apiv1.SaveTaskRequest{Data: doc}); err != nil {
		return err
	}
	k.last = doc
	return nil
}

// Once returns a sub-step's recorded result, or runs it and records the result. Concurrent callers
// with the same name share one run.
func (a *Attempt) Once(ctx context.Context, name string, run func() ([]byte, error)) ([]byte, error) {
	k := &a.saved
	k.mu.Lock()
	err := a.load(ctx)
	doc, has := k.steps[name]
	other := k.running[name]
	if err != nil || has || other != nil {
		k.mu.Unlock()
		if other == nil || has || err != nil {
			return doc, err
		}
		select {
		case <-other.done:
			return other.doc, other.err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	if k.running == nil {
		k.running = map[string]*subStep{}
	}
	mine := &subStep{done: make(chan struct{}), err: errors.New("the sub-step has panicked")}
	k.running[name] = mine
	k.mu.Unlock()
	defer func() {
		k.mu.Lock()
		delete(k.running, name)
		k.mu.Unlock()
		close(mine.done)
	}()
	if doc, err = run(); err == nil {
		doc, err = a.record(ctx, name, doc)
	}
	mine.doc, mine.err = doc, err
	return doc, err
}

// record saves the result of a sub-step in the next slot.
func (a *Attempt) record(ctx context.Context, name string, doc []byte) ([]byte, error) {
	k := &a.saved
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := a.load(ctx); err != nil {
		return nil, err
	}
	if there, has := k.steps[name]; has { // an earlier try succeeded without a response
		return there, nil
	}
	slot := uint32(len(k.steps) + 1)
	if err := a.send(ctx, &apiv1.SaveTaskRequest{Slot: slot, Name: name, Data: doc}); err != nil {
		return nil, err
	}
	k.steps[name] = doc
	return doc, nil
}

// send stores a value in the cluster. After an error it may or may not be stored. Precondition:
// saved.mu is held.
func (a *Attempt) send(ctx context.Context, q *apiv1.SaveTaskRequest) error {
	if len(q.Data) > maxSaved {
		return fmt.Errorf("%w: it has %d bytes, the limit is %d; store it elsewhere and save a reference",
			sdkerr.ErrTooLarge, len(q.Data), maxSaved)
	}
	if err := a.flushStreams(ctx); err != nil { // the next attempt will not append those values again
		return err
	}
	q.Seq = a.saved.seq.Add(1) // so that a delayed earlier try cannot overwrite this one
	q.Owner = a.saved.owner
	s := a.session
	s.mu.Lock()
	q.Session = s.id
	q.Appends = s.appends.all[a.fence].GetCount()
	s.mu.Unlock()
	q.FenceIndex, q.FencePos = a.fence.index, a.fence.pos
	q.Job, q.Step, q.Shard = a.msg.Job, a.msg.Task.GetStep(), a.msg.Task.GetShard()
	err := s.client.CallForTask(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.SaveTask(ctx, q)
		return err
	})
	if err != nil {
		a.saved.loaded = false
		a.saved.mustReload = true
	}
	return err
}

const maxSaved = 256 << 10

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
		a.WarnOfMistake("a stream has values from outside of Once before values from inside, "+
			"and a retry would reorder them: append only inside Once", "stream", stream)
	}
	return scope.name, nil
}
