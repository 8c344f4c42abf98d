package data_test

import (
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

func TestWrittenRows_ReplacesOnlyItsDirectories(t *testing.T) {
	store(t)
	out := texts(t, map[string]string{
		"city=a/part-00003.csv": "old", "city=a/notes": "mine", "city=b/part-00000.csv": "old",
	})
	in := data.List(cityTotal{"a", 1}, cityTotal{"../é x", 2}, cityTotal{"a", 3}, cityTotal{"", 4})
	byCity := rankedCities.WrittenRows(data.AsCSV, "city")
	want := map[string]string{
		"_SUCCESS": "", "city=a/notes": "mine", "city=b/part-00000.csv": "old",
		"city=a/part-00000.csv":                          "total\n3\n1\n",
		"city=%2E.%2Fé%20x/part-00000.csv":               "total\n2\n",
		"city=__HIVE_DEFAULT_PARTITION__/part-00000.csv": "total\n4\n",
	}
	sdktest.Run(t, byCity, in.To(out))
	wantTree(t, out, want)
	sdktest.Run(t, byCity, data.Source[cityTotal]{}.To(out))
	wantTree(t, out, want)
	_, err := sdktest.Try(t, byCity, data.CSV[cityTotal](out+"/city=a/*.csv").To(out))
	wantError(t, err, "would replace the job's input")
}

func TestWriteRows_RejectsWhatNoDirectoryCanHold(t *testing.T) {
	store(t)
	type row struct {
		Long, Binary string
		Empty        *string
		List         []int
		Hour         time.Time
	}
	hour := time.Unix(3600, 0)
	table := tableOf(t, data.Row[int, row]{Value: row{strings.Repeat("/", 90), "\xff", new(""), nil, hour}})
	out := t.TempDir()
	for by, want := range map[string]string{
		"long": "at most 255 bytes", "binary": "must be UTF-8", "empty": "an empty text from nil",
		"list": "cannot name a directory", "key": "is not one of", "long long": "is repeated",
		"hour": "is not midnight",
	} {
		_, err := table.WriteRows(t.Context(), out, data.AsCSV, strings.Fields(by)...)
		wantError(t, err, want)
	}
	_, err := sdktest.Run(t, inOrder, data.List("a")).WriteRows(t.Context(), out, data.AsCSV)
	wantError(t, err, "no column is left")
	wantTree(t, out, map[string]string{})
}

func TestWriteRows_LimitsFiles(t *testing.T) {
	store(t)
	var rows []data.Row[int, cityTotal]
	for i := range 21 {
		rows = append(rows, data.Row[int, cityTotal]{Value: cityTotal{City: fmt.Sprint(i)}})
	}
	table, dir := tableOf(t, rows...), t.TempDir()
	out := watchStore(dir, func(string, string) error {
		if open, _ := filepath.Glob(dir + "/out/*/.new-part-*-[1-9]*"); len(open) > 0 {
			return fmt.Errorf("%q are still open", open)
		}
		return nil
	})
	if files, err := table.WriteRows(t.Context(), out, data.AsCSV, "city"); err != nil || len(files) != 21 {
		t.Errorf("%d files, %v", len(files), err)
	}
	for i := len(rows); i <= 400; i++ {
		rows = append(rows, data.Row[int, cityTotal]{Value: cityTotal{City: fmt.Sprint(i)}})
	}
	table = tableOf(t, rows...)
	table.Parts = append(table.Parts, make([]data.Part, 499)...)
	_, err := table.WriteRows(t.Context(), out, data.AsCSV, "city")
	wantError(t, err, "more than 400 directories")
}

func TestWriteRows_BesideOtherExports(t *testing.T) {
	store(t)
	table := sdktest.Run(t, rankedCities, data.List(cityTotal{"a", 1}))
	for dir, by := range map[string][]string{
		"": {"city"}, "day=1/": {"city"}, "city=b/day=1/": {"city"}, "City=a/": {"city"}, "city=a/": nil,
	} {
		old := map[string]string{"_SUCCESS": "", dir + "part-00000.csv": "old"}
		out := texts(t, old)
		_, err := table.WriteRows(t.Context(), out, data.AsCSV, by...)
		wantError(t, err, "other directory columns")
		wantTree(t, out, old)
	}
	out := texts(t, map[string]string{"city=b/.new-part-00000.csv-00": ""})
	if _, err := table.WriteRows(t.Context(), out, data.AsCSV, "city"); err != nil {
		t.Fatal(err)
	}
	wantTree(t, out, map[string]string{"city=b/.new-part-00000.csv-00": "", "city=a/part-00000.csv": "total\n1\n"})
	written := rankedCities.Written(data.AsCSV)
	onSite(t, func(s site) {
		var logged func() string
		s.client, logged = loggingClient(s.T, s.cluster)
		finished(s, written, data.List(cityTotal{"a", 1}).To(out))
		if log := logged(); !strings.Contains(log, "other directory columns") {
			s.Errorf("Await has logged %q", log)
		}
	}, written)
}
