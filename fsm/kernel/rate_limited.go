package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// pauseMaxMS bounds how long a handler can hold back its kind.
const pauseMaxMS = 24 * 3_600_000

// rateLimited hands an attempt back because something that it needs is at its own limit (an answer 429):
// the task keeps its place, nothing is charged, and its kind grants nothing in its partition for a while.
// Of several such answers the latest end counts.
func (t *Tx) rateLimited(j *Job, ref record.TaskRef, tk *Task, f record.Fence, l *Lease, ms int64) {
	t.M.State.RateLimited++
	key := pauseKey{l.Kind, t.M.partName(l.Part)}
	until := t.Now + min(ms, pauseMaxMS, dag.MaxDurationMS)
	if old := t.M.pauses[key]; until > old {
		t.M.setPause(key, old, until)
		t.Set(record.KeyPause(key.kind, key.partition), encodePause(until))
	}
	if t.outlived(j, ref, tk, f) {
		return
	}
	t.unhold(j, ref)
	t.runnable(j, ref, tk)
}

// DropPauses ends the pauses that the handlers of a namespace have asked for.
func (t *Tx) DropPauses(namespace string) {
	for key, until := range t.M.pauses { // Order-independent: each pause has its own key and expiry.
		if t.M.Names.Kinds[key.kind].Namespace == namespace {
			delete(t.M.pauses, key)
			t.M.Expiries.Delete(Expiry{At: until, kind: key.kind, Name: key.partition})
			t.Del(record.KeyPause(key.kind, key.partition))
		}
	}
}
