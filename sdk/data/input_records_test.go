package data_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func TestBadRecords_FailOrAreSkippedAndListed(t *testing.T) {
	store(t)
	good := strings.Repeat("{\"count\":1}\n", 49)
	source := data.JSONLines[sparseSale](texts(t, map[string]string{"a": good + good + "{\"count\":\"x\"}\n" + "{}\n"}))
	source.SplitBytes = 400
	wantError(t, try(t, source), "a, line 99, column count: expected a number")
	wantError(t, try(t, source.SkipBad(data.BadRecords{Share: 0.009})), "1 of 100 records are bad")
	wantError(t, try(t, source.And(source).SkipBad(data.BadRecords{Max: 1})), "2 of 200 records are bad")
	table, out := sdktest.Run(t, seen[sparseSale](), source.SkipBad(data.BadRecords{Share: 0.01})), t.TempDir()
	files, err := table.Write(t.Context(), out, data.AsCSV)
	if err != nil || table.Rows != 2 || table.Skipped != 1 || files[len(files)-1].Skipped != 1 {
		t.Fatalf("%+v, %+v, %v", table, files, err)
	}
	if got := contents(t, out)["_skipped.jsonl"]; !strings.Contains(got, `"line":99,"column":"count"`) {
		t.Errorf("the list is %q", got)
	}
}

func TestInput_MayGrowButNotChange(t *testing.T) {
	old := strings.Repeat("a\n", 100)
	for now, ok := range map[string]bool{old + "b\n": true, old[:50]: false, strings.Repeat("b\n", 100): false, "b\n" + old: false} {
		store(t)
		path := filepath.Join(texts(t, map[string]string{"a": old}), "a")
		source := data.Lines(path)
		source.SplitBytes = 70
		table, err := run(t, words, source, before("words.map", func() {
			if err := errors.Join(os.WriteFile(path, []byte(now), 0o644), os.Chtimes(path, time.Time{}, time.Unix(9, 0))); err != nil {
				t.Error(err)
			}
		}), nil)
		if !ok {
			wantError(t, err, "has changed since the job began")
		} else if err != nil || fmt.Sprint(rowsOf(t, table)) != "map[a:100]" {
			t.Errorf("a file that grows: %v, %v", rowsOf(t, table), err)
		}
	}
}

func TestWrite_NeverReplacesAnInputOrSplitsACell(t *testing.T) {
	store(t)
	dir := texts(t, map[string]string{"part-00003.txt": "a\n"})
	_, err := sdktest.Try(t, words.Written(data.AsLines), data.Lines(dir).To(dir))
	if wantError(t, err, "would replace the job's input"); contents(t, dir)["part-00003.txt"] != "a\n" {
		t.Error("the input is gone")
	}
	tabbed := data.Sort("tabbed", func(_ context.Context, s string, emit func(string, int)) error { emit(s, 1); return nil })
	_, err = sdktest.Run(t, tabbed, data.List("a\tb")).Write(t.Context(), t.TempDir(), data.AsLines)
	wantError(t, err, "has a tab")
}

func TestShuffle_KeepsStructKeysAndValues(t *testing.T) {
	type key struct {
		File string
		Year int
	}
	type value struct {
		Text string
		F    float64
		ID   any
	}
	store(t)
	m := data.MapReduce("m", func(ctx context.Context, row struct{ Year int }, emit func(key, value)) error {
		emit(key{filepath.Base(data.InputFile(ctx).Path), row.Year}, value{"\xfc", math.NaN(), int64(1<<53 + 1)})
		return nil
	}, func(_ context.Context, _ key, all iter.Seq[value]) (value, error) { return slices.Collect(all)[0], nil })
	source := data.CSV[struct{ Year int }](texts(t, map[string]string{"year=9/a": "x\n1\n2\n", "year=10/a": "x\n1\n"}))
	table := sdktest.Run(t, m.Combine(func(a, b value) value { a.Text += b.Text; return a }), source)
	var got string
	for row, err := range table.All(t.Context()) {
		got += fmt.Sprintln(row, err)
	}
	const want = "{{a 9} {\xfc\xfc NaN 9007199254740993}} <nil>\n{{a 10} {\xfc NaN 9007199254740993}} <nil>\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	_, err := table.Write(t.Context(), t.TempDir(), data.AsCSV)
	wantError(t, err, "column Text has bytes that are not UTF-8")
	// A reader's type may differ from the writer's.
	rows := data.Table[key, struct{ ID int64 }](table)
	if got := fmt.Sprint(read(t, rows.Source())); strings.Count(got, `{"ID":9007199254740993}`) != 2 {
		t.Errorf("got %s", got)
	}
}

func TestShuffle_RejectsWhatWouldLoseValues(t *testing.T) {
	type hidden struct{ n int }
	store(t)
	_, err := sdktest.Try(t, data.Sort("s", func(_ context.Context, n int, emit func(int, hidden)) error {
		emit(n, hidden{n})
		return nil
	}), data.List(1))
	wantError(t, err, "has no exported fields")
	_, err = sdktest.Try(t, data.MapReduce("twice", countWords, func(_ context.Context, _ string, all iter.Seq[int]) (int, error) {
		return len(slices.Collect(all)) + len(slices.Collect(all)), nil
	}), data.List("a"))
	wantError(t, err, "twice: keep them")
}

// TestRelease02_TablesOpenAndJobsFinish uses files that release 0.2 wrote: a table, and the plan
// and first map output of a running job. ROOT stands for their directory.
func TestRelease02_TablesOpenAndJobsFinish(t *testing.T) {
	type total struct {
		N   int     `json:"n"`
		Sum float64 `json:"sum"`
	}
	type row struct {
		City  string
		Price float64
	}
	const want = "map[Bonn:{2 6} Ulm:{3 9.5}]"
	root := t.TempDir()
	if err := os.CopyFS(root, os.DirFS("testdata/release-0.2")); err != nil {
		t.Fatal(err)
	}
	stored := func(name, dir string) []byte {
		doc, _ := os.ReadFile(filepath.Join(root, name))
		doc = bytes.ReplaceAll(doc, []byte("ROOT/store"), []byte("ROOT/"+dir))
		return bytes.ReplaceAll(doc, []byte("ROOT"), []byte(filepath.ToSlash(root)))
	}
	var table data.Table[string, total]
	if err := json.Unmarshal(stored("table.json", "store"), &table); err != nil || fmt.Sprint(rowsOf(t, table)) != want {
		t.Errorf("the table has %v, %v", rowsOf(t, table), err)
	}
	var mapped atomic.Int32
	totals := data.MapReduce("totals", func(_ context.Context, r row, emit func(string, total)) error {
		mapped.Add(1)
		emit(r.City, total{1, r.Price})
		return nil
	}, func(_ context.Context, _ string, all iter.Seq[total]) (sum total, _ error) {
		for v := range all {
			sum = total{sum.N + v.N, sum.Sum + v.Sum}
		}
		return sum, nil
	})
	replay := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		if info := sdk.Info(ctx); info.Task == "totals.plan" || (info.Task == "totals.map" && info.Shard == 0) {
			return stored(info.Task+".json", "running"), nil
		}
		return next(ctx, input)
	}
	table, err := run(t, totals, data.CSV[row](root+"/sales.csv"), sdk.WorkerConfig{Interceptors: []sdk.Interceptor{replay}}, nil)
	if err != nil || fmt.Sprint(rowsOf(t, table)) != want || mapped.Load() == 0 || mapped.Load() >= 5 {
		t.Errorf("the job mapped %d rows and returned %v, %v", mapped.Load(), rowsOf(t, table), err)
	}
}

// TestRelease02_CachedRunsAreRecomputed uses the cache that release 0.2 left of the same job.
func TestRelease02_CachedRunsAreRecomputed(t *testing.T) {
	if err := os.CopyFS(store(t), os.DirFS("testdata/release-0.2/cache")); err != nil {
		t.Fatal(err)
	}
	var lines atomic.Int64
	sdktest.Run(t, mapped(&lines, data.Reuse{Version: "1"}), data.Lines("testdata/release-0.2/sales.csv"))
	if lines.Load() != 6 {
		t.Errorf("%d of 6 lines were mapped", lines.Load())
	}
}
