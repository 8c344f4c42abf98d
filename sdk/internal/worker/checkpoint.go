package worker

import (
	"context"
	"fmt"
	"hash/fnv"
	"sync"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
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
	case a.Strict():
		k.owner = checkpointOwner(suffix)
		k.loaded = false
		k.last = nil
		k.taken = nil
	case k.step != "":
		x.Hazard("the steps of a lenient run share their checkpoints")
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

// savedState is an attempt's cache of its task's checkpoint and sub-step results.
type savedState struct {
	mu         sync.Mutex // guards what follows; held during a save, to order saves
	loaded     bool       // last and steps match the cluster's
	mustReload bool       // a save has failed, so reload even if the assignment had nothing saved
	last       []byte     // the checkpoint; nil: none
	steps      map[string][]byte
	seq        atomic.Uint64   // sequence number of the last save; streams read it without mu
	taken      map[string]bool // the names of the calls of Once that run, or have returned a result

	keyUsers sync.Map     // the Once that has asked for the key of a paired task or step, by that key
	running  int          // those of them that have no result yet
	step     string       // of a function: the latest one that has used the cache
	owner    uint64       // identifies that step if the function is strict
	outside  subStepScope // used without mu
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
		return a.Worker().Errors.Permanent(fmt.Errorf(
			"%w: it has %d bytes, the limit is %d; store it elsewhere and save a reference",
			sdkerr.ErrTooLarge, len(q.Data), maxSaved))
	}
	if step, _ := replay.StepOf(ctx); step != nil {
		step.Saved.Store(true)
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
