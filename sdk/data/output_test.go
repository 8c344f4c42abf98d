package data_test

import (
	stdcmp "cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var inOrder = data.Sort("in-order", func(_ context.Context, line string, emit func(string, struct{})) error {
	emit(line, struct{}{})
	return nil
})

// contents returns the content of all files below a directory, by name.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, path := range filesBelow(t, dir) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all[filepath.Base(path)] = string(text)
	}
	return all
}

func TestWrite_InEachLayout(t *testing.T) {
	type place struct{ Key string }
	type sale struct {
		place
		Total float64   `json:"total"`
		At    time.Time `json:"at"`
		Tags  []string  `json:"tags"`
		Not   int       `json:"-"`
	}
	store(t)
	sales := data.Sort("sales", func(_ context.Context, n int, emit func(int, sale)) error {
		emit(n, sale{place{`a, "b"`}, 1.5e6, time.Unix(0, 0).UTC(), map[int][]string{7: {"x"}}[n], 1})
		return nil
	})
	table, out := sdktest.Run(t, sales, data.List(7, -1)), t.TempDir()
	for _, layout := range []data.Layout{data.AsLines, data.AsCSV, data.AsJSONLines} {
		if _, err := table.Write(t.Context(), filepath.Join(out, string(layout)), layout); err != nil {
			t.Fatal(err)
		}
	}
	want := map[string]string{
		"_SUCCESS":       "",
		"part-00000.txt": "-1\ta, \"b\"\t1500000\t1970-01-01T00:00:00Z\t\n7\ta, \"b\"\t1500000\t1970-01-01T00:00:00Z\t[\"x\"]\n",
		"part-00000.csv": `_key,Key,total,at,tags
-1,"a, ""b""",1500000,1970-01-01T00:00:00Z,
7,"a, ""b""",1500000,1970-01-01T00:00:00Z,"[""x""]"
`,
		"part-00000.jsonl": `{"key":-1,"value":{"Key":"a, \"b\"","total":1500000,"at":"1970-01-01T00:00:00Z","tags":null}}
{"key":7,"value":{"Key":"a, \"b\"","total":1500000,"at":"1970-01-01T00:00:00Z","tags":["x"]}}
`,
	}
	if diff := cmp.Diff(want, contents(t, out)); diff != "" {
		t.Error(diff)
	}
}

func TestWrite_ThatFailsLeavesThePreviousExport(t *testing.T) {
	store(t)
	table, out := sdktest.Run(t, inOrder, data.List("", "a\nb")), t.TempDir()
	if _, err := table.Write(t.Context(), out, data.AsCSV); err != nil {
		t.Fatal(err)
	}
	for _, bad := range [][3]string{{out, "txt", "has a line ending"}, {out, "xml", "is no layout"}, {"", "csv", "no folder"}} {
		if _, err := table.Write(t.Context(), bad[0], data.Layout(bad[1])); err == nil || !strings.Contains(err.Error(), bad[2]) {
			t.Errorf("%q: %v", bad, err)
		}
	}
	want := map[string]string{"_SUCCESS": "", "part-00000.csv": "key\n\"\"\n\"a\nb\"\n"}
	if diff := cmp.Diff(want, contents(t, out)); diff != "" {
		t.Error(diff)
	}
}

func TestWritten_ReplacesPartitionFilesAndNoOthers(t *testing.T) {
	store(t)
	text, _ := some(600)
	out := texts(t, map[string]string{"part-00000.txt": "old", "part-00007.txt": "old", ".new-part-00001.txt-4711": "half", "part-one.txt": "mine"})
	files := sdktest.Run(t, inOrder.Partitions(3).Written(data.AsLines), data.Lines(texts(t, map[string]string{"a": text})).To(out))
	got, whole := contents(t, out), ""
	if diff := cmp.Diff([]string{"_SUCCESS", "part-00000.txt", "part-00001.txt", "part-00002.txt", "part-one.txt"}, slices.Sorted(maps.Keys(got))); diff != "" {
		t.Error(diff)
	}
	for _, f := range files {
		whole += got[filepath.Base(f.Path)]
	}
	if whole != strings.Join(slices.Sorted(strings.Lines(text)), "") {
		t.Error("the files, one after the other, are not the sorted text")
	}
}

func TestWritten_OfNothingIsAHeader(t *testing.T) {
	store(t)
	out := filepath.Join(t.TempDir(), "new")
	sdktest.Run(t, words.Written(data.AsCSV), data.Lines(texts(t, map[string]string{"a": ""})).To(out))
	if diff := cmp.Diff(map[string]string{"_SUCCESS": "", "part-00000.csv": "key,value\n"}, contents(t, out)); diff != "" {
		t.Error(diff)
	}
}

func TestPartitions_AreAsManyAsWereAskedFor(t *testing.T) {
	store(t)
	text, want := some(testrun.Sized(1200, 12000))
	for _, n := range testrun.Sized([]int{1, 5}, []int{1, 5, 256}) {
		table := sdktest.Run(t, words.Partitions(n), data.Lines(texts(t, map[string]string{"a": text})))
		if got := rowsOf(t, table); len(table.Parts) != n || !maps.Equal(got, want) {
			t.Errorf("%d partitions with %d rows, want %d with %d", len(table.Parts), len(got), n, len(want))
		}
	}
}

func TestTop_IsTheBeginningOfAllRowsByValue(t *testing.T) {
	store(t)
	text, counts := some(300)
	var want []data.Row[string, int]
	for _, word := range slices.Sorted(maps.Keys(counts)) {
		want = append(want, data.Row[string, int]{Key: word, Value: counts[word]})
	}
	slices.SortStableFunc(want, func(a, b data.Row[string, int]) int { return b.Value - a.Value })
	table := sdktest.Run(t, words, data.List(text))
	for _, n := range []int{0, 1, 7, 40, math.MaxInt} {
		if got, err := table.Top(t.Context(), n, stdcmp.Compare); err != nil || !slices.Equal(got, want[:min(n, len(want))]) {
			t.Errorf("the top %d are %v, %v", n, got, err)
		}
	}
}

func TestMapWith_HasTheOptionsOfAnyMap(t *testing.T) {
	var mended atomic.Bool
	var calls atomic.Int32
	picky := data.MapReduce("picky", func(_ context.Context, n int, emit func(string, int)) error {
		if calls.Add(1); n == 1 && !mended.Load() {
			return sdk.Permanent(errors.New("bad item"))
		}
		emit(fmt.Sprint(n), n)
		return nil
	}, sum)
	onSite(t, func(s site) {
		if _, table := finished(s, picky.MapWith(sdk.Tolerate(1)), data.List(1, 2, 3)); !maps.Equal(rowsOf(s.T, table), map[string]int{"2": 2, "3": 3}) {
			s.Errorf("without the bad item: %v", rowsOf(s.T, table))
		}
		if _, table := finished(s, picky.MapWith(sdk.Need(1), sdk.MaxParallel(1)), data.List(2, 3, 4)); len(rowsOf(s.T, table)) != 1 {
			s.Errorf("of one item: %v", rowsOf(s.T, table))
		}
		calls.Store(0)
		job, err := picky.MapWith(sdk.RunAll()).MapWith(sdk.MaxParallel(1)).Submit(s.Context(), s.client, data.List(1, 2, 3))
		s.must(err)
		if _, err := job.Await(s.Context()); err == nil || calls.Load() != 3 {
			s.Fatalf("the job ended after %d items with %v", calls.Load(), err)
		}
		mended.Store(true)
		s.must(job.Retry(s.Context()))
		if table, err := job.Await(s.Context()); err != nil || calls.Load() != 4 || table.Rows != 3 {
			s.Errorf("the retry ended after %d items in all with %d rows, %v", calls.Load(), table.Rows, err)
		}
	}, picky)
}
