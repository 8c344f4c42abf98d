package workload

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
)

// Clients submit orders (sagas_tasks.go), cancel some, and retry those that fail.

// maxOrderRuns is how often an order runs before its client gives up and leaves it compensated.
const maxOrderRuns = 3

func init() {
	register(Workload{
		Name:      "sagas",
		About:     "nested sagas with maps and a race that fail, are canceled and are retried; their effects must balance",
		Units:     sagaUnits,
		Run:       runSagas,
		Settle:    settleSagas,
		Check:     checkSagas,
		Weak:      weakSagas,
		NoUpgrade: true,
	})
}

func runSagas(ctx context.Context, l *Load) error {
	runClients(ctx, l, func(client, key string, r *rand.Rand) {
		placeOrder(ctx, l, r, client, key)
	})
	return nil
}

// placeOrder submits one order and follows it until it succeeds, has run maxOrderRuns times, or a
// call fails.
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
		_, err = do("retry", id, func(ctx context.Context) (string, error) {
			return "", l.Client.Retry(ctx, id, repeatAll)
		})
	}
}

// repeatAll answers a retry in the workloads, whose tasks without a compensation have no effect.
var repeatAll = sdk.Answers{Repeat: []string{"*"}}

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

// settledOrder is an order that has succeeded, or whose compensation has finished.
type settledOrder struct {
	key    string
	result *receipt // nil: it did not succeed
}

func checkSagas(e *evidence.Evidence) []evidence.Verdict {
	effects, err := readEffects(filepath.Join(e.Dir, effectsFile))
	var orders []settledOrder
	if err == nil {
		orders, err = settledOrders(e)
	}
	verdicts := judgeSagas(effects, orders)
	if err != nil {
		verdicts[0].Violate("cannot read the evidence: " + err.Error())
	}
	return verdicts
}

func readEffects(path string) (all []effect, err error) {
	lines, err := os.ReadFile(path)
	for line := range bytes.Lines(lines) {
		var e effect
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, e)
	}
	return all, err
}

// settledOrders reads the acknowledged orders from the final state. settleSagas has waited for each
// of them; one whose submission has an unknown outcome may still be running.
func settledOrders(e *evidence.Evidence) (all []settledOrder, err error) {
	v := e.Ledger.Machine.View()
	defer v.Close()
	for _, op := range e.Ops {
		if op.Kind != "submit" || op.Outcome != history.OK {
			continue
		}
		id, _ := fsm.ParseJobID(op.Value)
		_, state, err := v.JobHead(id)
		if err != nil {
			return nil, fmt.Errorf("order %s: %w", op.Key, err)
		}
		order := settledOrder{key: op.Key}
		if state == fsm.JobSuccess {
			var doc bytes.Buffer
			if err = v.JobResult(&doc, id); err == nil {
				err = json.Unmarshal(doc.Bytes(), &order.result)
			}
			if err != nil {
				return nil, fmt.Errorf("result of order %s: %w", op.Key, err)
			}
		}
		all = append(all, order)
	}
	return all, nil
}

// judgeSagas checks that the ledger of effects balances. The outside world is idempotent, as a
// payment provider is: a key takes effect once, and never after it was compensated, so an attempt
// that wakes up late is harmless.
func judgeSagas(effects []effect, orders []settledOrder) []evidence.Verdict {
	whole := evidence.Verdict{ID: "S13", Rule: "a successful saga leaves exactly the effects that its result depends on"}
	none := evidence.Verdict{ID: "S13", Rule: "a compensated saga leaves no effects"}
	reverse := evidence.Verdict{ID: "S13", Rule: "effects are compensated in reverse order of their dependencies"}
	standing := map[string]map[string][]string{} // by order and key: what the effect builds on
	void := map[string]bool{}
	for _, e := range effects {
		if standing[e.Order] == nil {
			standing[e.Order] = map[string][]string{}
		}
		stands := standing[e.Order]
		switch {
		case e.Undo:
			void[e.Key] = true
			delete(stands, e.Key)
			for key, after := range stands {
				if slices.Contains(after, e.Key) {
					reverse.Violate(fmt.Sprintf("order %s: %s was compensated before %s, which depends on it", e.Order, e.Key, key))
				}
			}
		case !void[e.Key]:
			stands[e.Key] = e.After
			if i := slices.IndexFunc(e.After, func(key string) bool { return void[key] }); i >= 0 {
				reverse.Violate(fmt.Sprintf("order %s: %s depends on %s, which was already compensated", e.Order, e.Key, e.After[i]))
			}
		}
		reverse.Count++
	}
	for _, o := range orders {
		stands := slices.Sorted(maps.Keys(standing[o.key]))
		if o.result == nil {
			none.Count++
			if len(stands) > 0 {
				none.Violate(fmt.Sprintf("order %s was compensated, but the effects %v remain", o.key, stands))
			}
			continue
		}
		whole.Count++
		if !slices.Equal(stands, o.result.Effects) {
			whole.Violate(fmt.Sprintf("order %s succeeded; missing from the ledger: %v; missing from its result: %v",
				o.key, without(o.result.Effects, stands), without(stands, o.result.Effects)))
		}
		for _, flaw := range o.result.Flaws {
			whole.Violate(fmt.Sprintf("order %s succeeded, but %s", o.key, flaw))
		}
	}
	return []evidence.Verdict{whole, none, reverse}
}

func without(all, these []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(these, s) })
}

// weakSagas requires at least one saga that succeeded after a retry, which is the case that the
// workload tests.
func weakSagas(e *evidence.Evidence) []string {
	retried := map[string]bool{}
	for _, op := range e.Ops {
		if op.Kind == "retry" && op.Outcome == history.OK {
			retried[op.Key] = true
		}
		if op.Kind == "await" && retried[op.Key] && op.Value == fsm.JobSuccess.String() {
			return nil
		}
	}
	return []string{"no saga succeeded after a retry"}
}
