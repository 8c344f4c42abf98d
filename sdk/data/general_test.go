package data_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestParam_IsPreparedOnceForEachTaskAndKeysTheCache(t *testing.T) {
	store(t)
	var prepared atomic.Int32
	word := data.PreparedParam("word", func(_ context.Context, s string) (string, error) {
		prepared.Add(1)
		return strings.TrimSpace(s), nil
	})
	grep := data.MapReduce("grep", func(ctx context.Context, line string, emit func(string, int)) error {
		w, err := word.Get(ctx)
		emit(w, strings.Count(line, w))
		return err
	}, sum).Reuse(data.Reuse{Version: "1"})
	in, long := data.Lines(texts(t, map[string]string{"a": "a b\na\n"})), strings.Repeat(" ", 100_000)
	for _, c := range [][2]string{{"a", "[{a 2}]"}, {"b", "[{b 1}]"}, {"a", "[{a 2}]"}} {
		wantRows(t, sdktest.Run(t, grep, in.Given(word.Is("replaced")).Given(word.Is(c[0]+long))), c[1])
	}
	if prepared.Load() != 2 {
		t.Errorf("the parameter was prepared %d times", prepared.Load())
	}
	for want, in := range map[string]data.Source[string]{
		"pass it with Source.Given": in,
		"exactly one value":         in.Given(word.Is("a")).And(in.Given(word.Is("b"))),
		"parameter word: ":          in.Given(data.NewParam[int]("word").Is(1)),
	} {
		if _, err := sdktest.Try(t, grep, in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the job ended with %v, want %q", err, want)
		}
	}
}

func TestParam_KeepsItsTable(t *testing.T) {
	dir := store(t)
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, words)
		table := await(t, c.Client(), words, data.List("a"))
		job, err := words.Submit(t.Context(), c.Client(), data.List[string]().Given(data.PreparedParam("t", data.Lookup[string, int]).Is(table)))
		if err != nil {
			t.Fatal(err)
		}
		if holds := fmt.Sprint(filesBelow(t, dir+"/"+table.Dir+"../held")); !strings.Contains(holds, job.ID()) {
			t.Errorf("the table has the holds %s", holds)
		}
	})
}

func TestJoin_SpillsAHotKey(t *testing.T) {
	store(t)
	values := func(_ context.Context, n int, emit func(int, string)) error {
		for i := range 2 * n {
			emit(i%2, fmt.Sprintf("%03d%s", i/2, strings.Repeat("x", 50_000)))
		}
		return nil
	}
	join := data.Join("hot", values, values, func(_ context.Context, _ int, l, r string, emit func(string)) error {
		emit(r[:3] + l[:3])
		return nil
	})
	var want []data.Row[int, string]
	for i := range 2 * 3 * 100 {
		want = append(want, data.Row[int, string]{Key: i / 300, Value: fmt.Sprintf("%03d%03d", i/100%3, i%100)})
	}
	table := sdktest.Run(t, join, data.Both(data.List(100), data.List(3)))
	wantRows(t, table, fmt.Sprint(want))
	if _, err := data.Lookup(t.Context(), table); err == nil || !strings.Contains(err.Error(), "several rows") {
		t.Errorf("Lookup: %v", err)
	}
}

// Every task runs twice, as after a lost result.
func TestMap_WritesPlainRows(t *testing.T) {
	store(t)
	type point struct{ X, Y int }
	swap := data.Map("swap", func(_ context.Context, p point, emit func(point)) error { emit(point{p.Y, p.X}); return nil })
	twice := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		_, _ = next(ctx, input)
		return next(ctx, input)
	}
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{twice}}, swap)
		table := await(t, c.Client(), swap, data.CSV[point](texts(t, map[string]string{"a": "x,y\n3,4\nbad,0\n1,2\n"})).SkipBad(data.BadRecords{Max: 1}))
		for layout, want := range map[data.Layout]string{data.AsCSV: "X,Y\n4,3\n2,1\n", data.AsJSONLines: `{"X":4,"Y":3}` + "\n" + `{"X":2,"Y":1}` + "\n"} {
			var printed strings.Builder
			if err := table.Print(t.Context(), &printed, layout, -1); err != nil || printed.String() != want {
				t.Errorf("printed %q, %v", printed.String(), err)
			}
			files, err := table.Write(t.Context(), t.TempDir(), layout)
			if err != nil || len(files) != 2 || files[1].Skipped != 1 {
				t.Fatalf("wrote %v, %v", files, err)
			}
			if text, err := files[0].Bytes(t.Context()); err != nil || string(text) != want {
				t.Errorf("wrote %q, %v", text, err)
			}
		}
		if got := reportOf(t, c.Client(), strings.Split(table.Dir, "/")[1]).Counters; got.RecordsRead != 3 || got.RecordsWritten != 2 {
			t.Errorf("the report has %+v", got)
		}
	})
}
