package fieldloss_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
)

// emitting returns a job whose table has one row.
func emitting[K comparable, V any](name string, k K, v V) *data.Reduction[int, K, V, V] {
	return data.Sort(name, func(_ context.Context, _ int, emit func(K, V)) error { emit(k, v); return nil })
}

func sum[K any](_ context.Context, _ K, values iter.Seq[int]) (total int, _ error) {
	for n := range values {
		total += n
	}
	return total, nil
}

func identity(_ context.Context, n int, emit func(int, int)) error { emit(n, n); return nil }

func as[K comparable, V any](t data.Stored) string { return rows(data.Table[K, V]{Stored: t}, nil) }

func TestTable_ConvertsExactlyOrNamesBothTypes(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		numbers := data.Sort("numbers", identity)
		wider := data.Sort("wider", func(_ context.Context, r data.Row[uint64, uint64], emit func(int, int)) error {
			emit(int(r.Key), int(r.Value))
			return nil
		})
		c.deploy(numbers, wider)
		of := func(n ...int) data.Stored { return must(run(c, numbers, data.List(n...))).Stored }
		table := of(1000, 21)
		unsigned := data.Table[uint64, uint64]{Stored: table}
		const intact = "[{21 21} {1000 1000}]"
		wantText(t, rows(unsigned, nil), intact)
		wantText(t, rows(run(c, wider, unsigned.Source())), intact)
		wantText(t, as[float64, float64](table), intact)
		written := must(unsigned.Write(t.Context(), t.TempDir(), data.AsCSV))
		wantText(t, string(must(written[0].Bytes(t.Context()))), "21,21\n1000,1000\n")
		wantText(t, as[int, struct{}](table), "[{21 {}} {1000 {}}]")
		wantText(t, as[int, string](table), "int cannot be read as string")
		wantText(t, as[string, int](table), "int cannot be read as string")
		wantText(t, as[int, int8](table), "int64 1000 is out of range for int8")
		wantText(t, as[int8, int](table), "int64 1000 is out of range for int8")
		wantText(t, as[uint64, uint64](of(-1)), "int cannot be read as uint64")
		wantText(t, as[float64, float64](of(1<<53+1)), "would be rounded in a float64")
	})
}

func TestTable_NamesTheFieldThatAConversionWouldChange(t *testing.T) {
	type before struct {
		Price, Whole float64
		Qty          *int
		Raw          []byte
		Any          any
		n            int
	}
	type wider struct {
		Whole int64
		Added *int
		Spare int `json:",omitempty"`
	}
	withCluster(t, func(t *testing.T, c *cluster) {
		old := emitting("old", 1, before{Price: 0.1, Whole: 1 << 62, Any: []any{21}, n: 1})
		retyped := emitting("retyped", 1, before{Any: time.Second})
		c.deploy(old, retyped)
		wantText(t, rows(run(c, retyped, data.List(0))), "before.Any holds a type that would come back as decoded JSON")
		table := must(run(c, old, data.List(0)))
		wantText(t, as[int, wider](table.Stored), fmt.Sprint(wider{Whole: 1 << 62}))
		wantText(t, as[int, struct{ Price float32 }](table.Stored), `Price: "0.1" would be rounded`)
		wantText(t, as[int, struct{ Qty int }](table.Stored), "Qty: the value is missing")
		wantText(t, as[int, struct{ Raw string }](table.Stored), "Raw would be converted")
		wantText(t, as[int, struct{ Added int }](table.Stored), "Added is not among the stored fields")
		wantText(t, as[int, struct{ Whole, n int }](table.Stored), "n would be lost")
		wantText(t, as[int, struct{ Any any }](table.Stored), "Any would become decoded JSON")
		wantText(t, as[int, map[string]any](table.Stored), "entry Raw would be converted")

		// Release 0.5 would compute these inputs without the notice.
		table.Counters.Noticed = map[string]int64{"a notice": 0}
		doc := must(json.Marshal(table.Source().Given(data.NewParam[data.Stored]("p").Is(table.Stored))))
		if strings.Contains(string(doc), "noticed") {
			t.Errorf("the input is %s", doc)
		}
	})
}

func TestTable_ReadAsAMapOrWrittenWithAnAny(t *testing.T) {
	type Left struct{ ID []int }
	type Right struct{ ID, Large []int }
	type both struct {
		Left
		Right
	}
	withCluster(t, func(t *testing.T, c *cluster) {
		joined := emitting("joined", 1, both{Large: []int{1}})
		raw := emitting[int, any]("raw", 1, []byte("hi"))
		c.deploy(joined, raw)
		table := must(run(c, joined, data.List(0))).Stored
		wantText(t, as[int, map[string][]int](table), "entry ID would get only one")
		wantText(t, as[int, struct{ Large [2]int }](table), "fewer elements")
		_, err := must(run(c, raw, data.List(0))).Write(t.Context(), t.TempDir(), data.AsJSONLines)
		wantText(t, fmt.Sprint(err), "Row.Value holds a time or bytes")
	})
}

func TestRetry_AfterADeployThatChangesAType(t *testing.T) {
	failLast := func(n int) error {
		if n == 0 {
			time.Sleep(time.Second) // the other tasks finish
			return sdk.Permanent(errors.New("bad"))
		}
		return nil
	}
	inMapper := data.MapReduce("ids", func(_ context.Context, n int, emit func(int, int)) error {
		emit(n, n)
		return failLast(n)
	}, sum)
	inReducer := data.MapReduce("ids", identity, func(_ context.Context, n int, _ iter.Seq[int]) (int, error) {
		return n, failLast(n)
	}).Partitions(16)
	textKeys := data.MapReduce("ids", func(_ context.Context, n int, emit func(string, int)) error {
		emit(strconv.Itoa(n), n)
		return nil
	}, sum)
	unsigned := data.MapReduce("ids", func(_ context.Context, n int, emit func(int, uint64)) error {
		emit(n, uint64(n))
		return nil
	}, func(_ context.Context, _ int, v iter.Seq[uint64]) (uint64, error) { return slices.Collect(v)[0], nil })
	withCluster(t, func(t *testing.T, c *cluster) {
		retried := func(before *data.Reduction[int, int, int, int], after sdk.Registrable) string {
			c.deploy(before)
			job := must(before.Submit(t.Context(), c.client, data.List(7, 21, 0)))
			wantText(t, rows(job.Await(t.Context())), "bad")
			c.deploy(after)
			must(0, job.Retry(t.Context()))
			return rows(job.Await(t.Context()))
		}
		wantText(t, retried(inMapper, textKeys), "keys of another type, int instead of string")
		wantText(t, retried(inMapper, unsigned), "[{0 0} {7 7} {21 21}]")
		wantText(t, retried(inReducer, unsigned), "values of another type")
	})
}

func TestInput_NamesFieldsThatNoRecordFills(t *testing.T) {
	type address struct{ Zip int }
	type order struct {
		CustID int
		Name   string
		To     *address `json:",omitempty"`
		total  int
	}
	withCluster(t, func(t *testing.T, c *cluster) {
		read := data.MapReduce("read", func(_ context.Context, o order, emit func(int, int)) error {
			emit(o.CustID, o.total)
			return nil
		}, sum).Reuse(data.Reuse{Version: "1"})
		export := emitting("export", 1, struct{ CustID, Name, Total int }{})
		c.deploy(read, export)
		documents := func(name, text string) data.Source[order] {
			source := data.JSONLines[order](c.file(name, text))
			source.SplitBytes = 64
			return source
		}
		misspelled := strings.Repeat(`{"custid":1,"nome":"a"}`+"\n", 8)
		written := must(must(run(c, export, data.List(0))).Write(t.Context(), t.TempDir(), parquet.Layout))
		for _, test := range []struct {
			source data.Source[order]
			want   string
		}{
			{source: documents("a", misspelled), want: "no document has Name:"},
			{source: documents("a", misspelled+`{"custid":0,"name":""}`)},
			{source: documents("a", `{"custid":null,"name":""}`), want: "CustID: the value is missing"},
			{
				source: documents("bad", misspelled).And(documents("good", `{"custid":1,"name":""}`)),
				want:   "bad: fieldloss_test.order: no document has Name:",
			},
			{source: documents("name=a/a", misspelled)},
			{source: documents("custid=1/a", `{"name":""}`)},
			{source: documents("custid=__HIVE_DEFAULT_PARTITION__/a", `{"name":""}`), want: "the value is missing"},
			{source: documents("a", `{"custid":1,"name":"","to":{"zap":1}}`), want: "To.Zip: the value is missing"},
			{source: documents("a", `{"custid":1,"name":"","total":1}`), want: "order.total cannot be read"},
			{source: data.CSV[order](c.file("a", "custid,name\n1,a\n"))},
			{source: data.CSV[order](c.file("a", "custid,name,total\n1,a,1\n")), want: "order.total cannot be read"},
			{source: data.CSV[order](c.file("a", "custid,name,name\n1,a,b\n")), want: "column Name more than once"},
			{source: parquet.Rows[order](written[0].Path), want: "order.total cannot be read"},
		} {
			for range 2 { // the second job uses the cache
				_, err := run(c, read, test.source)
				wantText(t, fmt.Sprint(err), cmp.Or(test.want, "<nil>"))
			}
		}
	})
}

type stamp struct{ time.Time }

type oddKey struct{ ID *int }

// oddKeyOf has a null ID for 0.
func oddKeyOf(n int) oddKey {
	if n == 0 {
		return oddKey{}
	}
	return oddKey{ID: &n}
}

func TestJoin_NullKeysMatchNothing(t *testing.T) {
	byKey := func(_ context.Context, n int, emit func(oddKey, int)) error { emit(oddKeyOf(n), n); return nil }
	inner := data.Join("inner", byKey, byKey, func(_ context.Context, _ oddKey, l, _ int, emit func(int)) error {
		emit(l)
		return nil
	})
	var sides []string
	outer := data.OuterJoin("outer", byKey, byKey, func(_ context.Context, _ oddKey, l, r *int, _ func(int)) error {
		sides = append(sides, fmt.Sprint(l != nil, r != nil))
		return nil
	}).Partitions(1)
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(inner, outer)
		in := data.Both(data.List(0, 0, 1), data.List(0, 1))
		if pairs := must(run(c, inner, in)); pairs.Rows != 1 {
			t.Errorf("the join has %d rows, want 1", pairs.Rows)
		}
		must(run(c, outer, in))
		slices.Sort(sides)
		wantText(t, fmt.Sprint(sides), "[false true true false true false true true]")
	})
}

func TestLookup_FindsPointerKeysOnlyIfItIsShared(t *testing.T) {
	sorted := data.Sort("sorted", func(_ context.Context, n int, emit func(oddKey, int)) error {
		emit(oddKeyOf(n), n)
		return nil
	})
	lookup := data.SharedLookup[oddKey, int]("lookup")
	find := data.Sort("find", func(ctx context.Context, n int, emit func(int, int)) error {
		table, err := lookup.Get(ctx)
		if v, ok := table.Find(oddKeyOf(n)); ok {
			emit(n, v)
		}
		return err
	})
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(sorted, find)
		table := must(run(c, sorted, data.List(0, 9)))
		_, err := data.Lookup(t.Context(), table)
		wantText(t, fmt.Sprint(err), "use data.SharedLookup")
		wantText(t, rows(run(c, find, data.List(8, 9).Given(lookup.Is(table)))), "[{9 9}]")
	})
}

func TestSharedLookup_IsLoadedOnceAndReleased(t *testing.T) {
	lookup := data.SharedLookup[int, *int]("lookup")
	var mu sync.Mutex
	copies := map[*int]bool{}
	find := data.MapReduce("find", func(ctx context.Context, _ int, emit func(int, int)) error {
		table, err := lookup.Get(ctx)
		if v, ok := table.Find(1); ok {
			mu.Lock()
			defer mu.Unlock()
			copies[v] = true
			emit(*v, 1)
		}
		return err
	}, sum)
	withCluster(t, func(t *testing.T, c *cluster) {
		five, six := emitting("five", 1, new(5)), emitting("six", 1, new(6))
		c.deploy(five, six, find)
		check := func(table data.Table[int, *int], want string, loads int) {
			t.Helper()
			wantText(t, rows(run(c, find, data.List(make([]int, 12)...).Given(lookup.Is(table)))), want)
			if len(copies) != loads {
				t.Errorf("%d tables were loaded, want %d", len(copies), loads)
			}
		}
		table := must(run(c, five, data.List(0)))
		check(table, "[{5 12}]", 1)
		check(must(run(c, five, data.List(1))), "[{5 12}]", 1) // equal rows in other files
		time.Sleep(time.Minute)
		check(table, "[{5 12}]", 2)
		check(must(run(c, six, data.List(0))), "[{6 12}]", 3)
		check(table, "[{5 12}]", 4)
		check(must(run(c, six, data.List(0, 0))), "several rows", 4)
		c.wantLogged()
	})
}

func TestSlips_AreNotSilent(t *testing.T) {
	var outage error
	limit := data.PreparedParam("limit", func(_ context.Context, n int) (int, error) { return n, outage })
	careless := data.MapReduce("careless", func(ctx context.Context, _ int, emit func(int, int)) error {
		n, _ := limit.Get(ctx)
		emit(n, 1)
		return nil
	}, sum).Reuse(data.Reuse{Version: "1"})
	base := data.MapReduce("base", identity, sum)
	ordered := data.OrderValues(base, func(n int) int { return n })
	panics := data.MapReduce("panics", func(_ context.Context, n int, emit func(int, int)) error {
		emit(1/n, 1)
		return nil
	}, sum)
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(base, panics)
		job := must(panics.Submit(t.Context(), c.client, data.JSONLines[int](c.file("n.jsonl", "1\n0\n"))))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		const place = "n.jsonl, line 2: panic: runtime error: integer divide by zero"
		wantText(t, rows(job.Await(ctx)), place)
		c.wantLogged(place)

		wantText(t, rows(run(c, ordered, data.List(1))), "an order by int, which a worker lacks")
		c.deploy(ordered)
		must(run(c, ordered, data.List(1)))
		c.wantLogged()

		c.deploy(careless)
		_, err := run(c, careless, data.List(1))
		wantText(t, fmt.Sprint(err), "a mapper or reducer has ignored the error of Get")
		outage = errors.New("the disk is away")
		_, err = run(c, careless, data.List(1).Given(limit.Is(5)))
		wantText(t, fmt.Sprint(err), "the disk is away")
		outage = nil
		wantText(t, rows(run(c, careless, data.List(1).Given(limit.Is(5)))), "[{5 1}]")
	})
}

func TestMapper_PanicsThroughInterceptors(t *testing.T) {
	panics := data.MapReduce("panics", func(context.Context, int, func(int, int)) error { panic("boom") }, sum)
	catch := func(ctx context.Context, input []byte, next sdk.Handler) (result []byte, err error) {
		defer func() {
			if recover() == "boom" {
				err = errors.New("caught")
			}
			if err != nil {
				err = sdk.Permanent(err)
			}
		}()
		return next(ctx, input)
	}
	withCluster(t, func(t *testing.T, c *cluster) {
		c.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{catch}}, panics)
		wantText(t, rows(run(c, panics, data.List(1))), "caught")
	})
}
