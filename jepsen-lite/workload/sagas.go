package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Clients submit orders (sagas_tasks.go), cancel some, and retry those that fail.

// maxOrderRuns is how often an order runs before its client gives up and leaves it compensated.
const maxOrderRuns = 3

func init() {
	register(Workload{
		Name:   "sagas",
		About:  "sagas nested three deep, with maps and a race, that fail, are canceled and are retried; a ledger of their effects must balance",
		Units:  sagaUnits,
		Run:    runSagas,
		Settle: settleSagas,
		Check:  checkSagas,
		Weak:   weakSagas,
		Recent: true,
	})
}

func runSagas(ctx context.Context, l *Load) error {
	var clients sync.WaitGroup
	for c := range l.Clients {
		clients.Go(func() {
			r := rand.New(rand.NewPCG(l.Seed, uint64(c)))
			client := "c" + strconv.Itoa(c)
			for n := 0; ctx.Err() == nil; n++ {
				placeOrder(ctx, l, r, client, fmt.Sprintf("%s-%d", client, n))
			}
		})
	}
	clients.Wait()
	return nil
}

// placeOrder submits one order and follows it until it succeeds, has run maxOrderRuns times, or a call fails.
func placeOrder(ctx context.Context, l *Load, r *rand.Rand, client, key string) {
	do := func(kind, key string, call func(context.Context) (string, error)) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, opTimeout)
		defer cancel()
		return l.Do(client, kind, key, "", func() (string, error) { return call(ctx) })
	}
	id, err := do("submit", key, func(ctx context.Context) (string, error) {
		job, err := orderSaga.Submit(ctx, l.Client, receipt{Order: key}, sdk.JobKey(key))
		if err != nil {
			return "", err
		}
		return job.ID(), nil
	})
	for run := 1; err == nil; run++ {
		if r.IntN(6) == 0 {
			time.Sleep(time.Duration(r.IntN(100)) * time.Millisecond) // so that the cancel hits any step
			_, _ = do("cancel", id, func(ctx context.Context) (string, error) { return "", l.Client.Cancel(ctx, id, "chaos") })
		}
		var state string
		state, err = do("await", id, func(ctx context.Context) (string, error) { return awaitOrder(ctx, l, id) })
		if err != nil || state == string(sdk.Success) || run == maxOrderRuns {
			return
		}
		_, err = do("retry", id, func(ctx context.Context) (string, error) { return "", l.Client.Retry(ctx, id) })
	}
}

// awaitOrder returns the state of an order once it has succeeded or its compensation has finished.
func awaitOrder(ctx context.Context, l *Load, id string) (string, error) {
	_, err := orderSaga.Attach(l.Client, id).Await(ctx)
	if failed, ok := errors.AsType[*sdk.JobError](err); ok && (failed.Undo == "" || failed.Undo == "UNDONE") {
		return string(failed.State), nil
	}
	if err != nil {
		return "", err
	}
	return string(sdk.Success), nil
}

func settleSagas(ctx context.Context, l *Load) error {
	return awaitAll(l, func(id string) error {
		_, err := l.Do("settle", "await", id, "", func() (string, error) { return awaitOrder(ctx, l, id) })
		return err
	})
}
