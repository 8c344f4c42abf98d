package sdk

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Chore is what each worker that has some task does beside its tasks, when it starts and then now and then: sdk/data removes the files of jobs
// that are gone by one. The cluster knows nothing of it; what has to happen once is for a Schedule.
type Chore struct {
	Name  string        // for the log
	Every time.Duration // from an end to the next beginning; at least a second
	// Do gets the worker's client, and a context that ends with the worker's. Its error is a warning in the worker's log.
	Do func(ctx context.Context, c *Client) error
}

// WithChore is a copy of the task, to be used in its place, whose workers do the chore. One that several tasks have is done once. It panics on a
// chore that is incomplete.
func (t *Task[In, Out]) WithChore(chore *Chore) *Task[In, Out] {
	if chore == nil || chore.Do == nil || chore.Every < time.Second {
		panic(fmt.Sprintf("sdk: %s: task %s: a chore needs Do, and Every of a second or more", caller(1), t.core.name))
	}
	with, core := t.With(), *t.core
	with.core, core.chore = &core, chore
	return with
}

// startChores does the chores of all tasks until ctx ends or stop is called, which waits for them.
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
			w.cfg.Logger.Warn("a chore has failed, and is done again later", "chore", chore.Name, "error", err.Error())
		}
		select {
		case <-ctx.Done():
		case <-time.After(chore.Every):
		}
	}
}
