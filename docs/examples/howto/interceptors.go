package howto

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// timed logs the duration of every attempt.
func timed(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	start := time.Now()
	result, err := next(ctx, input)
	sdk.Log(ctx).Info("attempt finished", "took", time.Since(start))
	return result, err
}

var timedWorker = sdk.WorkerConfig{Interceptors: []sdk.Interceptor{timed}}
