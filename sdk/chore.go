package sdk

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Chore is periodic maintenance that every worker of some task performs, at startup and then at an
// interval. Package data uses one to delete the files of purged jobs. The cluster does not
// coordinate chores; use a [Schedule] for work that must happen once.
type Chore struct {
	Name  string        // appears in the log
	Every time.Duration // the pause between runs; at least a second
	// Do receives the worker's client, and a context that is canceled when the worker stops. An
	// error is logged as a warning.
	Do func(ctx context.Context, c *Client) error
}

// WithChore returns a copy of the task whose workers also perform the chore. Use the copy instead
// of the original. A worker runs a chore once even if several tasks have it. WithChore panics if
// the chore is incomplete.
func (t *Task[In, Out]) WithChore(chore *Chore) *Task[In, Out] {
	return &Task[In, Out]{def: t.def.withChore(chore), fn: t.fn}
}

func (t *taskDef) withChore(chore *Chore) *taskDef {
	if chore == nil || chore.Do == nil || chore.Every < time.Second {
		panic(fmt.Sprintf("sdk: %s: task %s: a chore needs Do, and Every must be at least a second", caller(2), t.core.name))
	}
	core := *t.core
	core.chore = chore
	c := t.with(nil)
	c.core = &core
	return c
}

// startChores runs the chores of all tasks until ctx is done or stop is called. stop waits for
// them.
func (w *Worker) startChores(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	started := map[*Chore]bool{}
	for _, task := range w.tasks {
		if task.chore != nil && !started[task.chore] {
			started[task.chore] = true
			all.Go(func() { w.repeat(ctx, task.chore) })
		}
	}
	return func() {
		cancel()
		all.Wait()
	}
}

func (w *Worker) repeat(ctx context.Context, chore *Chore) {
	for ctx.Err() == nil {
		if err := chore.Do(ctx, w.client); err != nil && ctx.Err() == nil {
			w.cfg.Logger.Warn("chore failed and will be retried", "chore", chore.Name, "error", err.Error())
		}
		select {
		case <-ctx.Done():
		case <-time.After(chore.Every):
		}
	}
}
