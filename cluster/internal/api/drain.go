package api

import (
	"context"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/connrecycle"
	"github.com/fanfold/fanfold/fsm"
)

// errDrained has the code that a stream also gets during a failover, so every SDK reconnects.
var errDrained = &fsm.Refusal{
	Code: convert.CodeNoLeader, RetryAfterMS: handOverRetryMS,
	Message: "this node has dropped a secret, and closes the connections that were made before: connect again",
}

func isDraining(ctx context.Context) bool { return connrecycle.Started(ctx).Err() != nil }

// untilDrained serves one of the leader's streams, and ends it when its connection is drained.
func untilDrained(ctx context.Context, serve func(context.Context) error) error {
	if isDraining(ctx) {
		return errDrained
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(connrecycle.Started(ctx), cancel)()
	err := serve(ctx)
	if err != nil && isDraining(ctx) {
		return errDrained // a client would take "canceled" as final
	}
	return err
}

// stopServingWhenDrained makes a stream treat the draining of its connection like a shutdown of the
// node. That ends submitters' streams between two messages, and relays.
func stopServingWhenDrained(ctx context.Context) (_ context.Context, release func()) {
	serving, ok := ctx.Value(servingKey{}).(context.Context)
	if !ok {
		return ctx, func() {}
	}
	serving, cancel := context.WithCancel(serving)
	stop := context.AfterFunc(connrecycle.Started(ctx), cancel)
	return context.WithValue(ctx, servingKey{}, serving), func() {
		stop()
		cancel()
	}
}
