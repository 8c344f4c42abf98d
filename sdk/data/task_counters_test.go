package data_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var countedWords = data.MapReduce("counted",
	func(ctx context.Context, line string, emit func(string, int)) error {
		data.Count(ctx, "letters", int64(len(line)))
		return countWords(ctx, line, emit)
	},
	func(ctx context.Context, word string, counts iter.Seq[int]) (int, error) {
		data.Count(ctx, "keys", 1)
		return sum(ctx, word, counts)
	}).Partitions(4)

// TestCounters_CountOnceDespiteRetries fails the first attempt of every task after it has done all
// its work, and deletes map output so that a reducer maps again.
func TestCounters_CountOnceDespiteRetries(t *testing.T) {
	dir := store(t)
	text, counts := some(3000)
	hot := strings.Repeat("hot\n", 24_000)
	counts["hot"] = 24_000
	source := data.Lines(texts(t, map[string]string{"a": text, "b": hot, "empty": ""}))
	source.SplitBytes = 20_000
	var lose sync.Once
	cfg := sdk.WorkerConfig{Name: "w", Interceptors: []sdk.Interceptor{func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		if sdk.Info(ctx).Step == "reduce" {
			lose.Do(func() {
				runs, _ := filepath.Glob(filepath.Join(dir, "jobs/*/*/tmp/run-1-*"))
				for _, run := range runs {
					_ = os.Remove(run)
				}
				if len(runs) == 0 {
					t.Error("no map output was deleted")
				}
			})
		}
		result, err := next(ctx, input)
		if info := sdk.Info(ctx); err == nil && info.Attempt == 1 && info.Step != "finish" {
			return nil, errors.New("lost after the work")
		}
		return result, err
	}}}
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(cfg, countedWords)
		job, err := countedWords.Submit(t.Context(), c.Client(), source)
		if err != nil {
			t.Fatal(err)
		}
		table, err := job.Await(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		want := data.Counters{FilesRead: 3, BytesRead: int64(len(text) + len(hot)), RecordsRead: 27_000, RecordsEmitted: 48_000,
			FilesWritten: 4, RecordsWritten: int64(len(counts)), BytesWritten: table.Counters.BytesWritten,
			User: map[string]int64{"letters": int64(len(text) + len(hot) - 27_000), "keys": int64(len(counts))}}
		if diff := cmp.Diff(want, table.Counters); diff != "" || want.BytesWritten < 4*want.RecordsWritten {
			t.Errorf("the table's counters, with %d bytes written (-want +got):\n%s", want.BytesWritten, diff)
		}
		r := reportOf(t, c.Client(), job.ID())
		if diff := cmp.Diff(want, r.Counters); diff != "" || r.Incomplete || r.InputBytes != want.BytesRead {
			t.Errorf("the report %+v has other counters (-want +got):\n%s", r, diff)
		}
		var records, largest int64
		for _, p := range r.Partitions {
			if records, largest = records+p.Records, max(largest, p.Records); !p.Done || p.Worker != "w" {
				t.Errorf("partition %+v is not done", p)
			}
		}
		// One key has half of all records, and its partition about a quarter of the rest.
		if records != 48_000 || largest < 24_000 || r.Skew != float64(largest)/12_000 {
			t.Errorf("%d records, at most %d in a partition, skew %v", records, largest, r.Skew)
		}
		if len(r.Slowest) != 5 || !strings.Contains(r.Slowest[0].Input, string(filepath.Separator)+"a") {
			t.Errorf("slowest splits: %+v", r.Slowest)
		}
	})
}

func reportOf(t *testing.T, c *sdk.Client, job string) mapreduce.Report {
	t.Helper()
	status, err := c.Status(t.Context(), job)
	found := mapreduce.Find(status)
	if err != nil || len(found) != 1 {
		t.Fatalf("%d map-reduces, %v", len(found), err)
	}
	report, err := found[0].Report(func(step *apiv1.StepStatus) ([]byte, error) {
		var doc bytes.Buffer
		err := c.ReadStepResult(t.Context(), job, step.GetName(), &doc)
		return doc.Bytes(), err
	})
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func TestCounters_IncludeSkippedRecordsAndCachedSplits(t *testing.T) {
	store(t)
	numbers := data.MapReduce("numbers", func(_ context.Context, n int, emit func(string, int)) error {
		emit("all", n)
		return nil
	}, sum)
	got := sdktest.Run(t, numbers, data.JSONLines[int](texts(t, map[string]string{"a": "1\nx\n3\n"})).SkipBad(data.BadRecords{Max: 1})).Counters
	if got.RecordsRead != 3 || got.RecordsSkipped != 1 || got.RecordsEmitted != 2 {
		t.Errorf("with a bad record: %+v", got)
	}
	source, cached := data.Lines(texts(t, map[string]string{"a": "to be\nor not to be\n"})), countedWords.Reuse(data.Reuse{Version: "1"})
	first, second := sdktest.Run(t, cached, source).Counters, sdktest.Run(t, cached, source).Counters
	if diff := cmp.Diff(first, second); diff != "" || first.User["letters"] != 17 {
		t.Errorf("%+v, and from the cache:\n%s", first, diff)
	}
}

func TestCount_RejectsWhatExceedsItsLimits(t *testing.T) {
	store(t)
	data.Count(t.Context(), "outside a job", 1)
	named := data.MapReduce("named", func(ctx context.Context, names []string, _ func(string, int)) error {
		for _, name := range names {
			data.Count(ctx, name, 1)
		}
		return nil
	}, sum)
	var names []string
	for i := range 101 {
		names = append(names, fmt.Sprint("c", i))
	}
	if got := sdktest.Run(t, named, data.List(names[:100])).Counters.User; len(got) != 100 {
		t.Errorf("%d of 100 counters", len(got))
	}
	for _, test := range []struct {
		items [][]string
		want  string
	}{
		{[][]string{names}, "more than 100 counters"},
		{[][]string{names[:60], names[60:]}, "more than 100 counters"},
		{[][]string{{strings.Repeat("x", 129)}}, "invalid counter name"},
	} {
		if _, err := sdktest.Try(t, named, data.List(test.items...)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %s", err, test.want)
		}
	}
}

func TestCount_FailsTheJobInsteadOfOverflowing(t *testing.T) {
	store(t)
	job := data.MapReduce("overflow", func(ctx context.Context, amounts []int64, emit func(string, int)) error {
		for _, n := range amounts {
			data.Count(ctx, "c", n)
		}
		emit("k", 1)
		return nil
	}, func(ctx context.Context, _ string, _ iter.Seq[int]) (int, error) {
		data.Count(ctx, "c", 1)
		return 0, nil
	})
	if got := sdktest.Run(t, job, data.List([]int64{math.MaxInt64, 0, -1})).Counters.User["c"]; got != math.MaxInt64 {
		t.Errorf("the largest sum is %d", got)
	}
	for _, items := range [][][]int64{
		{{math.MaxInt64, math.MaxInt64}},
		{{math.MinInt64, -1}},
		{{math.MaxInt64}, {math.MaxInt64}},
		{{math.MaxInt64}}, // with the reducer's
	} {
		if _, err := sdktest.Try(t, job, data.List(items...)); err == nil || !strings.Contains(err.Error(), `the counter "c" overflows`) {
			t.Errorf("%v: %v", items, err)
		}
	}
}
