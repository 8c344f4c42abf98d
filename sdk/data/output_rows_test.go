package data_test

import (
	"bytes"
	stdcmp "cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// wantTree compares the files below a directory, by their relative paths.
func wantTree(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	for _, path := range filesBelow(t, dir) {
		name := filepath.ToSlash(path[len(dir)+1:])
		text, err := fs.ReadFile(os.DirFS(dir), name)
		if err != nil {
			t.Fatal(err)
		}
		got[name] = string(text)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

type cityTotal struct {
	City  string `json:"city"`
	Total int    `json:"total"`
}

type cityRank struct {
	Total int `fanfold:"desc"`
	City  string
}

var rankedCities = data.Sort("ranked", func(_ context.Context, c cityTotal, emit func(cityRank, cityTotal)) error {
	emit(cityRank{c.Total, c.City}, c)
	return nil
})

func TestWrittenRows_OfADescendingSort(t *testing.T) {
	store(t)
	out := t.TempDir()
	in := data.List(cityTotal{"b", 9}, cityTotal{"c", -1}, cityTotal{"d", 10}, cityTotal{"a", 9})
	sdktest.Run(t, rankedCities.Partitions(1).WrittenRows(data.AsCSV), in.To(out))
	wantTree(t, out, map[string]string{"_SUCCESS": "", "part-00000.csv": "city,total\nd,10\na,9\nb,9\nc,-1\n"})
}

func TestSort_ByFieldsInBothDirections(t *testing.T) {
	store(t)
	type key struct {
		Text   string `fanfold:"desc"`
		N      int
		Weight float64 `fanfold:"desc"`
	}
	var want []data.Row[key, int]
	for i := range 7 * 3 * 4 {
		text := []string{"", "a", "a\x00", "a\x00\x01", "ab", "\xff", "\xff\xfe"}[i%7]
		want = append(want, data.Row[key, int]{Key: key{text, i%3 - 1, float64(i%4) - 1.5}, Value: i})
	}
	got := allRows(t, tableOf(t, want...))
	slices.SortFunc(want, func(x, y data.Row[key, int]) int {
		a, b := x.Key, y.Key
		return stdcmp.Or(stdcmp.Compare(b.Text, a.Text), a.N-b.N, stdcmp.Compare(b.Weight, a.Weight))
	})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	printsAsWritten(t, key{"a", 1, 2.5}, 7)
}

func TestReplacedRows_EscapesTheNamesOfDirectories(t *testing.T) {
	store(t)
	out := texts(t, map[string]string{
		"city=a/part-00003.csv": "old", "city=a/notes": "mine", "city=b/part-00000.csv": "old",
	})
	in := data.List(cityTotal{"a", 1}, cityTotal{"../é x", 2}, cityTotal{"a", 3}, cityTotal{"", 4})
	byCity := rankedCities.ReplacedRows(data.AsCSV, "city")
	want := map[string]string{
		"_SUCCESS": "", "city=a/notes": "mine",
		"city=a/part-00000.csv":                          "total\n3\n1\n",
		"city=%2E.%2Fé%20x/part-00000.csv":               "total\n2\n",
		"city=__HIVE_DEFAULT_PARTITION__/part-00000.csv": "total\n4\n",
	}
	sdktest.Run(t, byCity, in.To(out).ReplacingAll())
	wantTree(t, out, want)
	_, err := sdktest.Try(t, byCity, data.CSV[cityTotal](out+"/city=a/*.csv").To(out).ReplacingAll())
	wantError(t, err, "would replace the job's input")
}

func TestReplacedRows_RejectsWhatNoDirectoryCanHold(t *testing.T) {
	store(t)
	type row struct {
		Long, Binary string
		Empty        *string
		List         []int
		Hour         time.Time
	}
	hour := time.Unix(3600, 0)
	rows := data.Map("rows", func(_ context.Context, _ int, emit func(row)) error {
		emit(row{strings.Repeat("/", 90), "\xff", new(""), nil, hour})
		return nil
	})
	out := t.TempDir()
	export := func(by string) (err error) {
		defer func() {
			if invalid := recover(); invalid != nil {
				err = fmt.Errorf("%v", invalid)
			}
		}()
		replaced := rows.ReplacedRows(data.AsCSV, strings.Fields(by)...)
		_, err = sdktest.Try(t, replaced, data.List(1).To(out).ReplacingAll())
		return err
	}
	for by, want := range map[string]string{
		"long": "at most 255 bytes", "binary": "must be UTF-8", "empty": "an empty text from nil",
		"list": "cannot name a directory", "key": "is not one of", "long long": "is repeated",
		"hour": "is not midnight",
	} {
		wantError(t, export(by), want)
	}
	_, err := sdktest.Run(t, inOrder, data.List("a")).WriteRows(t.Context(), out, data.AsCSV)
	wantError(t, err, "no column is left")
	wantTree(t, out, map[string]string{})
}

func TestReplacedRows_LimitsFiles(t *testing.T) {
	byCity := data.Map("cities", func(_ context.Context, n int, emit func(cityTotal)) error {
		for i := range n {
			emit(cityTotal{City: fmt.Sprint(i)})
		}
		return nil
	}).ReplacedRows(data.AsCSV, "city")
	ofMany := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		return next(ctx, bytes.Replace(input, []byte(`"of":1,`), []byte(`"of":500,`), 1))
	}
	onSite(t, func(s site) {
		s.startWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{ofMany}}, byCity)
		dir := s.TempDir()
		out := watchStore(dir, func(string, string) error {
			if open, _ := filepath.Glob(dir + "/out/*/.new-part-*-[1-9]*"); len(open) > 0 {
				return fmt.Errorf("%q are still open", open)
			}
			return nil
		})
		if _, files := finished(s, byCity, data.List(21).To(out).ReplacingAll()); len(files) != 21 {
			s.Errorf("got %d files, want 21", len(files))
		}
		tooMany := startExport(s, byCity, data.List(401).To(out).ReplacingAll())
		wantError(s.T, s.outcome(tooMany), "more than 400 directories")
	})
}
