package fieldloss_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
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

// logDefault sends the default logger, which a reader outside a task uses, to the cluster's log.
func (c *cluster) logDefault() {
	before := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(c, nil)))
	c.t.Cleanup(func() { slog.SetDefault(before) })
}

func TestTable_ConvertsExactlyOrNamesBothTypes(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		numbers := data.Sort("numbers", identity)
		wider := data.Sort("wider", func(_ context.Context, r data.Row[uint64, uint64], emit func(int, int)) error {
			emit(int(r.Key), int(r.Value))
			return nil
		})
		c.deploy(numbers, wider)
		c.logDefault()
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
		c.wantLogged()
		as[float64, float64](of(1<<53 + 1))
		c.wantLogged("the key is rounded from int to float64", "the value is rounded")
	})
}

func TestTable_NamesTheFieldsThatAConversionChanges(t *testing.T) {
	type before struct {
		Price, Whole float64
		Qty          *int
		Raw          []byte
		Any          any
		n            int
	}
	type after struct {
		Price float32
		Whole int64
		Qty   int
		Raw   string
		Any   any
		Added int
		Spare int `json:",omitempty"`
		n     int
	}
	withCluster(t, func(t *testing.T, c *cluster) {
		old := emitting("old", 1, before{Price: 0.1, Whole: 1 << 62, Any: []any{time.Second, 21}, n: 1})
		c.deploy(old)
		c.logDefault()
		table := must(run(c, old, data.List(0)))
		c.wantLogged("before.Any holds a type that comes back as decoded JSON")
		wantText(t, as[int, after](table.Stored), fmt.Sprint(after{Price: 0.1, Whole: 1 << 62, Any: []any{1e9, 21}, n: 0}))
		c.wantLogged("Price is rounded", "Qty is zero", "Raw is converted", "Added is zero", "after.n is lost",
			"after.Any becomes decoded JSON")
		as[int, map[string]any](table.Stored)
		c.wantLogged("entry Raw is converted", "entry Any becomes", "entry n is missing")

		// Release 0.5 would compute these inputs without the notice.
		doc := must(json.Marshal(table.Source().Given(data.NewParam[data.Stored]("p").Is(table.Stored))))
		if len(table.Counters.Notices()) != 1 || strings.Contains(string(doc), "noticed") {
			t.Errorf("the table has the notices %v, and the input is %s", table.Counters.Notices(), doc)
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
		joined := emitting("joined", 1, both{Large: []int{1<<24 + 1}})
		raw := emitting[int, any]("raw", 1, []byte("hi"))
		c.deploy(joined, raw)
		c.logDefault()
		as[int, map[string][2]float32](must(run(c, joined, data.List(0))).Stored)
		c.wantLogged("entry ID gets only one", "entry Large is padded", "entry Large is rounded")
		must(must(run(c, raw, data.List(0))).Write(t.Context(), t.TempDir(), data.AsJSONLines))
		c.wantLogged("Row.Value holds a time or bytes")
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
		misspelled := strings.Repeat(`{"cust_id":1,"name":"a"}`+"\n", 8)
		written := must(must(run(c, export, data.List(0))).Write(t.Context(), t.TempDir(), parquet.Layout))
		for _, test := range []struct {
			source data.Source[order]
			want   []string
		}{
			{source: documents("a", misspelled), want: []string{"no document has a value for CustID:"}},
			{source: documents("a", misspelled+`{"custid":0}`)},
			{source: documents("a", `{"custid":null,"name":""}`), want: []string{"a value for CustID:"}},
			{
				source: documents("bad", misspelled).And(documents("good", `{"custid":1,"name":""}`)),
				want:   []string{"bad: fieldloss_test.order: no document has a value for CustID:"},
			},
			{source: documents("custid=1/a", misspelled)},
			{
				source: documents("a", `{"custid":1,"name":"","to":{"zap":1},"total":1}`),
				want:   []string{"a value for Zip", "order.total is not read"},
			},
			{source: data.CSV[order](c.file("a", "custid,name\n1,a\n"))},
			{source: data.CSV[order](c.file("a", "custid,name,total\n1,a,1\n")), want: []string{"order.total is not"}},
			{source: data.CSV[order](c.file("a", "custid,name,name\n1,a,b\n")), want: []string{"a column Name is not"}},
			{source: parquet.Rows[order](written[0].Path), want: []string{"order.total is not read"}},
		} {
			for range 2 { // the second job uses the cache
				must(run(c, read, test.source))
				c.wantLogged(test.want...)
			}
		}
	})
}

type stamp struct{ time.Time }

type oddKey struct {
	ID *int
	At stamp
}

// oddKeyOf has a null ID for 0.
func oddKeyOf(n int) oddKey {
	if n == 0 {
		return oddKey{}
	}
	return oddKey{ID: &n}
}

func TestKeys_MarshalersNullsAndPointersAreNoticed(t *testing.T) {
	byKey := func(_ context.Context, n int, emit func(oddKey, int)) error { emit(oddKeyOf(n), n); return nil }
	sorted := data.Sort("sorted", byKey)
	joined := data.Join("joined", byKey, byKey, func(_ context.Context, _ oddKey, l, _ int, emit func(int)) error {
		emit(l)
		return nil
	})
	ordered := data.OrderValues(data.MapReduce("ordered", identity, sum), oddKeyOf)
	lookup := data.SharedLookup[oddKey, int]("lookup")
	find := data.Sort("find", func(ctx context.Context, n int, emit func(int, int)) error {
		table, err := lookup.Get(ctx)
		if v, ok := table.Find(oddKeyOf(n)); ok {
			emit(n, v)
		}
		return err
	})
	withCluster(t, func(t *testing.T, c *cluster) {
		c.deploy(sorted, joined, ordered, find)
		c.logDefault()
		table := must(run(c, sorted, data.List(0, 9)))
		c.wantLogged("Sort: keys sort by the text that the marshaler of fieldloss_test.stamp writes")
		must(run(c, ordered, data.List(1)))
		c.wantLogged("OrderValues: keys sort by the text")
		if pairs := must(run(c, joined, data.Both(data.List(0, 0, 1), data.List(0, 0, 0, 1)))); pairs.Rows != 7 {
			t.Errorf("the join has %d rows", pairs.Rows)
		}
		c.wantLogged("Join: keys match by the text", "count=6")
		must(data.Lookup(t.Context(), table))
		c.wantLogged("compares pointers by address")
		wantText(t, rows(run(c, find, data.List(8, 9).Given(lookup.Is(table)))), "[{9 9}]")
		c.wantLogged("lookup: keys match by the text", "the table has a null key")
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
		c.deploy(careless, base, panics)
		must(run(c, careless, data.List(1)))
		c.wantLogged("parameter limit: a mapper or reducer has ignored the error of Get")
		outage = errors.New("the disk is away")
		must(run(c, careless, data.List(1).Given(limit.Is(5))))
		c.wantLogged("the disk is away")
		outage = nil
		wantText(t, rows(run(c, careless, data.List(1).Given(limit.Is(5)))), "[{5 1}]")

		job := must(panics.Submit(t.Context(), c.client, data.JSONLines[int](c.file("n.jsonl", "1\n0\n"))))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		const place = "n.jsonl, line 2: panic: runtime error: integer divide by zero"
		wantText(t, rows(job.Await(ctx)), place)
		c.wantLogged(place)

		must(run(c, ordered, data.List(1)))
		c.wantLogged("an order by int, which a worker lacks")
		c.deploy(ordered)
		must(run(c, ordered, data.List(1)))
		c.wantLogged()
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
