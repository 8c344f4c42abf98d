package data_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// thing shares memory in every way, and the stages below reuse and overwrite that memory.
type thing struct {
	N    *int
	List []int
	Tags map[string]int
}

type thingRow = data.Row[string, thing]

func (a thing) clone() thing { return thing{new(*a.N), slices.Clone(a.List), maps.Clone(a.Tags)} }

// absorb is associative, but not commutative.
func (a thing) absorb(b thing) thing {
	*a.N = (*a.N + *b.N) % 1000
	a.List = append(a.List, b.List...)
	a.List = a.List[max(0, len(a.List)-5):]
	maps.Copy(a.Tags, b.Tags)
	return a
}

// Some keys are prefixes of others, or contain the bytes that end a string in a key.
var thingKeys = []string{"", "a", "a\x00", "a\x00\x01", "a\x01", "ab", "b", "longer than a prefix", "longer than a prefix!", strings.Repeat("k", 300)}

func scatter(salt int, v thing, emit func(string, thing)) {
	for i := range (*v.N + salt) % 4 {
		emit(thingKeys[(*v.N/4+salt*i)%len(thingKeys)], v)
		*v.N, v.List[0], v.Tags[fmt.Sprint(i)] = (*v.N*7+salt)%1000, salt, *v.N
	}
}

func runningTotals(values iter.Seq[thing], emit func(thing)) thing {
	total := thing{N: new(0), Tags: map[string]int{}}
	for v := range values {
		if total = total.absorb(v); *total.N%3 > 0 {
			emit(total)
		}
	}
	return total
}

func pairThings(l, r *thing, emit func(thing)) {
	if l == nil || r == nil {
		emit(*cmp.Or(l, r))
	} else if (*l.N+*r.N)%3 == 0 {
		emit(l.clone().absorb(*r))
	}
}

func thingOrder(v thing) string { return thingKeys[*v.N%5] }

func compareThings(a, b thing) int { return cmp.Compare(thingOrder(a), thingOrder(b)) }

var salt = data.NewParam[int]("salt")

func scatterRows[K comparable](ctx context.Context, r data.Row[K, thing], emit func(string, thing)) error {
	n, err := salt.Get(ctx)
	scatter(n, r.Value, emit)
	return err
}

func totalsOf(_ context.Context, _ string, values iter.Seq[thing], emit func(thing)) error {
	runningTotals(values, emit)
	return nil
}

var (
	thingStages = map[string]*data.Reduction[thingRow, string, thing, thing]{
		"sort":    data.Sort("sort", scatterRows[string]).Reuse(data.Reuse{Version: "1"}),
		"group":   data.Group("group", scatterRows[string], totalsOf).Partitions(3),
		"ordered": data.OrderValues(data.Group("ordered", scatterRows[string], totalsOf), thingOrder),
		"first":   data.FirstN("first", 3, scatterRows[string], thingOrder),
		"merge":   data.ReduceByKey("merge", scatterRows[string], thing.absorb),
		"combine": data.MapReduce("combine", scatterRows[string], func(_ context.Context, _ string, values iter.Seq[thing]) (thing, error) {
			return runningTotals(values, func(thing) {}), nil
		}).Combine(thing.absorb).Reuse(data.Reuse{Version: "1"}),
	}
	thingMap = data.Map("map", func(ctx context.Context, r thingRow, emit func(thing)) error {
		return scatterRows(ctx, r, func(_ string, v thing) { emit(v) })
	})
	thingJoins = map[string]*data.Reduction[data.Either[data.Row[data.NoKey, thing], thingRow], string, data.Either[thing, thing], thing]{
		"inner": data.Join("inner", scatterRows[data.NoKey], scatterRows[string], func(_ context.Context, _ string, l, r thing, emit func(thing)) error {
			pairThings(&l, &r, emit)
			return nil
		}),
		"outer": data.OuterJoin("outer", scatterRows[data.NoKey], scatterRows[string], func(_ context.Context, _ string, l, r *thing, emit func(thing)) error {
			pairThings(l, r, emit)
			return nil
		}),
	}
	// The mappers of a hash-partitioned table see it bucket by bucket, which plain Go cannot predict.
	byKey = data.Sort("by-key", func(_ context.Context, r thingRow, emit func(string, thing)) error { emit(r.Key, r.Value); return nil })
)

func plainScatter(salt int, in []thingRow) (out []thingRow) {
	for _, r := range in {
		scatter(salt, r.Value.clone(), func(k string, v thing) { out = append(out, thingRow{Key: k, Value: v.clone()}) })
	}
	return out
}

// plainStage computes a stage in plain Go. left is the other input of a join.
func plainStage(name string, salt int, left, in []thingRow) (out []thingRow) {
	for _, key := range slices.Sorted(slices.Values(thingKeys)) {
		valuesIn := func(rows []thingRow) (values []thing) {
			for _, r := range plainScatter(salt, rows) {
				if r.Key == key {
					values = append(values, r.Value)
				}
			}
			return values
		}
		lefts, values := valuesIn(left), valuesIn(in)
		emit := func(v thing) { out = append(out, thingRow{Key: key, Value: v.clone()}) }
		switch {
		case name == "sort", name == "outer" && (lefts == nil || values == nil):
			for _, v := range slices.Concat(lefts, values) {
				emit(v)
			}
		case name == "first":
			slices.SortStableFunc(values, compareThings)
			for _, v := range values[:min(3, len(values))] {
				emit(v)
			}
		case name == "ordered":
			slices.SortStableFunc(values, compareThings)
			fallthrough
		case name == "group":
			runningTotals(slices.Values(values), emit)
		case (name == "combine" || name == "merge") && values != nil:
			emit(runningTotals(slices.Values(values), func(thing) {}))
		default:
			for _, r := range values {
				for _, l := range lefts {
					pairThings(&l, &r, emit)
				}
			}
		}
	}
	return out
}

func await[In, Out any](t *testing.T, c *sdk.Client, w sdk.Submittable[In, Out], in In) Out {
	t.Helper()
	job, err := w.Submit(t.Context(), c, in)
	if err != nil {
		t.Fatal(err)
	}
	out, err := job.Await(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func randomThings(t *testing.T, r *rand.Rand, n int) (rows []thingRow, _ data.Source[thingRow]) {
	var text strings.Builder
	for i := range n {
		rows = append(rows, thingRow{Value: thing{new(r.IntN(1000)), r.Perm(1 + r.IntN(3)), map[string]int{"n": i}}})
		_ = json.NewEncoder(&text).Encode(rows[i])
	}
	return rows, data.JSONLines[thingRow](texts(t, map[string]string{"a": text.String()}))
}

func TestRandomPipelines_EqualPlainGo(t *testing.T) {
	store(t)
	seeds := testrun.Sized[uint64](1, 2)
	if testrun.Nightly() {
		seeds = 20
	}
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		names := []string{"sort", "group", "ordered", "combine", "inner", "outer", "first", "merge"}
		c.StartWorker(sdk.WorkerConfig{}, thingMap, byKey, thingJoins["inner"], thingJoins["outer"],
			thingStages["sort"], thingStages["group"], thingStages["ordered"], thingStages["combine"],
			thingStages["first"], thingStages["merge"])
		for seed := range seeds {
			r := rand.New(rand.NewPCG(seed, 1))
			var want []thingRow
			var in data.Source[thingRow]
			for _, i := range r.Perm(len(names)) {
				more, source := randomThings(t, r, r.IntN(40))
				name, n := names[i], r.IntN(100)
				source.SplitBytes = 500 + r.Int64N(3000) + 10*int64(len(want))
				var table data.Table[string, thing]
				var left []thingRow
				if join := thingJoins[name]; join != nil {
					rows, file := randomThings(t, r, r.IntN(9))
					mapped := await(t, c.Client(), thingMap, file.Given(salt.Is(n))).Source()
					left = plainScatter(n, rows)
					table = await(t, c.Client(), join, data.Both(data.List[data.Row[data.NoKey, thing]](), in).And(data.Both(mapped, source)).Given(salt.Is(n)))
				} else {
					table = await(t, c.Client(), thingStages[name], in.And(source).Given(salt.Is(n)))
				}
				want = plainStage(name, n, left, append(want, more...))
				a, _ := json.Marshal(allRows(t, table))
				if b, _ := json.Marshal(want); string(a) != string(b) {
					t.Fatalf("seed %d, %s:\n got %.1000s\nwant %.1000s", seed, name, a, b)
				}
				in = await(t, c.Client(), byKey, table.Source()).Source()
			}
		}
	})
}
