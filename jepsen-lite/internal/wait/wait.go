// Package wait provides sleeps that end early when a context is done.
package wait

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for d, or until ctx is done. It reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// UpTo is like [Sleep], with a random duration below limit.
func UpTo(ctx context.Context, limit time.Duration) bool { return Sleep(ctx, rand.N(limit)) }
