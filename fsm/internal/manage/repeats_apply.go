package manage

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// AdmitRepeats is FindRepeats for a log entry. It changes nothing, and returns nil below
// meta.VersionAnswers, when the leader has asked instead.
func AdmitRepeats(
	t *txn.Tx, root *job.Job, rewind *Rewind, repair *RepairPlan, given *fsmpb.Answers,
) (*Repeats, *refusal.Refusal) {
	if !t.Since(meta.VersionAnswers) {
		return nil, nil
	}
	r := FindRepeats(t, root, rewind, repair, given)
	t.Spend(r.examined * txn.KeyCost)
	if refused := r.Refusal(ActionOf(rewind), root); refused != nil {
		return nil, refused
	}
	return r, r.mayCarry(t, root)
}

// ActionOf names a retry for Questions.Refusal.
func ActionOf(rewind *Rewind) string {
	if rewind != nil {
		return "rewind"
	}
	return "retry"
}

// errUnanswered is stored as the error of a parent, so it must not change.
const errUnanswered = "job %s could repeat an effect for which the retry had no answer: repeat the retry"

// admitChild is AdmitRepeats for a child that its parent resumes, which may be long after the retry.
func admitChild(t *txn.Tx, child *job.Job, change *InputChange, noEffect []string) (*Repeats, *refusal.Refusal) {
	if !t.Since(meta.VersionAnswers) {
		return nil, nil
	}
	w := newRepeatsWalk(t, child, inheritedAnswers(t, child))
	w.answers.NoEffect = slices.Concat(w.answers.NoEffect, noEffect)
	w.repair = &RepairPlan{Change: change, pending: []pendingRepair{{job: child}}}
	w.alone = true
	w.retry(child, scope{sameKeys: true})
	r := w.finish()
	t.Spend(r.examined * txn.KeyCost)
	if r.Exist() {
		return nil, refusal.New(refusal.CodeConflict, errUnanswered, child.ID)
	}
	return r, r.mayCarry(t, child)
}

// mayCarry rejects keys that the function's workers would not use.
func (r *Repeats) mayCarry(t *txn.Tx, j *job.Job) *refusal.Refusal {
	for _, i := range slices.Sorted(maps.Keys(r.carried)) {
		c := r.carried[i]
		switch sp := &j.Plan.Steps[i]; {
		case len(c.Keys)+len(c.Calls) > job.MaxCarried:
			return refusal.New(refusal.CodeTooLarge,
				"function %s can have answers that change the keys of %d steps and calls", sp.Step.Name, job.MaxCarried)
		case len(c.Keys) > 0 && t.Env.Names.Kinds[sp.Kind].HasOlderWorkers():
			return refusal.New(refusal.CodeConflict,
				"the answers for function %s need a newer SDK in all of its workers", sp.Step.Name)
		}
	}
	return nil
}

// Store records what the job and its children need later. r may be nil.
func (r *Repeats) Store(t *txn.Tx, j *job.Job) {
	g := j.Plan.Graph
	if r == nil || !(g.Parental() || g.Internal() || len(g.FunctionSteps()) > 0) {
		return
	}
	if a := r.answers; len(a.NoEffect)+len(a.SameKey)+len(a.Repeat) > 0 {
		replace(t, job.KeyAnswers(j.ID), job.EncodeAnswers(a))
	} else {
		replace(t, job.KeyAnswers(j.ID), nil)
	}
	for _, i := range slices.Sorted(maps.Keys(r.carried)) {
		if c := r.carried[i]; c.Fresh > 0 || len(c.Keys)+len(c.Calls) > 0 {
			replace(t, job.KeyCarried(j.Ref(i)), c.Encode())
		} else {
			replace(t, job.KeyCarried(j.Ref(i)), nil)
		}
	}
}

// replace sets a key, or deletes it if the value is nil.
func replace(t *txn.Tx, key, value []byte) {
	t.Spend(txn.KeyCost + len(value)/txn.WriteBytesPerCost)
	if value != nil {
		t.Set(key, value)
	} else if t.Get(key) != nil {
		t.Del(key)
	}
}

func (r *Repeats) keepsKeyOf(step uint32) bool { return r != nil && r.keepsKey[step] }

// isCarried reports whether c is the old job of a call that its function has yet to make again.
func isCarried(t *txn.Tx, c *job.Job) bool {
	at, isChild := c.PlaceInParent()
	if !isChild || !t.Since(meta.VersionAnswers) || t.Get(job.KeyCarried(at)) == nil {
		return false
	}
	p := t.Job(at.Job)
	carried := p.ReadCarried(t, at.Step, job.ReadJournal(t, p.Ref(at.Step)))
	// Order-independent: it only looks for one value.
	return p.State != record.JobSuccess && slices.Contains(slices.Collect(maps.Values(carried.Calls)), c.ID)
}
