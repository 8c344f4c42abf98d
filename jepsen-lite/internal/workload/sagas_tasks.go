package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/fanfold/fanfold/sdk"
)

// receipt is the input and the result of every task of an order. Each run of a task returns another
// value, because it adds its idempotency key or draws new items. A value that a retry should have
// discarded is therefore recognizable in the order's result.
type receipt struct {
	Order   string   `json:"order"`
	Item    string   `json:"item,omitempty"`    // one random path element for each enclosing map
	Effects []string `json:"effects,omitempty"` // keys of the effects that this value builds on, sorted
	Flaws   []string `json:"flaws,omitempty"`   // maps whose results did not match their lists
}

// effect is a line of the ledger, the file that stands for the outside world.
type effect struct {
	Order string   `json:"order"`
	Key   string   `json:"key"`
	Undo  bool     `json:"undo,omitempty"`
	After []string `json:"after,omitempty"` // the effects that this one builds on
}

const effectsFile = "effects.jsonl"

// effectsPath is the ledger of this worker process. sagaUnits sets it before any task runs.
var effectsPath string

func sagaUnits(dir string) []sdk.Registrable {
	effectsPath = filepath.Join(dir, effectsFile)
	return []sdk.Registrable{orderSaga}
}

// writeEffect appends one line by one write, so the file orders the effects of all workers.
func writeEffect(e effect) error {
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(effectsPath, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(append(line, '\n'))
	return errors.Join(err, f.Close())
}

// mayFail fails one task in 25 for good, so that about half of the runs of an order succeed.
func mayFail() error {
	if rand.IntN(25) == 0 {
		return sdk.Permanent(errors.New("declined"))
	}
	return nil
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

var compensate = sdk.NewTask("chaos.compensate", func(_ context.Context, u sdk.Undo[receipt, receipt]) (bool, error) {
	return true, writeEffect(effect{Order: u.In.Order, Key: u.Key, Undo: true})
}, tokenPolicy)

// compensable returns a task that has one effect.
func compensable(name string) *sdk.Task[receipt, receipt] {
	return sdk.WithUndo(sdk.NewTask("chaos."+name, func(ctx context.Context, r receipt) (receipt, error) {
		if err := mayFail(); err != nil {
			return r, err
		}
		err := writeEffect(effect{Order: r.Order, Key: sdk.Key(ctx), After: r.Effects})
		r.Effects = union(r.Effects, []string{sdk.Key(ctx)})
		return r, err
	}, tokenPolicy), compensate)
}

// mapped is a map's list and its results.
type mapped struct {
	Items   []receipt `json:"items"`
	Results []receipt `json:"results"`
}

// parts are the three branches of an order.
type parts struct {
	Slot    receipt `json:"slot"`
	Parcels receipt `json:"parcels"`
	Carrier receipt `json:"carrier"`
}

func merge(into receipt, all ...receipt) receipt {
	for _, r := range all {
		into.Effects, into.Flaws = union(into.Effects, r.Effects), union(into.Flaws, r.Flaws)
	}
	return into
}

var (
	splitItems = sdk.NewTask("chaos.split", func(_ context.Context, r receipt) ([]receipt, error) {
		items := slices.Repeat([]receipt{r}, 1+rand.IntN(3))
		for i := range items {
			items[i].Item = fmt.Sprintf("%s/%x", r.Item, rand.Uint32())
		}
		return items, nil
	}, tokenPolicy)

	gatherItems = sdk.NewTask("chaos.gather", func(_ context.Context, m mapped) (receipt, error) {
		r := merge(m.Items[0], m.Results...)
		if !slices.EqualFunc(m.Items, m.Results, func(a, b receipt) bool { return a.Item == b.Item }) {
			r.Flaws = append(r.Flaws, fmt.Sprintf("the %d results of a map do not match its %d items", len(m.Results), len(m.Items)))
		}
		r.Item = path.Dir(r.Item)
		return r, mayFail()
	}, tokenPolicy)

	confirmSlot = sdk.NewTask("chaos.confirm", func(_ context.Context, r receipt) (receipt, error) { return r, mayFail() }, tokenPolicy)

	// shipOrder fails more often than the other tasks, to test the compensation of an order whose
	// other steps and child jobs have all succeeded.
	shipOrder = sdk.NewTask("chaos.ship", func(_ context.Context, p parts) (receipt, error) {
		if rand.IntN(4) == 0 {
			return receipt{}, sdk.Permanent(errors.New("no courier"))
		}
		return merge(p.Slot, p.Parcels, p.Carrier), nil
	}, tokenPolicy)
)

func gathered(items, results sdk.Ref[[]receipt]) sdk.Ref[receipt] {
	return sdk.Then(sdk.Join(
		sdk.Into(items, func(m *mapped) *[]receipt { return &m.Items }),
		sdk.Into(results, func(m *mapped) *[]receipt { return &m.Results })), gatherItems)
}

var (
	// slotSaga depends on nothing, so a retry reopens its job. The other children are replaced.
	slotSaga = sdk.NewWorkflow("chaos.slot", func(r sdk.Ref[receipt]) sdk.Ref[receipt] {
		return sdk.Then(sdk.Then(r, compensable("book")), confirmSlot)
	})
	packSaga = sdk.NewWorkflow("chaos.pack", func(r sdk.Ref[receipt]) sdk.Ref[receipt] {
		items := sdk.Then(r, splitItems)
		return gathered(items, sdk.Each(items, compensable("pick")))
	})
	parcelSaga = sdk.NewWorkflow("chaos.parcel", func(r sdk.Ref[receipt]) sdk.Ref[receipt] {
		return sdk.ThenJob(sdk.Then(r, compensable("label")), packSaga)
	})
	orderSaga = sdk.NewWorkflow("chaos.order", func(r sdk.Ref[receipt]) sdk.Ref[receipt] {
		paid := sdk.Then(r, compensable("charge"))
		parcels := sdk.Then(paid, splitItems)
		carriers := []sdk.Ref[receipt]{sdk.Then(paid, compensable("air")), sdk.Then(paid, compensable("sea"))}
		return sdk.Then(sdk.Join(
			sdk.Into(sdk.ThenJob(r, slotSaga), func(p *parts) *receipt { return &p.Slot }),
			sdk.Into(gathered(parcels, sdk.EachJob(parcels, parcelSaga)), func(p *parts) *receipt { return &p.Parcels }),
			sdk.Into(sdk.FirstOf(carriers), func(p *parts) *receipt { return &p.Carrier })), shipOrder)
	})
)
