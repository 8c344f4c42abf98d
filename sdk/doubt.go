package sdk

import (
	"context"
	"errors"
	"time"
)

// A leader whose machine has died answers nothing and closes nothing, and the others have a new one long before a call to it has run out
// of time. Shorter timeouts would give up leaders that are only busy. So who waits for longer than usual asks the other nodes
// meanwhile, and leaves only when one of them leads.

const (
	doubtAfter = 400 * time.Millisecond // without an answer; nobody is elected sooner
	lookEvery  = 50 * time.Millisecond  // at first, and never more often, however many calls wait
	lookRarely = time.Second
)

var errReplaced = errors.New("sdk: the node is not responding, and another node is the leader")

// doubt calls leave when ctx has lasted for a while, and another node than base leads. stop is for who has an answer.
func (r *route) doubt(ctx context.Context, base string, after time.Duration, leave func()) (stop func() bool) {
	return time.AfterFunc(after, func() {
		for pause := lookEvery; ; pause = min(pause*9/8, lookRarely) {
			moved := r.lookBeside(ctx, base)
			if moved == nil {
				leave()
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-moved:
			case <-time.After(pause):
			}
		}
	}).Stop
}

// lookBeside has the other nodes asked whether they lead. moved is closed when another leader is known; nil: one is known already.
func (r *route) lookBeside(ctx context.Context, base string) (moved <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leader != "" && r.leader != base {
		return nil
	}
	now := time.Now()
	for i, other := range r.urls {
		if other == base || now.Before(r.looks[i]) {
			continue
		}
		r.looks[i] = now.Add(askTimeout)
		go func() {
			o := r.ask(ctx, other, i)
			r.mu.Lock()
			r.looks[i] = now.Add(lookEvery)
			newer := o.term > r.term // else it is the same node by another address, or one that was deposed
			r.mu.Unlock()
			if o.leads && newer {
				r.believe(o)
			}
		}()
	}
	return r.moved
}
