// Package stopsignal discards the result of a handler that may have seen its context end.
//
// A loop that ignores the error of one mail returns nil after a drain, with most of its mails unsent.
// So a result after a stop is no success. But a handler that never looks at its context has done all
// of its work, and would only repeat it.
package stopsignal

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// Run calls a handler or step, and replaces its result by an error if it was stopped and may know it.
func Run[T any](ctx context.Context, handler func(context.Context) (T, error)) (T, error) {
	// A step may use the context of its function instead of its own.
	function, _ := ctx.Value(watchedKey{}).(*watched)
	if function != nil {
		function.looked.Store(false)
		function.readDeadline.Store(false)
	}
	own := &watched{Context: ctx, function: function}
	result, err := handler(own)
	var none T
	if err != nil {
		return result, err
	}
	if misuse := own.misuse.Load(); misuse != nil {
		return none, *misuse
	}
	for _, w := range [...]*watched{own, function} {
		if cause := w.noticedStop(); cause != nil {
			return none, fmt.Errorf("the result came after the stop, and is discarded: %w", cause)
		}
	}
	return result, nil
}

// Spoil replaces the result of the running handler or step by err. It is for a misuse that has skipped
// work, whose error the handler may only log.
func Spoil(ctx context.Context, err error) {
	if w, ok := ctx.Value(watchedKey{}).(*watched); ok {
		w.misuse.CompareAndSwap(nil, &err)
	}
}

// Deadline returns the deadline of ctx, or zero. That does not count as looking, because nearly all who
// ask about their task want something else.
func Deadline(ctx context.Context) time.Time {
	if w, ok := ctx.Value(watchedKey{}).(*watched); ok && !w.looked.Load() { // so ctx has no earlier one
		ctx = w.Context
	}
	deadline, _ := ctx.Deadline()
	return deadline
}

// grace is how long Outlast continues after a stop. The cluster accepts a report for that long after a
// timeout.
const grace = 10 * time.Second

// Outlast returns a context for recording finished work. Unless the handler may have cut that work
// short, it outlasts a stop, and using it does not count as looking.
func Outlast(ctx context.Context) (_ context.Context, release func()) {
	w, ok := ctx.Value(watchedKey{}).(*watched)
	if !ok || w.mayKnow() {
		return ctx, func() {}
	}
	late, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	detach := context.AfterFunc(w.Context, func() {
		select {
		case <-late.Done():
		case <-time.After(grace):
			w.looked.Store(true) // the handler gets an error
			cancel(context.Cause(w.Context))
		}
	})
	return late, func() {
		detach()
		cancel(nil)
	}
}

// watched is a context that notices whether its end can have been seen. Deriving a cancelable context
// from it calls Done.
type watched struct {
	context.Context
	function     *watched // of a step
	looked       atomic.Bool
	readDeadline atomic.Bool
	misuse       atomic.Pointer[error]
}

// mayKnow reports whether the handler could notice a stop.
func (w *watched) mayKnow() bool {
	return w != nil && (w.looked.Load() || w.readDeadline.Load() || w.function.mayKnow())
}

// noticedStop returns the cause of a stop that the handler may have noticed, or nil.
func (w *watched) noticedStop() error {
	switch {
	case w == nil:
		return nil
	case w.looked.Load() && w.Context.Err() != nil:
		return context.Cause(w.Context)
	case !w.readDeadline.Load():
		return nil
	}
	// A connection with the same deadline can end a moment before the context does.
	if deadline, has := w.Context.Deadline(); has && !time.Now().Before(deadline) {
		return cmp.Or(context.Cause(w.Context), context.DeadlineExceeded)
	}
	return nil
}

func (w *watched) Deadline() (time.Time, bool) {
	w.readDeadline.Store(true)
	return w.Context.Deadline()
}

type watchedKey struct{}

func (w *watched) Done() <-chan struct{} {
	w.looked.Store(true)
	return w.Context.Done()
}

func (w *watched) Err() error {
	err := w.Context.Err()
	if err != nil {
		w.looked.Store(true)
	}
	return err
}

func (w *watched) Value(key any) any {
	if key == (watchedKey{}) {
		return w
	}
	return w.Context.Value(key)
}
