package kernel_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/logentry"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// cost is the work for one task, in counts that depend on neither the hardware nor its load.
type cost struct {
	log    int     // bytes of the log entry
	keys   float64 // keys that are written to Pebble or removed from it
	state  int     // bytes of those keys and their values
	allocs float64 // allocations of Apply, decoding included
}

// costs are the limits for each operation, with a payload of 200 bytes and 500 commands per entry.
// The test also fails if a cost falls well below its limit: lower the limit then, to keep the gain.
//
// A completion and the following grant write two job records with their inline inputs, which trades
// more bytes for one key fewer.
var costs = map[string]cost{
	"submit": {log: 371, keys: 2, state: 352, allocs: 5.2},
	// A namespace with every quota set costs no more than one without.
	"submit, bounded":   {log: 371, keys: 2, state: 352, allocs: 5.2},
	"submit, with keys": {log: 393, keys: 4, state: 470, allocs: 11.4},
	"complete, next":    {log: 47, keys: 6, state: 763, allocs: 8.5},
	"step of a chain":   {log: 49, keys: 4.3, state: 465, allocs: 8},
	"shard of a map":    {log: 40, keys: 5.2, state: 222, allocs: 9.3},
}

// TestCost_NothingHasBecomeDearer detects performance regressions by counting, so it needs no idle
// machine.
func TestCost_NothingHasBecomeDearer(t *testing.T) {
	got := map[string]cost{
		"submit":            costOfSubmit(t, func(*fsmpb.SubmitJob) {}),
		"submit, bounded":   costOfSubmit(t, func(*fsmpb.SubmitJob) {}, kernel.FinishUpgrade(meta.Version), setAllQuotas()),
		"submit, with keys": costOfSubmit(t, func(c *fsmpb.SubmitJob) { c.Key = fmt.Sprintf("key-%x", c.Job[8:]) }),
		"complete, next":    costOfChain(t, 1),
		"step of a chain":   costOfChain(t, 10),
		"shard of a map":    costOfMap(t),
	}
	for name, most := range costs {
		check(t, name+": bytes of the log", float64(got[name].log), float64(most.log), 0.02)
		check(t, name+": keys", got[name].keys, most.keys, 0.02)
		check(t, name+": bytes of keys and values", float64(got[name].state), float64(most.state), 0.02)
		check(t, name+": allocations", got[name].allocs, most.allocs, 0.10)
	}
}

func check(t *testing.T, what string, got, most, slack float64) {
	t.Helper()
	switch {
	case got > most*(1+slack):
		t.Errorf("%s: %.2f for a task, at most %.2f are allowed", what, got, most)
	case got < most*(1-2*slack):
		t.Errorf("%s: %.2f for a task, and %.2f are allowed: note the gain in costs", what, got, most)
	}
}

// costMeter applies entries to an in-memory machine and adds up their cost.
type costMeter struct {
	t     *testing.T
	m     *fsm.Machine
	index uint64
	cost
	mallocs uint64
}

func newMeter(t *testing.T) *costMeter {
	m, err := fsm.Open(vfs.NewMem(), "state", txn.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return &costMeter{t: t, m: m}
}

func (x *costMeter) apply(cmds ...*fsmpb.Command) *txn.Result {
	x.t.Helper()
	x.index++
	data, err := logentry.EncodeEntry(int64(x.index), cmds)
	if err != nil {
		x.t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	entry, err := logentry.DecodeEntry(data)
	if err != nil {
		x.t.Fatal(err)
	}
	result, keys, bytes := x.m.ApplyCounted(txn.LogEntry{Index: x.index, Term: 1, Data: data},
		entry, func() { runtime.ReadMemStats(&after) })
	x.log += len(data)
	x.keys += float64(keys)
	x.state += bytes
	x.mallocs += after.Mallocs - before.Mallocs
	return result
}

// per returns the cost since the last reset, divided by n.
func (x *costMeter) per(n int) cost {
	return cost{log: x.log / n, keys: x.keys / float64(n), state: x.state / n, allocs: float64(x.mallocs) / float64(n)}
}

func (x *costMeter) reset() { x.cost, x.mallocs = cost{}, 0 }

const costRounds = 10

func setAllQuotas() *fsmpb.Command {
	n, bytes := uint64(1_000_000), uint64(1<<40)
	return &fsmpb.Command{Kind: &fsmpb.Command_SetNamespace{SetNamespace: &fsmpb.SetNamespace{
		Name: "default", Jobs: &n, Bytes: &bytes, Slots: &n, Rate: &fsmpb.Rate{N: n, PeriodMs: 1000},
	}}}
}

func costOfSubmit(t *testing.T, with func(*fsmpb.SubmitJob), before ...*fsmpb.Command) cost {
	x, graph := newMeter(t), dag.Encode(fsmtest.Chain(t, 1))
	if len(before) > 0 {
		x.apply(before...)
	}
	for round := range costRounds + 1 {
		if round == 1 {
			x.reset() // the first round also registers names and the graph, and fills caches
		}
		cmds := fsmtest.BenchSubmits(fsmtest.BenchBatch, graph)
		for _, c := range cmds {
			with(c.GetSubmitJob())
		}
		x.apply(cmds...)
	}
	return x.per(costRounds * fsmtest.BenchBatch)
}

// costOfChain measures a completion together with the grant that follows it.
func costOfChain(t *testing.T, steps int) cost {
	x, graph := newMeter(t), dag.Encode(fsmtest.Chain(t, steps))
	x.apply(kernel.FinishUpgrade(meta.Version)) // so that the queue has its default order
	for range 2*costRounds/steps + 2 {
		x.apply(fsmtest.BenchSubmits(fsmtest.BenchBatch, graph)...)
	}
	grants := x.apply(fsmtest.OpenWorker("w", fsmtest.BenchBatch, "t")).Grants
	done := 0
	for round := range costRounds + 1 {
		if round == 1 {
			x.reset()
			done = 0
		}
		grants = x.apply(completeAll(grants, `{"ok":true}`)...).Grants
		done += len(grants)
	}
	if done != costRounds*fsmtest.BenchBatch {
		t.Fatalf("%d tasks were leased", done)
	}
	return x.per(done)
}

func costOfMap(t *testing.T) cost {
	x := newMeter(t)
	grants := x.apply(fsmtest.OpenWorker("w", fsmtest.BenchBatch, "t", "sum")).Grants
	c := fsmtest.Submit("map", fsmtest.MapFold(t, 16, dag.Options{}), "["+strings.Repeat("1,", 20_000)+"1]")
	grants = append(grants, x.apply(c).Grants...)
	done := 0
	for round := range costRounds + 1 {
		if round == 1 {
			x.reset()
			done = 0
		}
		done += len(grants)
		grants = x.apply(completeAll(grants, `1`)...).Grants
	}
	return x.per(done)
}

func completeAll(grants []txn.Grant, value string) (cmds []*fsmpb.Command) {
	for _, g := range grants {
		cmds = append(cmds, fsmtest.Complete(g, value))
	}
	return cmds
}
