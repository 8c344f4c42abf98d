package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Commands for queues, limits and quotas take priority over submissions, because operators mostly
// use them when there are too many. Each is safe to repeat, and returns the index from which it is
// in effect.

// SetQueue changes the settings of a queue, and creates the queue if it does not exist.
func (e *Engine) SetQueue(ctx context.Context, c *fsmpb.SetQueue) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetQueue{SetQueue: c}})
}

// PauseQueue stops dispatching tasks from a queue.
func (e *Engine) PauseQueue(ctx context.Context, namespace, queue string) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{
		Kind: &fsmpb.Command_PauseQueue{PauseQueue: &fsmpb.PauseQueue{Namespace: namespace, Queue: queue}},
	})
}

// ResumeQueue reverts PauseQueue.
func (e *Engine) ResumeQueue(ctx context.Context, namespace, queue string) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{
		Kind: &fsmpb.Command_ResumeQueue{ResumeQueue: &fsmpb.ResumeQueue{Namespace: namespace, Queue: queue}},
	})
}

// DrainQueue makes a queue reject new jobs.
func (e *Engine) DrainQueue(ctx context.Context, namespace, queue string) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{
		Kind: &fsmpb.Command_DrainQueue{DrainQueue: &fsmpb.DrainQueue{Namespace: namespace, Queue: queue}},
	})
}

// UndrainQueue reverts DrainQueue.
func (e *Engine) UndrainQueue(ctx context.Context, namespace, queue string) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{
		Kind: &fsmpb.Command_UndrainQueue{UndrainQueue: &fsmpb.UndrainQueue{Namespace: namespace, Queue: queue}},
	})
}

// PurgeQueue cancels the jobs that are only waiting in a queue. It returns when that has started;
// the queue's status shows when it is done.
func (e *Engine) PurgeQueue(ctx context.Context, namespace, queue string) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{
		Kind: &fsmpb.Command_PurgeQueue{PurgeQueue: &fsmpb.PurgeQueue{Namespace: namespace, Queue: queue}},
	})
}

// SetLimit creates or changes a rate or concurrency limit.
func (e *Engine) SetLimit(ctx context.Context, c *fsmpb.SetLimit) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetLimit{SetLimit: c}})
}

// DeleteLimit removes a limit.
func (e *Engine) DeleteLimit(ctx context.Context, l *fsmpb.Limit) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{Kind: &fsmpb.Command_DeleteLimit{DeleteLimit: &fsmpb.DeleteLimit{Limit: l}}})
}

// SetBudget sets the quota of the whole cluster.
func (e *Engine) SetBudget(ctx context.Context, b *fsmpb.Budget) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Budget: b}}})
}

// SetNamespace sets the quotas of a namespace.
func (e *Engine) SetNamespace(ctx context.Context, c *fsmpb.SetNamespace) (index uint64, err error) {
	index, err = e.executeUrgent(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetNamespace{SetNamespace: c}})
	e.admission.reset(c.Name)
	return index, err
}

// DeleteNamespace starts to delete everything in a namespace. The namespace's status shows the
// progress.
func (e *Engine) DeleteNamespace(ctx context.Context, name string) (index uint64, err error) {
	index, err = e.executeUrgent(ctx, &fsmpb.Command{
		Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: name}},
	})
	e.admission.reset(name)
	return index, err
}

// SetToken stores an API token.
func (e *Engine) SetToken(ctx context.Context, c *fsmpb.SetToken) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetToken{SetToken: c}})
}

// DeleteToken revokes an API token.
func (e *Engine) DeleteToken(ctx context.Context, name string) (index uint64, err error) {
	return e.executeUrgent(ctx, &fsmpb.Command{Kind: &fsmpb.Command_DeleteToken{DeleteToken: &fsmpb.DeleteToken{Name: name}}})
}

// SetNodeRemoved revokes the certificates of a node that leaves the cluster, or readmits the node.
func (e *Engine) SetNodeRemoved(ctx context.Context, node string, removed bool) error {
	_, err := e.executeUrgent(ctx, &fsmpb.Command{
		Kind: &fsmpb.Command_SetNodeRemoved{SetNodeRemoved: &fsmpb.SetNodeRemoved{Node: node, Removed: removed}},
	})
	return err
}

// FinishUpgrade raises the cluster's version to the newest that this binary supports. Every replica
// must support it.
func (e *Engine) FinishUpgrade(ctx context.Context) (index uint64, err error) {
	return e.executeUrgent(ctx, fsm.FinishUpgrade(fsm.Version))
}

// HashState makes every replica hash its state at the returned index.
func (e *Engine) HashState(ctx context.Context) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, urgent, &fsmpb.Command{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{}}})
	return index, err
}

// HashRange makes every replica hash about maxBytes of its state, starting at the given key. It
// returns the log index at which they do so. The cluster must be at fsm.VersionRangeHash or later.
func (e *Engine) HashRange(ctx context.Context, from []byte, maxBytes uint64) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, urgent, &fsmpb.Command{
		Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{From: from, MaxBytes: maxBytes}},
	})
	return index, err
}
