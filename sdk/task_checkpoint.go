package sdk

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"reflect"
	"sync"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Save stores a checkpoint of the running task, replacing the previous one. When it returns, a
// majority of nodes has the checkpoint, and the next attempt can read it with [Saved] whichever
// worker or node fails. It is deleted when the task succeeds, and kept for a retry if the task
// fails or is canceled.
//
// A checkpoint may have 256 KiB of JSON ([ErrTooLarge]), and a task may save 1 MiB in total,
// including the results of [Once]. Each call costs a round trip and a log entry, so save after
// seconds of work rather than after each item. [ErrLeaseLost] and [ErrJobCanceled] mean that the
// attempt is over. Save panics outside a task.
func Save[T any](ctx context.Context, v T) error {
	return saveCheckpoint(ctx, v)
}

func saveCheckpoint(ctx context.Context, v any) error {
	a := savingAttempt(ctx, "Save")
	doc, err := a.encode(v)
	if err == nil {
		err = a.save(ctx, doc)
	}
	if err != nil {
		return fmt.Errorf("sdk: save: %w", err)
	}
	return nil
}

// Saved reads the task's latest checkpoint, from this attempt or an earlier one, into v. If there
// is none, it returns false and leaves v unchanged. It panics outside a task.
func Saved[T any](ctx context.Context, v *T) (bool, error) {
	return loadCheckpoint(ctx, v)
}

func loadCheckpoint(ctx context.Context, v any) (bool, error) {
	a := savingAttempt(ctx, "Saved")
	doc, err := a.lastSaved(ctx)
	if err == nil && doc != nil {
		err = a.decode(doc, v)
	}
	if err != nil {
		return false, fmt.Errorf("sdk: saved: %w", err)
	}
	return doc != nil, nil
}

// Once is a durable sub-step of an ordinary task. For several side effects, prefer a function of
// package durable, whose steps each have an idempotency key. Here [Key] is the same in all sub-steps,
// and a service that gets it twice skips the second request, so append the name:
//
//	receipt, err := sdk.Once(ctx, "debit", func(ctx context.Context) (string, error) {
//		return bank.Debit(ctx, sdk.Key(ctx)+"/debit", amount)
//	})
//
// Once runs fn and records the result, and later attempts of the task get that result without
// running fn. An error is not recorded. fn can run twice if the worker dies before the result is
// recorded.
//
// name identifies the sub-step and must be the same in every attempt. In a loop, include the index:
// a repeated name returns the first result without running fn, and logs a warning. A name has 1 to
// 255 bytes, and a task may use 1,000 names. The size limits of [Save] apply. Sub-steps with
// different names may run concurrently. Once panics outside a task.
func Once[T any](ctx context.Context, name string, fn func(context.Context) (T, error)) (T, error) {
	var out T
	err := runOnce(ctx, name, func(ctx context.Context) (any, error) { return fn(ctx) }, &out)
	return out, err
}

// runOnce implements Once. It decodes the result into out.
func runOnce(ctx context.Context, name string, fn func(context.Context) (any, error), out any) error {
	a := savingAttempt(ctx, "Once")
	if name == "" || len(name) > 255 {
		return fmt.Errorf("sdk: once: %w: the name %.40q must have 1 to 255 bytes", ErrInvalid, name)
	}
	var failed error // fn's error, returned unwrapped
	doc, err := a.once(ctx, name, func() ([]byte, error) {
		v, err := a.inSubStep(ctx, name, fn)
		if err != nil {
			failed = err
			return nil, err
		}
		return a.encode(v)
	})
	if failed != nil {
		return failed
	}
	if err == nil {
		err = a.decode(doc, out)
	}
	if err != nil {
		return fmt.Errorf("sdk: once %s: %w", name, err)
	}
	if a.saved.firstRepeat(name) {
		a.warn("Once was called again with the same name, and returned the first result without running the function: "+
			"give each sub-step its own name", "name", name)
	}
	return nil
}

// savingAttempt is attemptOf for the users of checkpoints. In a strict function, those belong to the
// running step.
func savingAttempt(ctx context.Context, what string) *attempt {
	a, x := attemptOf(ctx, what), replay.Of(ctx)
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
	case a.core().strict:
		k.owner, k.loaded, k.last, k.returned = checkpointOwner(suffix), false, nil, nil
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

// firstRepeat notes that Once has returned the result of a sub-step, and reports whether that is
// the first time that the attempt has done so twice.
func (k *savedState) firstRepeat(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.returned == nil {
		k.returned = make(map[string]bool)
	}
	first := k.returned[name] && !k.repeated
	k.returned[name], k.repeated = true, k.repeated || first
	return first
}

func (a *attempt) encode(v any) ([]byte, error) {
	doc, err := encodeAny(v)
	if err != nil {
		return nil, Permanent(&CodecError{What: "checkpoint", Type: reflect.TypeOf(v).String(), Err: err})
	}
	return a.session.worker.client.seal(doc)
}

func (a *attempt) decode(doc []byte, into any) error {
	doc, err := a.session.worker.client.unseal(doc)
	if err != nil {
		return err
	}
	if err := decode(doc, into); err != nil {
		return Permanent(taskDecodeError(a.ctx, "checkpoint", doc, reflect.TypeOf(into).Elem(), err))
	}
	return nil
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
func (a *attempt) load(ctx context.Context) error {
	k := &a.saved
	if k.loaded {
		return nil
	}
	last, steps := k.last, map[string][]byte{} // this attempt may have saved before its first load
	if a.msg.Saved || k.mustReload {
		all, err := a.session.worker.client.listSaved(ctx, taskCall, a.msg.Job, a.msg.Step, a.msg.Task.GetShard())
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
	k.loaded, k.mustReload = true, false
	return nil
}

func (a *attempt) lastSaved(ctx context.Context) ([]byte, error) {
	a.saved.mu.Lock()
	defer a.saved.mu.Unlock()
	err := a.load(ctx)
	return a.saved.last, err
}

func (a *attempt) save(ctx context.Context, doc []byte) error {
	k := &a.saved
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := a.send(ctx, &apiv1.SaveTaskRequest{Data: doc}); err != nil {
		return err
	}
	k.last = doc
	return nil
}

// once returns a sub-step's recorded result, or runs it and records the result. Concurrent callers
// with the same name share one run.
func (a *attempt) once(ctx context.Context, name string, run func() ([]byte, error)) ([]byte, error) {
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
func (a *attempt) record(ctx context.Context, name string, doc []byte) ([]byte, error) {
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
func (a *attempt) send(ctx context.Context, q *apiv1.SaveTaskRequest) error {
	if len(q.Data) > maxSaved {
		return fmt.Errorf("%w: it has %d bytes, the limit is %d; store it elsewhere and save a reference", ErrTooLarge, len(q.Data), maxSaved)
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
	err := s.worker.client.retry(ctx, taskCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.SaveTask(ctx, q)
		return err
	})
	if err != nil {
		a.saved.loaded, a.saved.mustReload = false, true
	}
	return err
}

const maxSaved = 256 << 10

// SavedEntry is one saved value of a task. Slot 0 is the checkpoint; later slots are named
// sub-steps.
type SavedEntry = apiv1.Saved

// Saved lists the checkpoint and sub-steps of an unfinished task, decoded by the client's [Codec].
// step may be empty if the job has one step. shard is the item of an Each.
func (c *Client) Saved(ctx context.Context, id, step string, shard uint64) ([]*SavedEntry, error) {
	all, err := c.listSaved(ctx, readCall, id, step, shard)
	for _, s := range all {
		if err == nil {
			s.Data, err = c.unseal(s.Data)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("sdk: checkpoints of job %s: %w", id, err)
	}
	return all, nil
}

func (c *Client) listSaved(ctx context.Context, call callOptions, id, step string, shard uint64) (all []*apiv1.Saved, err error) {
	err = c.retry(ctx, call, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListSaved(ctx, &apiv1.ListSavedRequest{Id: id, Namespace: c.cfg.Namespace, Step: step, Shard: shard})
		if err == nil {
			all = res.Saved
		}
		return err
	})
	return all, err
}
