package data_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// books writes n files of about 80 kB. Each repeats one word, once per line. A scale above 1 pads
// the lines with spaces, so that the same size needs fewer lines.
func books(t *testing.T, n, scale int) (dir string, want map[string]int) {
	t.Helper()
	files, want := map[string]string{}, map[string]int{}
	for i := range n {
		word := fmt.Sprintf("word%d", i)
		line := word + strings.Repeat(" ", (len(word)+1)*(scale-1)) + "\n"
		count := (10_000 + i) / scale
		files[fmt.Sprintf("%03d.txt", i)] = strings.Repeat(line, count)
		want[word] = count
	}
	return texts(t, files), want
}

// mapped returns a cached word count that adds the number of lines it maps to lines.
func mapped(lines *atomic.Int64, reuse data.Reuse) *data.Reduction[string, string, int, int] {
	return data.MapReduce("words", func(ctx context.Context, line string, emit func(string, int)) error {
		lines.Add(1)
		return countWords(ctx, line, emit)
	}, sum).Combine(func(a, b int) int { return a + b }).Reuse(reuse)
}

func TestReuse_AFileThatGrowsIsMappedAtItsEnd(t *testing.T) {
	store(t)
	// 20 MB in long lines: the number of splits depends on the bytes, and the test's time on the words.
	var text strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&text, "%01000d\n", i%7)
	}
	dir := texts(t, map[string]string{"log": text.String()})
	var lines atomic.Int64
	words := mapped(&lines, data.Reuse{Version: "1"})
	sdktest.Run(t, words, data.Lines(dir))
	before := lines.Swap(0)
	file, err := os.OpenFile(filepath.Join(dir, "log"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteString("one more\n"); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	got := rowsOf(t, sdktest.Run(t, words, data.Lines(dir)))
	if n := lines.Load(); n == 0 || n > before/2 || got["more"] != 1 {
		t.Errorf("%d of %d lines were mapped again, and %d is the count of the new word", n, before, got["more"])
	}
}

func TestReuse_OfASort(t *testing.T) {
	store(t)
	dir, want := books(t, testrun.Sized(15, 60), 1)
	var lines atomic.Int64
	order := data.Sort("lines", func(_ context.Context, line string, emit func(string, int)) error {
		lines.Add(1)
		emit(line, 1)
		return nil
	}).Reuse(data.Reuse{Version: "1"})
	for _, most := range []int64{1_000_000, 100} { // the sample is taken once
		lines.Store(0)
		got, last := map[string]int{}, ""
		for row, err := range sdktest.Run(t, order, data.Lines(dir)).All(t.Context()) {
			if err != nil || row.Key < last {
				t.Fatal(row.Key, last, err)
			}
			got[row.Key]++
			last = row.Key
		}
		if diff := cmp.Diff(want, got); diff != "" || lines.Load() > most {
			t.Errorf("%d lines were mapped, want at most %d (-want +got):\n%s", lines.Load(), most, diff)
		}
	}
}

func TestShelf_KeepsWhatWasTakenLast(t *testing.T) {
	at := t.TempDir()
	open := func(reuse data.Reuse) *data.Shelf {
		t.Helper()
		store, err := data.Open(at)
		if err != nil {
			t.Fatal(err)
		}
		shelf, err := data.OpenShelf(t.Context(), store, "a/b", reuse)
		if err != nil {
			t.Fatal(err)
		}
		return shelf
	}
	reuse := data.Reuse{Version: "1", Age: 48 * time.Hour, Bytes: 2500}
	shelf := open(reuse)
	for i := range 5 {
		key := fmt.Sprint(i)
		name := shelf.File(key)
		file := filepath.Join(at, filepath.FromSlash(name))
		if err := os.WriteFile(file, make([]byte, 1000), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := shelf.Put(t.Context(), key, name); err != nil {
			t.Fatal(err)
		}
		old := time.Now().Add(-time.Duration(4-i) * 20 * time.Hour)
		note, _, _ := strings.Cut(file, "-")
		for _, path := range []string{file, note} {
			if err := os.Chtimes(path, old, old); err != nil {
				t.Fatal(err)
			}
		}
	}
	has := func(shelf *data.Shelf) (keys string) {
		for i := range 5 {
			var name string
			found, err := shelf.Get(t.Context(), fmt.Sprint(i), &name)
			if err != nil {
				t.Fatal(err)
			}
			if found {
				keys += fmt.Sprint(i)
			}
		}
		return keys
	}
	if got := has(shelf); got != "01234" {
		t.Errorf("before anybody sweeps there are %q", got)
	}
	if got := has(open(reuse)); got != "34" {
		t.Errorf("within age and size are %q, want the last two", got)
	}
	reuse.Version = "2"
	if got := has(open(reuse)); got != "" {
		t.Errorf("another version takes %q", got)
	}
	left, err := filepath.Glob(filepath.Join(at, "reuse", "*", "*"))
	if err != nil || len(left) != 5 {
		t.Errorf("%d files are left, want the settings and two for each result: %q, %v", len(left), left, err)
	}
}

func TestReuse_GoesByTheRowsOfALookupTable(t *testing.T) {
	store(t)
	type rates struct {
		data.Table[string, int]
		Factor int
	}
	param := data.NewParam[[]rates]("rates")
	var calls atomic.Int64
	convert := data.Sort("convert", func(ctx context.Context, currency string, emit func(string, int)) error {
		calls.Add(1)
		given, err := param.Get(ctx)
		if err != nil {
			return err
		}
		rateOf, err := data.Lookup(ctx, given[0].Table)
		emit(currency, rateOf[currency]*given[0].Factor)
		return err
	}).Reuse(data.Reuse{Version: "1"})
	onSite(t, func(s site) {
		for _, day := range []struct {
			text         string
			factor, want int
			mapped       bool
		}{
			{text: "eur eur usd", factor: 1, want: 2, mapped: true},
			{text: "usd  eur eur", factor: 1, want: 2},
			{text: "eur usd usd", factor: 1, want: 1, mapped: true},
			{text: "eur usd usd", factor: 7, want: 7, mapped: true},
		} {
			calls.Store(0)
			_, lookup := finished(s, words, data.List(day.text))
			_, table := finished(s, convert, data.List("eur").Given(param.Is([]rates{{lookup, day.factor}})))
			if got := rowsOf(s.T, table)["eur"]; got != day.want || (calls.Load() > 0) != day.mapped {
				s.Errorf("%+v: got %d after %d calls of the mapper", day, got, calls.Load())
			}
		}
	}, convert)
}
