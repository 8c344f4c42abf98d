package queues

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// maxOperatorPauses limits the paused partitions of one task.
const maxOperatorPauses = 1000

// isPause reports whether SetLimit or DeleteLimit is about the pauses of a task. Operators manage
// them as a kind of limit, but they have no limit record, and end by themselves.
func isPause(t *txn.Tx, l *fsmpb.Limit) bool {
	return l.GetKind() == fsmpb.LimitKind_LIMIT_KIND_PAUSE && t.Since(meta.VersionPauses)
}

// pauseTask stops the dispatch of a task in all queues for the limit's period, counted from now.
func pauseTask(t *txn.Tx, l *fsmpb.Limit) txn.Answer {
	kind, r := taskOfPause(t, l)
	switch {
	case r != nil:
		return txn.Answer{Refusal: r}
	case l.PerPartition || l.N != 0 || l.Burst != 0:
		return txn.Reject(refusal.CodeInvalid, "a pause applies to all partitions, and has only a duration")
	case l.PeriodMs <= 0 || l.PeriodMs > LimitPeriodMax:
		return txn.Reject(refusal.CodeInvalid, "a pause must last from 1 ms to 30 days")
	case l.Partition != "" && t.Env.OtherOperatorPauses(kind, l.Partition) >= maxOperatorPauses:
		return txn.Reject(refusal.CodeTooLarge, "a task has at most %d pauses: lift one first", maxOperatorPauses)
	}
	t.Env.PauseByOperator(kind, l.Partition, t.Now+l.PeriodMs)
	return txn.Answer{}
}

// liftPauses ends the pauses of a task. PerPartition selects those that handlers have reported.
func liftPauses(t *txn.Tx, l *fsmpb.Limit) txn.Answer {
	kind, r := taskOfPause(t, l)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	lifted := t.Env.LiftPauses(kind, l)
	if lifted == 0 {
		return txn.Reject(refusal.CodeNotFound, "task %q has no such pause: `fanfold limit list` lists them", l.Name)
	}
	t.Spend(lifted * txn.KeyCost)
	return txn.Answer{}
}

// taskOfPause returns the ID of the task that a pause names. It rejects an unknown name, because
// after a typo the operator would believe that a running task is stopped.
func taskOfPause(t *txn.Tx, l *fsmpb.Limit) (uint32, *refusal.Refusal) {
	if l.Scope != fsmpb.LimitScope_LIMIT_SCOPE_TASK {
		return 0, refusal.New(refusal.CodeInvalid,
			"a pause applies to a task: for a queue, use `fanfold queue pause` and `fanfold queue resume`")
	}
	if l.Partition != "" {
		if r := txn.RequireVersion(t, meta.VersionOperations, "pausing a partition needs"); r != nil {
			return 0, r
		}
		if !refusal.ValidPartition(l.Partition) {
			return 0, refusal.New(refusal.CodeInvalid, "a partition is at most 255 bytes without control characters")
		}
	}
	kind := t.Env.FindKind(l.Namespace, l.Name)
	if kind == nil {
		return 0, refusal.New(refusal.CodeNotFound, "no job or worker has used a task %q in namespace %q",
			refusal.Truncate(l.Name, 64), refusal.Truncate(l.Namespace, 64))
	}
	return kind.ID, nil
}
