// Package stopsignal discards the result of a handler that may have seen its context end.
//
// A loop that ignores the error of one mail returns nil after a drain, with most of its mails unsent.
// So a result after a stop is no success. But a handler that never looks at its context has done all
// of its work, and would only repeat it.
package stopsignal

import (
	"context"
	"fmt"
	"sync/atomic"
)

// Run calls a handler or step, and replaces its result by an error if it was stopped and may know it.
func Run[T any](ctx context.Context, handler func(context.Context) (T, error)) (T, error) {
	// A step may use the context of its function instead of its own.
	function, _ := ctx.Value(watchedKey{}).(*watched)
	if function != nil {
		function.looked.Store(false)
	}
	own := &watched{Context: ctx}
	result, err := handler(own)
	if err != nil {
		return result, err
	}
	for _, w := range [...]*watched{own, function} {
		if w != nil && w.looked.Load() && w.Context.Err() != nil {
			var none T
			return none, fmt.Errorf("the result came after the stop, and is discarded: %w", context.Cause(w.Context))
		}
	}
	return result, nil
}

// watched is a context that notices whether its end can have been seen. Deriving a cancelable context
// from it calls Done.
type watched struct {
	context.Context
	looked atomic.Bool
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
