package queues

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/revision"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Maximum number of limits, and maximum values of their settings.
const (
	limitsMax      = 10_000 // in the cluster
	LimitNMax      = 1_000_000
	LimitWindowMax = 10_000              // N of a window limit, which stores every grant
	LimitPeriodMax = 30 * 24 * 3_600_000 // 30 days, in milliseconds
)

// SetLimit creates a rate, window or concurrency limit, or changes the one with the same identity,
// for Client.SetLimit. The limit applies from this entry on. A concurrency limit counts the
// existing leases too; a window or rate limit counts only the grants since its creation.
//
// Refusals: INVALID, TOO_LARGE (too many limits or names), CONFLICT (the condition is not met).
func SetLimit(t *txn.Tx, c *fsmpb.SetLimit) txn.Answer {
	if isPause(t, c.Limit) {
		return pauseTask(t, c.Limit)
	}
	p, r := checkLimit(c.Limit)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	i := slices.IndexFunc(t.AllLimits(), func(l *dispatch.Limit) bool { return l.Same(p) })
	if revision.IsSet(c) && t.Since(meta.VersionConditions) {
		current := ""
		if i >= 0 {
			current = t.AllLimits()[i].Revision()
		}
		next := dispatch.Limit{N: p.N, Period: p.PeriodMs, Burst: p.Burst}
		if r := revision.Check(c, "such a limit", current, next.Revision() == current); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	if i >= 0 {
		changeLimit(t, t.AllLimits()[i], p)
		return txn.Answer{}
	}
	if len(t.AllLimits()) >= limitsMax {
		return txn.Reject(refusal.CodeTooLarge,
			"the cluster has %d limits, the maximum: use one per-partition limit instead of one limit for each key",
			limitsMax)
	}
	queues, kinds := []string{p.Name}, []string(nil)
	if p.Scope == fsmpb.LimitScope_LIMIT_SCOPE_TASK {
		queues, kinds = kinds, queues
	}
	if r := t.Env.CheckNames(p.Namespace, queues, kinds); r != nil {
		return txn.Answer{Refusal: r}
	}
	createLimit(t, p)
	return txn.Answer{}
}

func createLimit(t *txn.Tx, p *fsmpb.Limit) {
	l := &dispatch.Limit{
		ID: 1, Namespace: p.Namespace, Scope: p.Scope, Name: p.Name, Per: p.PerPartition, Kind: p.Kind, N: p.N,
		Burst: p.Burst, Period: p.PeriodMs,
	}
	if n := len(t.AllLimits()); n > 0 {
		l.ID = t.AllLimits()[n-1].ID + 1
	}
	t.Env.AddLimit(l)
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE {
		t.Env.UseQueue(t.EnsureQueue(l.Namespace, l.Name))
	}
	t.Set(record.KeyLimit(l.ID), l.Encode())
	if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
		t.CountHeld(l)
	}
	t.LimitChanged(l)
}

// SetSlots limits how many tasks of a namespace may run at a time. An n of 0 removes the limit.
func SetSlots(t *txn.Tx, namespace string, n uint64) {
	p := &fsmpb.Limit{
		Namespace: namespace, Scope: fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE, Name: namespace,
		Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: n,
	}
	i := slices.IndexFunc(t.AllLimits(), func(l *dispatch.Limit) bool { return l.Same(p) })
	switch {
	case i >= 0 && n == 0:
		dropLimit(t, t.AllLimits()[i])
	case i >= 0:
		changeLimit(t, t.AllLimits()[i], p)
	case n > 0:
		createLimit(t, p)
	}
}

// DropLimits removes the limits of a namespace.
func DropLimits(t *txn.Tx, namespace string) {
	for _, l := range slices.Clone(t.AllLimits()) {
		if l.Namespace == namespace {
			dropLimit(t, l)
		}
	}
}

// DeleteLimit removes a limit, for Client.DeleteLimit. Tasks that only this limit held back are
// dispatched in the same entry.
//
// Refusals: NOT_FOUND, INVALID.
func DeleteLimit(t *txn.Tx, c *fsmpb.DeleteLimit) txn.Answer {
	if c.Limit == nil {
		return txn.Reject(refusal.CodeInvalid, "name the limit: its namespace, scope, name, kind, and whether it is per partition")
	}
	if isPause(t, c.Limit) {
		return liftPauses(t, c.Limit)
	}
	if c.Limit.Scope == fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE {
		return txn.Reject(refusal.CodeInvalid,
			"remove a namespace's slot quota with `fanfold namespace set %s --slots none`",
			refusal.Truncate(c.Limit.Namespace, 255))
	}
	i := slices.IndexFunc(t.AllLimits(), func(l *dispatch.Limit) bool { return l.Same(c.Limit) })
	if i < 0 {
		return txn.Reject(refusal.CodeNotFound,
			"there is no such limit on %q (a global limit and a per-partition limit are separate): `fanfold limit list` lists them",
			c.Limit.Name)
	}
	dropLimit(t, t.AllLimits()[i])
	return txn.Answer{}
}

func dropLimit(t *txn.Tx, l *dispatch.Limit) {
	t.Env.RemoveLimit(l)
	t.LimitChanged(l)
	for _, s := range l.States { // Order-independent: deletes from a sorted set.
		t.DropExpiry(s)
	}
	t.Del(record.KeyLimit(l.ID))
	t.DropPrefix(record.KeyLimiter(l.ID, ""))
	t.DropPrefix(record.BigEndian.AppendUint32([]byte{record.TagBegan}, l.ID))
}

// changeLimit updates the count, burst and period of a limit.
func changeLimit(t *txn.Tx, l *dispatch.Limit, p *fsmpb.Limit) {
	l.N = p.N
	l.Burst = p.Burst
	l.Period = p.PeriodMs
	t.Set(record.KeyLimit(l.ID), l.Encode())
	for _, s := range l.States { // Order-independent: each limiter has its own key and expiry.
		switch l.Kind {
		case fsmpb.LimitKind_LIMIT_KIND_RATE:
			t.BringForward(s)
		case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
			t.Env.SetExpiry(s)
		}
	}
	t.LimitChanged(l)
}

// checkLimit validates a limit and returns a copy with the defaults filled in.
func checkLimit(p *fsmpb.Limit) (*fsmpb.Limit, *refusal.Refusal) {
	if p == nil {
		return nil, refusal.New(refusal.CodeInvalid, "the command names no limit")
	}
	l := &fsmpb.Limit{Namespace: p.Namespace, Scope: p.Scope, Name: p.Name, PerPartition: p.PerPartition, Kind: p.Kind, N: p.N}
	switch {
	case !refusal.ValidName(p.Namespace) || !refusal.ValidName(p.Name):
		return nil, refusal.New(refusal.CodeInvalid,
			"a limit needs the name of a queue or task, 1 to 255 bytes without control characters")
	case p.Scope != fsmpb.LimitScope_LIMIT_SCOPE_QUEUE && p.Scope != fsmpb.LimitScope_LIMIT_SCOPE_TASK:
		return nil, refusal.New(refusal.CodeInvalid,
			"a limit's scope must be QUEUE or TASK; use `fanfold namespace set --slots` for a namespace")
	case p.N == 0 || p.N > LimitNMax:
		return nil, refusal.New(refusal.CodeInvalid, "a limit must allow 1 to %d; to allow none, pause the queue", LimitNMax)
	}
	switch p.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		return l, nil
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		if p.N > LimitWindowMax {
			return nil, refusal.New(refusal.CodeInvalid,
				"a window stores each attempt, so it allows at most %d: use a rate", LimitWindowMax)
		}
	case fsmpb.LimitKind_LIMIT_KIND_RATE:
		l.Burst = cmp.Or(p.Burst, 1)
		if l.Burst > LimitNMax {
			return nil, refusal.New(refusal.CodeInvalid, "a burst must be from 1 to %d", LimitNMax)
		}
	default:
		return nil, refusal.New(refusal.CodeInvalid, "a limit's kind is RATE, WINDOW or CONCURRENCY")
	}
	l.PeriodMs = p.PeriodMs
	if l.PeriodMs <= 0 || l.PeriodMs > LimitPeriodMax {
		return nil, refusal.New(refusal.CodeInvalid, "a limit's period must be from 1 ms to %d ms (30 days)", int64(LimitPeriodMax))
	}
	return l, nil
}
